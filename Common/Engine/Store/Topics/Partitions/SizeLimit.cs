using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The size limit of a compacted topic, or that of one partition. Unknown to <c>Apply</c>.</summary>
/// <param name="Topic">The topic.</param>
/// <param name="Own">The partition, if each has its own limit; null if they share one.</param>
internal readonly record struct SizeLimit(Topic Topic, Partition? Own)
{
    // A pass copies all live data, so the limit asks for one only after this fraction of it was published.
    private const int GrowthFraction = 8;

    /// <summary>The limit.</summary>
    public long Bytes => (long)(Own is null ? Topic.Settings.Bytes : Topic.Settings.PartitionBytes);

    /// <summary>The partitions that it applies to.</summary>
    public Partition[] Partitions => Own is null ? Topic.Partitions : [Own];

    /// <summary>What passes have kept.</summary>
    public long BlockBytes => Partitions.Sum(partition => partition.BlockBytes);

    /// <summary>What no pass has covered yet.</summary>
    public long UncompactedBytes => Partitions.Sum(partition => partition.UncompactedBytes);

    /// <summary>
    /// The uncompacted bytes at which passes are due. They take half of the room that is left, so that producers can go
    /// on meanwhile.
    /// </summary>
    public long GrowthBytesMax => Math.Max(Bytes / GrowthFraction, (Bytes - BlockBytes) / 2);

    /// <summary>Whether a topic with these settings has such a limit.</summary>
    public static bool AppliesTo(TopicSettings settings) => settings is { Compact: true, Bytes: > 0 };

    /// <summary>The limit that counts for a partition, if its topic has one.</summary>
    public static SizeLimit Of(Partition partition) =>
        new(partition.Topic, partition.Topic.Settings.HasPartitionBytes ? partition : null);

    /// <summary>All limits of a topic; none unless it is compacted.</summary>
    public static IEnumerable<SizeLimit> AllOf(Topic topic) =>
        AppliesTo(topic.Settings) ? topic.Partitions.Select(Of).Distinct() : [];

    /// <summary>Whether the last passes have kept so much that the limit removes the newest values of keys.</summary>
    public bool IsExceeded => Partitions.Sum(partition => partition.LiveBytes) >= Bytes;

    /// <summary>
    /// Where to trim each partition so that its oldest blocks go, as long as the other blocks still reach the limit.
    /// </summary>
    public Dictionary<Partition, ulong> FindExcess()
    {
        Dictionary<Partition, ulong> cuts = [];
        long excessBytes = BlockBytes - Bytes;
        if (excessBytes <= 0)
            return cuts;
        var oldest = new PriorityQueue<(Partition Partition, int Position), (long Micros, int Number)>();
        foreach (Partition partition in Partitions)
            Enqueue(partition, 0);
        while (oldest.TryDequeue(out (Partition Partition, int Position) next, out _))
        {
            Block block = next.Partition.Blocks[next.Position];
            excessBytes -= block.Info.Bytes;
            if (excessBytes < 0)
                break;
            cuts[next.Partition] = block.End;
            Enqueue(next.Partition, next.Position + 1);
        }
        return cuts;

        void Enqueue(Partition partition, int position)
        {
            if (position < partition.Blocks.Count)
                oldest.Enqueue((partition, position), (partition.Blocks[position].Info.LastMicros, partition.Number));
        }
    }
}
