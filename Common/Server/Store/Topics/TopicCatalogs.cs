using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>Tells Loggers which extents a replica has. Needs the lock of the state.</summary>
internal static class TopicCatalogs
{
    /// <summary>The response to a request for the catalog or for extents; null for any other.</summary>
    /// <param name="request">The request.</param>
    /// <param name="state">The state.</param>
    /// <param name="trimmed">The removed extents whose files are still here, in the order of their removal.</param>
    public static IMessage? Answer(TopicTransferRequest request, TopicState state, IEnumerable<Extent> trimmed) =>
        request switch
        {
            { Catalog: { } asked } => Catalog(asked, state, trimmed),
            { Extents: { } asked } => Extents(asked, state, trimmed),
            _ => null,
        };

    /// <summary>What a catalog says of a partition.</summary>
    public static PartitionInfo RangeOf(Partition partition)
    {
        // Loggers copy files, which begin after the blocks that compaction has kept for readers.
        ulong first = partition.FirstOriginal;
        PartitionInfo range = partition.Describe();
        range.First = partition.Extents.FirstOrDefault()?.Key.First ?? first;
        range.TableFirst = partition.Topic.IsCompacted ? partition.First : 0;
        return range;
    }

    /// <summary>The catalog, without the fields that do not come from the state.</summary>
    public static TopicCatalog Catalog(TopicCatalogRequest asked, TopicState state, IEnumerable<Extent> trimmed)
    {
        ulong version = state.Digest.Value;
        if (asked.StatusOnly || (version == asked.KnownVersion && version != 0))
            return new TopicCatalog { Version = version, Unchanged = true };
        var catalog = new TopicCatalog
        {
            Version = version,
            LastId = state.LastId,
            Deletions = state.Deleted.After(asked.DeletedAfter),
        };
        foreach (Topic topic in state.StoredTopics)
        {
            TopicInfo info = topic.ToRecord().Topic;
            info.Partitions.Add(topic.Partitions.Select(RangeOf));
            catalog.Topics.Add(info);
        }
        HashSet<ulong> present = [.. state.StoredTopics.Select(topic => topic.Files)];
        catalog.Deleted.Add(trimmed.Where(extent => !present.Contains(extent.Key.Files))
            .GroupBy(extent => (extent.Key.Files, extent.Key.Partition)).Select(same => same.Last().Describe()));
        return catalog;
    }

    private static ExtentList Extents(ExtentListRequest asked, TopicState state, IEnumerable<Extent> trimmed)
    {
        var key = new ExtentKey(asked.Files, (int)asked.Partition, asked.Offset);
        Partition? partition = state.PartitionOf(key);
        bool isDeleted = key.Files <= state.LastId && state.PartitionOf(key with { Partition = 0 }) is null;
        var list = new ExtentList { KnownUntil = isDeleted ? ulong.MaxValue : partition?.End ?? 0 };
        if (partition is null || asked.Offset < partition.FirstOriginal)
        {
            list.Extents.Add(trimmed
                .Where(one => one.Key.Files == key.Files && one.Key.Partition == key.Partition && one.End > key.First)
                .Take(TopicLimits.ListedExtentsMax).Select(extent => extent.Describe()));
        }
        for (Extent? next = partition?.Find(asked.Offset);
            next is not null && list.Extents.Count < TopicLimits.ListedExtentsMax; next = partition!.Find(next.End))
            list.Extents.Add(next.Describe());
        return list;
    }
}
