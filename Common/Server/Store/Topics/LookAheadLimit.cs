using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;

namespace Chorus.Common.Store;

/// <summary>How many messages may wait in a queue with order by key. Needs the lock of the state.</summary>
internal sealed class LookAheadLimit(ReplicaContext replica, TopicState state)
{
    // Failing keys must not take the memory that the store needs.
    private const int QuotaParts = 4;

    private readonly IStateSize? _size = replica.Machine.Find<IStateSize>();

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
        string limit = queue.Waiting.Count > JobRules.LookAhead ? "its look-ahead is full" : "the memory quota is short";
        return new ConsumerTrouble
        {
            Text = $"consumer {queue.Name} of topic {queue.Topic.Name} holds up healthy keys, because {limit}: "
                + $"{Plural.Grouped(keys.HeldCount, "message")} wait for failing jobs, and "
                + $"{holder.Behind:N0} of them for job {holder.Offset} of partition {holder.Partition}",
            Cure = $"Client consumer jobs {words} shows the error. Fix the cause, or go on without the job: Client "
                + $"consumer give-up {words} -job {holder.Offset} -partition {holder.Partition}",
            Key = holder.Key,
        };
    }

    private bool HasMemory()
    {
        long quotaBytes = replica.Survey.Resources?.SmallestQuota().Bytes ?? 0;
        return quotaBytes == 0 || _size is null
            || (state.LookAheadBytes < quotaBytes / QuotaParts && _size.UsedBytes < quotaBytes);
    }
}
