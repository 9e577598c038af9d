using Chorus.Common.KeyValue;

namespace Chorus.Common.Hosting;

/// <summary>Describes the extents of an archive and of its bucket for the builder of the index of keys.</summary>
internal sealed class ArchiveExtents(TopicArchive archive, IOldMessages? old) : IIndexedMessages
{
    public SearchedExtent? Find(ExtentKey key)
    {
        lock (archive.Lock)
        {
            if (archive.Erased.Contains(key.Files))
                return null;
            ArchivedPartition? partition = archive.Find(key.Files, key.Partition);
            if (partition?.Find(key.First) is not { IsUnread: false } extent || archive.Damaged.Contains(extent))
                return old?.Find(key);
            return new SearchedExtent(extent.Content, () => new FolderPin(archive.Storage))
            {
                IsOpen = extent == partition.Tail,
            };
        }
    }

    public ulong FirstKept(ulong files, int partition)
    {
        lock (archive.Lock)
        {
            if (archive.Erased.Contains(files))
                return ulong.MaxValue;
            // To build a run again, the Logger would have to download its extents.
            if (old is { IsListed: false })
                return 0;
            ulong? local = archive.Find(files, partition)?.Extents.FirstOrDefault()?.Key.First;
            return Math.Min(local ?? ulong.MaxValue, old?.RangeOf(files, partition)?.First ?? ulong.MaxValue);
        }
    }
}
