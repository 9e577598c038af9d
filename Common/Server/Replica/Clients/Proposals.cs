using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Puts what clients want into the leader's log.</summary>
internal sealed class Proposals(
    RaftNode node, RecordLog log, PendingWrites writes, Responder responder, ReplicaCounters counters)
    : IAdmissionCheck
{
    /// <summary>What a command of a client must pass, in order. This class is the check for room in the log.</summary>
    public IAdmissionCheck[] Checks { get; set; } = [];

    /// <summary>Decides what clients are told while disks are full. The loop sets it before its first round.</summary>
    public FullDiskPolicy Disks { get; set; } = null!;

    /// <summary>Whether a command passes all checks; if so, the caller must append it.</summary>
    public bool TryAdmit(in ReplyTarget target, int recordBytes, ReadOnlySpan<byte> command, byte version)
    {
        foreach (IAdmissionCheck check in Checks)
        {
            if (!check.Admits(target, command, version, recordBytes))
                return false;
        }
        return true;
    }

    /// <inheritdoc/>
    bool IAdmissionCheck.Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes) =>
        HasRoom(target, recordBytes);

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
            return !Disks.RefusesForFollowers(target);
        if (recordBytes > log.RoomBytes)
            Disks.Refuse(target);
        else
            responder.Fail(target, Code.Overloaded, "too many writes are waiting for the disk", Responder.TryLater);
        return false;
    }

    /// <summary>Appends a record; this node leads, and there is room.</summary>
    /// <param name="kind">What the payload is.</param>
    /// <param name="timeMicros">Its time.</param>
    /// <param name="body">The payload without its envelope; copied.</param>
    /// <param name="commandVersion">See <see cref="RecordHeader.CommandVersion"/>.</param>
    /// <param name="recordVersion">A higher version for the header, if the command names its writer.</param>
    /// <param name="envelope">The encoded <see cref="SessionEnvelope"/> of a command in a session.</param>
    public LogIndex Append(
        RecordKind kind, long timeMicros, ReadOnlySpan<byte> body, byte commandVersion = 0, byte recordVersion = 0,
        ReadOnlySpan<byte> envelope = default)
    {
        Check.That(node.TryPropose(1, out LogIndex index), "a leader takes proposals");
        LogIndex appended =
            log.Append(node.Term, kind, Math.Max(commandVersion, recordVersion), timeMicros, body, envelope);
        Check.That(appended == index, "the log and the core agree on the index of a command");
        counters.Proposals++;
        if (kind is not (RecordKind.Command or RecordKind.SessionCommand))
            return index;
        foreach (IAdmissionCheck check in Checks)
            check.NoteAppend(index, body, commandVersion);
        return index;
    }

    /// <summary>Somebody waits for the record that was just appended.</summary>
    public void Await(LogIndex index, in ReplyTarget target) => writes.Add(index, node.Term, target);
}
