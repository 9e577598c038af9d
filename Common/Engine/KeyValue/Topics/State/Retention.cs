using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>Decides which extents a topic no longer keeps.</summary>
internal static class Retention
{
    /// <summary>Removes what is too old, or consumed.</summary>
    public static void TrimExpired(TopicState state, Partition partition, LogIndex index, long timeMicros)
    {
        while (IsDue(partition, timeMicros))
            state.Trim(partition, partition.Extents[0].End, index);
    }

    /// <summary>Whether <see cref="TrimExpired"/> would remove something.</summary>
    /// <remarks>A consumed extent stays while it may grow, or every message would get a file of its own.</remarks>
    public static bool IsDue(Partition partition, long timeMicros)
    {
        if (partition.Extents is not [{ } oldest, ..])
            return false;
        Topic topic = partition.Topic;
        return topic.Settings.UntilConsumed
            ? (partition.Extents.Count > 1 || topic.Closes(oldest, timeMicros)) && partition.IsConsumed(oldest.End)
            : topic.AgeMicros > 0 && timeMicros - oldest.LastMicros > topic.AgeMicros;
    }

    /// <summary>Removes the oldest extents until the topic is within its size limit.</summary>
    /// <param name="state">The state.</param>
    /// <param name="topic">The topic.</param>
    /// <param name="index">The index of the command.</param>
    /// <param name="timeMicros">Its time. What it has published stays, even if that alone exceeds the limit.</param>
    public static void TrimToSize(TopicState state, Topic topic, LogIndex index, long timeMicros)
    {
        while (IsAtLimit(topic))
        {
            Partition? oldest = topic.Partitions.Where(partition => MayGo(partition, timeMicros))
                .MinBy(partition => partition.Extents[0].LastMicros);
            if (oldest is null)
                return;
            state.Trim(oldest, oldest.Extents[0].End, index);
        }
    }

    /// <summary>Whether a topic refuses publishes until its consumers have caught up.</summary>
    public static bool IsFull(Topic topic) => topic.Settings.UntilConsumed && IsAtLimit(topic);

    private static bool IsAtLimit(Topic topic) =>
        topic.Settings.Bytes > 0 && (ulong)topic.Bytes >= topic.Settings.Bytes;

    private static bool MayGo(Partition partition, long timeMicros) => partition.Extents is [{ } oldest, ..]
        && (partition.Topic.Settings.UntilConsumed && !TopicMutants.UnconsumedTrimmed
            ? partition.IsConsumed(oldest.End)
            : partition.Extents.Count > 1 || oldest.LastMicros < timeMicros);
}
