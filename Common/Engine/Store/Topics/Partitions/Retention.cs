using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>Decides which blocks and extents a topic no longer keeps. <see cref="TrimPlanner"/> trims within extents.
/// </summary>
internal static class Retention
{
    // The rules of version 3 do as long as they remove at most this fraction of the size limit too much.
    private const int Tolerance = 4;

    /// <summary>Removes the messages before an offset, and notes the consumers that will never get them.</summary>
    public static void Remove(TopicState state, Partition partition, ulong offset, LogIndex index, long timeMicros)
    {
        ulong from = partition.First;
        state.Trim(partition, offset, index);
        if (state.IsArchived && !partition.Topic.IsCompacted)
            return;
        foreach (Consumer consumer in partition.Topic.Consumers.Values)
            consumer.NoteRemoval(partition, from, timeMicros);
    }

    /// <summary>Removes what is too old, or consumed.</summary>
    public static void TrimExpired(TopicState state, Partition partition, LogIndex index, long timeMicros)
    {
        while (IsDue(partition, timeMicros))
            Remove(state, partition, partition.Oldest!.Value.End, index, timeMicros);
    }

    /// <summary>Whether <see cref="TrimExpired"/> would remove something.</summary>
    /// <remarks>A consumed extent stays while it may grow, or every message would get a file of its own.</remarks>
    public static bool IsDue(Partition partition, long timeMicros)
    {
        if (partition.Oldest is not { } oldest)
            return false;
        Topic topic = partition.Topic;
        return topic.Settings.UntilConsumed
            ? (partition.Extents.Count > 1 || topic.Closes(partition.Extents[0], timeMicros))
                && partition.IsConsumed(oldest.End)
            : topic.AgeMicros > 0 && timeMicros - oldest.LastMicros > topic.AgeMicros && !partition.IsHeldByJobs();
    }

    /// <summary>Removes the oldest extents until the topic is within its size limit.</summary>
    /// <param name="state">The state.</param>
    /// <param name="topic">The topic.</param>
    /// <param name="index">The index of the command.</param>
    /// <param name="timeMicros">Its time. What it has published stays, even if that alone exceeds the limit.</param>
    public static void TrimToSize(TopicState state, Topic topic, LogIndex index, long timeMicros)
    {
        // Only a pass can tell which messages are the newest of their keys, so the leader trims after one.
        if (topic.Settings.Compact && state.Rules.LimitsAwaitPasses)
            return;
        if (topic.Settings is { HasPartitionBytes: true, UntilConsumed: false })
        {
            foreach (Partition partition in topic.Partitions)
                TrimToOwnSize(state, partition, index, timeMicros);
            return;
        }
        while (IsAtLimit(topic) && !IsInDoubt(topic))
        {
            Partition? oldest = topic.Partitions.Where(partition => MayGo(partition, timeMicros))
                .MinBy(partition => partition.Oldest!.Value.LastMicros);
            // Newer messages do not go in its place: the topic's other readers would lose them too early.
            if (oldest is null || oldest.IsHeldByJobs())
                return;
            RetentionUnit unit = oldest.Oldest!.Value;
            // With large extents, what is older than this one may be nearly all that is left.
            bool makesOlderDue =
                state.Rules.LargeRemovalsMakeOlderDue || OldestBytes(topic) <= (long)topic.Settings.Bytes / Tolerance;
            if (!topic.Settings.UntilConsumed && makesOlderDue)
                topic.DroppedMicros = unit.LastMicros;
            Remove(state, oldest, unit.End, index, timeMicros);
        }
    }

    /// <summary>Whether a topic refuses publishes until its consumers have caught up.</summary>
    public static bool IsFull(Topic topic)
    {
        if (topic.Settings.UntilConsumed)
            return IsAtLimit(topic);
        if (topic.Queues.Count == 0)
            return false;
        if (topic.Settings.HasPartitionBytes)
            return topic.Partitions.Any(partition => IsOverOwnSize(partition) && partition.IsHeldByJobs());
        return IsAtLimit(topic) && !IsInDoubt(topic) && topic.Partitions.Where(partition => partition.Extents.Count > 0)
            .MinBy(partition => partition.Extents[0].LastMicros)!.IsHeldByJobs();
    }

    private static void TrimToOwnSize(TopicState state, Partition partition, LogIndex index, long timeMicros)
    {
        while (IsOverOwnSize(partition) && !partition.IsHeldByJobs())
            Remove(state, partition, partition.Oldest!.Value.End, index, timeMicros);
    }

    // As in Kafka, a file goes only if the rest of its partition still reaches the limit.
    private static bool IsOverOwnSize(Partition partition) => partition.Oldest is { } oldest
        && partition.Bytes - oldest.Bytes - partition.ReplacedBytes >= (long)partition.Topic.Settings.PartitionBytes;

    private static long OldestBytes(Topic topic) =>
        topic.Partitions.Sum(partition => (partition.Oldest?.Bytes ?? 0) + partition.ReplacedBytes);

    // Only the later extents of each partition are certain to be newer than the one that would go.
    private static bool IsInDoubt(Topic topic) =>
        topic is { Rules.KeepsOldestExtents: true, Settings.UntilConsumed: false }
        && (ulong)(topic.Bytes - OldestBytes(topic)) < topic.Settings.Bytes;

    private static bool IsAtLimit(Topic topic) =>
        topic.Settings.Bytes > 0 && (ulong)topic.Bytes >= topic.Settings.Bytes;

    private static bool MayGo(Partition partition, long timeMicros) => partition.Oldest is { } oldest
        && (partition.Topic.Settings.UntilConsumed
            ? partition.IsConsumed(oldest.End)
            : partition.Extents.Count > 1 || oldest.LastMicros < timeMicros);
}
