namespace Chorus.Common.Hosting;

/// <summary>A number of messages of the topics with one name.</summary>
internal readonly record struct TopicCount(string Topic, ulong Messages)
{
    /// <summary>Adds up the counts of each name. Sorted by name, and without zeros.</summary>
    public static List<TopicCount> Sum(IEnumerable<TopicCount> counts) =>
    [
        .. counts.Where(one => one.Messages > 0)
            .GroupBy(one => one.Topic, (topic, same) => new TopicCount(topic, Total(same)))
            .OrderBy(one => one.Topic, StringComparer.Ordinal),
    ];

    /// <summary>The messages of all topics.</summary>
    public static ulong Total(IEnumerable<TopicCount> counts) => (ulong)counts.Sum(one => (long)one.Messages);
}

/// <summary>A Logger's messages that a restored state lacks; see <see cref="RestoredOffsets"/>.</summary>
/// <param name="Older">Those that the state has trimmed or deleted.</param>
/// <param name="Newer">Those that were published after the state.</param>
internal sealed record UnrestoredMessages(IReadOnlyList<TopicCount> Older, IReadOnlyList<TopicCount> Newer)
{
    /// <summary>Counts them.</summary>
    public static UnrestoredMessages Of(FolderArchive archive, RestoredOffsets restored)
    {
        List<TopicCount> older = [];
        List<TopicCount> newer = [];
        foreach (ArchivedPartition partition in archive.ReadablePartitions)
        {
            string topic = archive.NameOf(partition.Files);
            ulong first = restored.FirstOf(partition.Files, partition.Number);
            ulong end = restored.EndOf(partition.Files, partition.Number);
            older.Add(new TopicCount(topic, Count(partition, 0, first)));
            newer.Add(new TopicCount(topic, Count(partition, end, ulong.MaxValue)));
        }
        return new UnrestoredMessages(TopicCount.Sum(older), TopicCount.Sum(newer));
    }

    private static ulong Count(ArchivedPartition partition, ulong from, ulong until)
    {
        ulong count = 0;
        foreach (ArchivedExtent extent in partition.Extents)
            count += Math.Clamp(extent.Content.End, from, until) - Math.Clamp(extent.Key.First, from, until);
        return count;
    }
}
