namespace Chorus.Common.KeyValue;

/// <summary>
/// The time after a restore in which leaders remove no messages by age, so that an old backup can still be read.
/// Unknown to <c>Apply</c>.
/// </summary>
internal static class RestoreGrace
{
    /// <summary>How long it lasts.</summary>
    public const long Micros = 3 * 86_400_000_000;

    // It ends early for a topic that has grown by this much. A short age limit makes many small files.
    private const long GrowthBytesMax = 1 << 30;
    private const int GrowthExtentsMax = 50_000;

    /// <summary>Whether a topic still has restored messages, and its age limit is suspended.</summary>
    public static bool Holds(Topic topic, long timeMicros)
    {
        long restored = topic.RestoredMicros;
        if (restored == 0 || !topic.HasAgeLimit || timeMicros - restored >= Micros
            || !topic.Partitions.Any(one => HasMessagesBefore(one, restored)))
            return false;
        if (topic.Bytes <= GrowthBytesMax && topic.Partitions.Sum(one => one.Extents.Count) <= GrowthExtentsMax)
            return true;
        (long bytes, int count) = (0, 0);
        foreach (List<Extent> extents in topic.Partitions.Select(partition => partition.Extents))
        {
            for (int i = extents.Count - 1; i >= 0 && extents[i].FirstMicros >= restored; i--)
                (bytes, count) = (bytes + extents[i].Bytes, count + 1);
        }
        return bytes <= GrowthBytesMax && count <= GrowthExtentsMax;
    }

    /// <summary>
    /// Whether the operator should hear that a topic will lose messages: over an eighth is past the age limit, or over
    /// half will be when the grace ends. A fresh backup of a topic with the default limit stays below both.
    /// </summary>
    public static bool DeservesWarning(Topic topic, long restoredMicros) => topic.HasAgeLimit
        && (ExpiredBytes(topic, restoredMicros) > topic.Bytes / 8
            || ExpiredBytes(topic, restoredMicros + Micros) > topic.Bytes / 2);

    private static bool HasMessagesBefore(Partition partition, long timeMicros) =>
        partition.Oldest?.LastMicros < timeMicros || partition.Extents.FirstOrDefault()?.FirstMicros < timeMicros;

    private static long ExpiredBytes(Topic topic, long timeMicros)
    {
        long cutMicros = timeMicros - topic.AgeMicros;
        return topic.Partitions.Sum(partition =>
            partition.Blocks.Where(block => block.Info.LastMicros < cutMicros).Sum(block => block.Info.Bytes)
            + partition.Extents.Where(extent => extent.LastMicros < cutMicros).Sum(extent => (long)extent.Bytes));
    }
}
