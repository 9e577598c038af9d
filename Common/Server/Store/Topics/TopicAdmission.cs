using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Decides which commands for topics a leader appends, by the applied state and by the commands that it has appended
/// since. Used by the loop's thread.
/// </summary>
internal sealed class TopicAdmission(ReplicaContext replica, TopicState state, TopicService service) : IAdmissionCheck
{
    private readonly PendingTopicWrites _pending = new();
    private readonly SizeAdmission _sizes = new(replica, state, service.Cleaner.Rounds);

    /// <inheritdoc/>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        if (!ChangesTopics(command, version, out StoreCommand read))
            return true;
        if (TopicCommand.HasStepOf(read, StepSender.Leader))
        {
            // Such a step is alone in its command.
            string kind = TopicCommand.KindOf(read).ToString().ToUpperInvariant();
            replica.Responder.Fail(target, Code.BadRequest, $"only the leader writes a {kind}", "Leave that to it");
            return false;
        }
        if (!service.Admits(target, command))
            return false;
        lock (state.Lock)
            return _sizes.Admits(target, read);
    }

    /// <inheritdoc/>
    public void NoteAppend(LogIndex index, ReadOnlySpan<byte> command, byte version)
    {
        if (ChangesTopics(command, version, out _))
            _pending.Add(replica.Node.Term, index, command);
    }

    /// <summary>The state at an index is about to plan trims.</summary>
    public void BeginDue(LogIndex applied) => _pending.Forget(replica.Node.Term, applied);

    /// <summary>See <see cref="SizeAdmission.AwaitsPass"/>. Needs the lock of the state.</summary>
    public bool AwaitsPass(Topic topic) => _sizes.AwaitsPass(topic);

    /// <summary>Whether a TRIM could remove what newer settings keep.</summary>
    public bool IsOutdated(byte[] due) => _pending.Outdates(due);

    // The version spares most commands another parse.
    private static bool ChangesTopics(ReadOnlySpan<byte> command, byte version, out StoreCommand read)
    {
        read = version >= CommandVersions.Topics ? new StoreCommand(command) : default;
        return read.ChangesTopics;
    }
}
