using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Puts what clients want into the leader's log.</summary>
internal sealed class Proposals(
    RaftNode node, RecordLog log, PendingWrites writes, Responder responder, ReplicaCounters counters)
{
    /// <summary>Limits the memory of the state; null: the state is not measured.</summary>
    public MemoryQuota? Quota { get; set; }

    /// <summary>Decides what clients are told while disks are full.</summary>
    public FullDiskPolicy? Disks { get; set; }

    /// <summary>Refuses writes for the slots of other groups; null: the state cannot be sharded.</summary>
    public ShardGate? Gate { get; set; }

    /// <summary>Refuses publishes that the disk has no room for; null: there are no topics.</summary>
    public TopicService? Topics { get; set; }

    /// <summary>The commands for topics that were appended.</summary>
    public PendingTopicWrites TopicWrites { get; } = new();

    /// <summary>Whether a command fits into the log and into the state; if so, the caller must append it.</summary>
    public bool TryAdmit(in ReplyTarget target, int recordBytes, ReadOnlySpan<byte> command, byte version)
    {
        if (Gate?.Admits(target, command) == false || !HasRoom(target, recordBytes)
            || (version == CommandVersions.Topics && Topics?.Admits(target, command) == false)
            || Quota?.TryAdmit(target, command) == false)
            return false;
        Gate?.NoteAppend(log.LastIndex.Next);
        return true;
    }

    /// <summary>Whether a record finds room; says to the client why not.</summary>
    public bool HasRoom(in ReplyTarget target, int recordBytes)
    {
        int payloadBytes = recordBytes - RecordHeader.SizeBytes;
        if (payloadBytes > log.PayloadBytesMax)
        {
            responder.Fail(target, Code.TooLarge,
                $"the command has {payloadBytes} bytes and the limit is {log.PayloadBytesMax}", "Send it in parts");
            return false;
        }
        if (log.HasRoom(recordBytes))
            return Disks is null || !Disks.RefusesForFollowers(target);
        if (Disks is not null && recordBytes > log.RoomBytes)
            Disks.Refuse(target);
        else if (Disks is null && log.IsDiskFull)
            responder.Fail(target, Code.DiskFull, "the leader's disk is full",
                "Make room on it; it resumes automatically");
        else
            responder.Fail(target, Code.Overloaded, "too many writes are waiting for the disk", Responder.TryLater);
        return false;
    }

    /// <summary>Appends a record; this node leads, and there is room.</summary>
    /// <param name="kind">What the payload is.</param>
    /// <param name="timeMicros">Its time.</param>
    /// <param name="payload">Copied.</param>
    /// <param name="commandVersion">See <see cref="RecordHeader.CommandVersion"/>.</param>
    public LogIndex Append(RecordKind kind, long timeMicros, ReadOnlySpan<byte> payload, byte commandVersion = 0)
    {
        Check.That(node.TryPropose(1, out LogIndex index), "a leader takes proposals");
        LogIndex appended = log.Append(node.Term, kind, commandVersion, timeMicros, payload);
        Check.That(appended == index, "the log and the core agree on the index of a command");
        counters.Proposals++;
        if (commandVersion == CommandVersions.Topics)
        {
            TopicWrites.Add(
                node.Term, index, kind == RecordKind.SessionCommand ? payload[SessionEnvelope.SizeBytes..] : payload);
        }
        return index;
    }

    /// <summary>The most that the entries after an applied one may publish.</summary>
    public long TopicBytesAfter(LogIndex applied, Term appliedTerm) => appliedTerm == node.Term
        ? TopicWrites.BytesAfter(appliedTerm, applied)
        : log.BytesBetween(applied.Next, log.LastIndex.Next);

    /// <summary>Somebody waits for the record that was just appended.</summary>
    public void Await(LogIndex index, in ReplyTarget target) => writes.Add(index, node.Term, target);
}
