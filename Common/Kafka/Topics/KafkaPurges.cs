using System.Diagnostics.CodeAnalysis;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>Hides the records below the offset of a DeleteRecords, which a Logger may still have.</summary>
internal static class KafkaPurges
{
    /// <summary>Lets each partition of a description begin at that offset or later.</summary>
    [return: NotNullIfNotNull(nameof(topic))]
    public static TopicInfo? WithoutPurged(this TopicInfo? topic)
    {
        foreach (PartitionInfo range in topic?.Partitions ?? [])
        {
            range.First = Math.Max(range.First, range.Purged);
            // A Logger may hear of a purge before it has copied the records.
            range.End = Math.Max(range.End, range.Purged);
        }
        return topic;
    }

    /// <summary>The same for a first offset that a Logger has named.</summary>
    public static ulong NotPurged(this TopicInfo topic, int partition, ulong offset) =>
        Math.Max(offset, topic.Partitions[partition].Purged);
}
