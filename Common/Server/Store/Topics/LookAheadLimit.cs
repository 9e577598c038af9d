using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.State;

namespace Chorus.Common.Store;

/// <summary>How many messages may wait in a queue with order by key. Needs the lock of the state.</summary>
internal sealed class LookAheadLimit(TopicState state)
{
    // Failing keys must not take the memory that the store needs.
    private const int QuotaParts = 4;

    /// <summary>The size of the whole store.</summary>
    public IStateSize? Size { get; init; }

    /// <summary>The memory quota of the cluster; 0: there is none, or this node does not know it.</summary>
    public Func<long> QuotaBytes { get; init; } = () => 0;

    /// <summary>Whether the leader may read more keys.</summary>
    /// <remarks>A queue may always look a little ahead, because its jobs may be what frees memory.</remarks>
    public bool HasRoom(JobQueue queue) =>
        queue.Waiting.Count <= JobRules.LookAhead && (queue.Waiting.Count < JobRules.KeysPerStep || HasMemory());

    /// <summary>Null unless failing keys have filled the look-ahead, so that other messages wait.</summary>
    public ConsumerTrouble? TroubleOf(JobQueue queue)
    {
        // A backlog of healthy keys also fills it, but that goes on by itself.
        if (queue.Keys is not { } keys || keys.HeldCount <= queue.Waiting.Count / 2 || queue.UnreadCount == 0
            || HasRoom(queue))
            return null;
        HoldingJob holder = keys.Describe().Holders[0];
        string words = $"{queue.Topic.Name} {queue.Name}";
        string limit = queue.Waiting.Count > JobRules.LookAhead
            ? "its look-ahead is full"
            : "the memory quota has no room for a longer look-ahead";
        return new ConsumerTrouble
        {
            Text = $"consumer {queue.Name} of topic {queue.Topic.Name} holds up healthy keys, because {limit}: "
                + $"{Plural.Grouped(keys.HeldCount, "message")} wait for failing jobs, and "
                + $"{Plural.Grouped(holder.Behind, "message")} for job {holder.Offset} of partition {holder.Partition}",
            Cure = $"Client consumer jobs {words} shows the error. Fix the cause, or go on without the job: Client "
                + $"consumer give-up {words} -job {holder.Offset} -partition {holder.Partition}",
            Key = holder.Key,
        };
    }

    private bool HasMemory()
    {
        long quotaBytes = QuotaBytes();
        return quotaBytes == 0 || Size is null
            || (state.LookAheadBytes < quotaBytes / QuotaParts && Size.UsedBytes < quotaBytes);
    }
}
