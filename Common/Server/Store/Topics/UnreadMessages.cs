using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>Finds out whether a limit will soon remove messages that are not read. Needs the lock of the state.
/// </summary>
internal static class UnreadMessages
{
    // The share of a limit from which it counts as near.
    private const double NearShare = 0.75;

    /// <summary>The limit that the oldest unread message of a topic is near; null if there is none.</summary>
    public static NearLimit? NearLimitOf(TopicState state, Topic topic, long timeMicros)
    {
        // Consumers get trimmed messages from a Logger, and a compacted topic has a finding of its own.
        if (state.IsArchived || topic.IsCompacted
            || topic.Settings is { UntilConsumed: true } or { AgeMs: 0, Bytes: 0 })
            return null;
        Unread[] unread = [.. topic.Partitions.Select(OldestUnreadOf).OfType<Unread>().OrderBy(one => one.TimeMicros)];
        if (unread is not [var oldest, ..])
            return null;
        if (topic.HasAgeLimit && timeMicros - oldest.TimeMicros >= NearShare * topic.AgeMicros)
            return new NearLimit { IsAge = true, Consumer = oldest.Consumer };
        Unread? crowded = topic.Settings.HasPartitionBytes
            ? Array.Find(unread, one => IsNear(topic.Settings.PartitionBytes, [one.Partition], one))
            : IsNear(topic.Settings.Bytes, topic.Partitions, oldest) ? oldest : null;
        return crowded is null ? null : new NearLimit { Consumer = crowded.Consumer };
    }

    private static Unread? OldestUnreadOf(Partition partition)
    {
        Topic topic = partition.Topic;
        if (topic.Consumers.Count == 0)
        {
            // Nothing is known of its readers. Only the limits of a topic from before command version 10 are reported,
            // which nobody may have chosen.
            bool hasFormerDefaults =
                topic.Settings is { AgeMs: TopicLimits.DefaultAgeMs, Bytes: TopicLimits.DefaultBytes };
            return hasFormerDefaults ? At(partition.First, consumer: "") : null;
        }
        // Retention waits for jobs, and dead letters expire only where the operator has asked for that.
        ConsumerInfo? slowest = topic.Consumers.Values
            .Where(one => one.Queue is null && !JobRules.IsReplayer(one.Info.Name) && one.LagOf(partition, false) > 0)
            .MinBy(one => one.Info.Positions[partition.Number].Offset)?.Info;
        return slowest is null ? null : At(slowest.Positions[partition.Number].Offset, slowest.Name);

        Unread? At(ulong offset, string consumer) =>
            partition.Find(offset) is { } extent ? new Unread(partition, extent.LastMicros, consumer) : null;
    }

    // A size limit removes a message when the newer ones fill it.
    private static bool IsNear(ulong limitBytes, Partition[] partitions, Unread unread)
    {
        long newerBytes = 0;
        foreach (List<Extent> extents in partitions.Select(partition => partition.Extents))
        {
            for (int i = extents.Count - 1; i >= 0 && extents[i].FirstMicros >= unread.TimeMicros; i--)
                newerBytes += extents[i].Bytes;
        }
        return limitBytes > 0 && newerBytes >= NearShare * limitBytes;
    }

    // The time is that of the last message in the extent of the unread one.
    private sealed record Unread(Partition Partition, long TimeMicros, string Consumer);
}
