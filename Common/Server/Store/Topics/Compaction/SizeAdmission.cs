using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Makes the producers of a compacted topic wait if they outrun the passes that keep it within its size limit. Used by
/// the loop's thread; needs the lock of the state.
/// </summary>
internal sealed class SizeAdmission(ReplicaContext replica, TopicState state, SizeRounds rounds)
{
    // How far a topic may outgrow its limit while a round is under way.
    private const int LimitFactorMax = 2;

    private readonly TopicStepsReader _reader = new();

    // The publishes that were admitted and may not be applied yet, and their sums.
    private readonly Queue<(LogIndex Index, SizeLimit Limit, long Bytes)> _coming = [];
    private readonly Dictionary<SizeLimit, long> _comingBytes = [];

    // What the command that is being judged publishes under each limit.
    private readonly Dictionary<SizeLimit, long> _commandBytes = [];
    private Term _term;

    /// <summary>Whether a valid command about topics may be the next entry of the log; refuses it if not.</summary>
    public bool Admits(in ReplyTarget target, in StoreCommand command)
    {
        if (!state.HasSizeLimits)
            return true;
        ForgetApplied();
        LogIndex index = replica.Log.LastIndex.Next;
        // A command is judged as a whole: no pass could make room if its later steps had to wait for its earlier ones.
        _commandBytes.Clear();
        foreach (TopicStep step in _reader.Read(command, out StepMessages messages)!.Steps)
        {
            if (LimitOf(step, index) is not { } limit)
                continue;
            long bytes = messages.Of(step).Length + ((long)BatchFrame.HeaderBytes * Math.Max(1, step.Batches.Count));
            _commandBytes[limit] = _commandBytes.GetValueOrDefault(limit) + bytes;
        }
        foreach ((SizeLimit limit, long bytes) in _commandBytes)
        {
            if (MustWait(limit, bytes))
            {
                replica.Responder.Fail(
                    target, Code.Overloaded,
                    $"topic {limit.Topic.Name} is at its size limit, and compaction is making room",
                    "Try again. If this lasts, raise the topic's size; Client doctor says if a pass cannot go on");
                return false;
            }
        }
        foreach ((SizeLimit limit, long bytes) in _commandBytes)
        {
            _coming.Enqueue((index, limit, bytes));
            _comingBytes[limit] = _comingBytes.GetValueOrDefault(limit) + bytes;
        }
        return true;
    }

    /// <summary>Whether the leader's own publishes to a topic must wait.</summary>
    public bool AwaitsPass(Topic topic)
    {
        ForgetApplied();
        return SizeLimit.AllOf(topic).Any(limit => MustWait(limit, bytes: 0));
    }

    private SizeLimit? LimitOf(TopicStep step, LogIndex index)
    {
        if (!step.Kind.IsPublish() && !step.Kind.IsAppend())
            return null;
        if (state.Find(step.Topic) is not { } topic || !SizeLimit.AppliesTo(topic.Settings))
            return null;
        uint number = step.Kind.IsAppend() ? step.Partition : TopicConditions.PartitionOf(step, topic, index);
        return number < topic.Partitions.Length ? SizeLimit.Of(topic.Partitions[number]) : null;
    }

    // Also begins a round if one is due.
    private bool MustWait(SizeLimit limit, long bytes)
    {
        long uncompactedBytes = limit.UncompactedBytes + ComingBytesOf(limit);
        // No pass could make room for a publish that is too large by itself.
        if (uncompactedBytes < limit.GrowthBytesMax)
            return false;
        long totalBytes = limit.BlockBytes + uncompactedBytes + bytes;
        bool mustWait = totalBytes >= LimitFactorMax * limit.Bytes;
        if (mustWait || SizeRounds.IsDue(limit, uncompactedBytes))
            rounds.Begin(limit).HoldsPublishes |= mustWait;
        return mustWait;
    }

    // A new leader does not know which topics the entries of its predecessor are for.
    private long ComingBytesOf(SizeLimit limit) => replica.Applier.AppliedTerm == _term
        ? _comingBytes.GetValueOrDefault(limit)
        : replica.Log.BytesBetween(replica.Applier.AppliedIndex.Next, replica.Log.LastIndex.Next);

    private void ForgetApplied()
    {
        if (_term != replica.Node.Term)
        {
            _term = replica.Node.Term;
            _coming.Clear();
            _comingBytes.Clear();
        }
        while (_coming.Count > 0 && _coming.Peek().Index <= replica.Applier.AppliedIndex)
        {
            (_, SizeLimit limit, long bytes) = _coming.Dequeue();
            _comingBytes[limit] -= bytes;
            if (_comingBytes[limit] == 0)
                _comingBytes.Remove(limit);
        }
    }
}
