using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Entry = Chorus.Common.Protocol.ArchiveIndex.Types;

namespace Chorus.Common.Hosting;

/// <summary>
/// Finds out at a start what an archive holds, from its index and from the names and lengths of its files. It reads
/// only the files that a crash may have torn, and changes nothing.
/// </summary>
internal sealed class ArchiveLoader
{
    /// <summary>No extent is longer, whatever has happened to its file.</summary>
    public const int FileBytesMax = 16 << 20;

    private readonly IStorage _storage;
    private readonly bool _hasIndex;
    private readonly Dictionary<(ulong Files, int Number), ArchivedPartition> _partitions = [];

    /// <summary>Reads the folder.</summary>
    /// <param name="storage">The message files.</param>
    /// <param name="index">Null or empty if it is lost, or the archive is of 0.3.0.</param>
    /// <param name="stop">Ends it early.</param>
    public ArchiveLoader(IStorage storage, ArchiveIndex? index, CancellationToken stop)
    {
        (_storage, _hasIndex) = (storage, index is { Version: > 0 });
        foreach (Entry.Partition entry in index?.Partitions ?? [])
            Add(entry);
        List<ExtentKey> keys = [.. ExtentKey.In(storage)];
        HashSet<ExtentKey> present = [.. keys];
        Damaged.UnionWith(Partitions.SelectMany(one => one.Extents).Where(extent => !present.Contains(extent.Key)));
        foreach (var files in keys.GroupBy(key => (key.Files, key.Partition)))
        {
            if (!_partitions.TryGetValue(files.Key, out ArchivedPartition? partition))
                partition = _partitions[files.Key] = new ArchivedPartition(files.Key.Files, files.Key.Partition);
            // The files from here on were appended after the index was stored.
            (ulong appended, ExtentKey last) = (partition.Tail?.Key.First ?? partition.Next, files.Last());
            foreach (ExtentKey key in files)
            {
                stop.ThrowIfCancellationRequested();
                Compare(partition, key, isDurable: key.First >= appended && key != last);
            }
        }
    }

    /// <summary>The partitions with their files.</summary>
    public IReadOnlyCollection<ArchivedPartition> Partitions => _partitions.Values;

    /// <summary>The extents that were damaged before, or whose files are missing, too short or found damaged.</summary>
    public HashSet<ArchivedExtent> Damaged { get; } = [];

    /// <summary>The files whose ends are not known to be on the disk.</summary>
    public List<ExtentKey> Unsettled { get; } = [];

    /// <summary>What the index stores about a partition.</summary>
    public static Entry.Partition EntryOf(ArchivedPartition partition, IReadOnlySet<ArchivedExtent> damaged)
    {
        var entry = new Entry.Partition
        {
            Files = partition.Files,
            Number = (uint)partition.Number,
            Next = partition.Next,
            SourceEnd = partition.SourceEnd,
            Deleted = partition.IsDeleted,
            AcceptedLoss = partition.AcceptedLoss,
            TableFirst = partition.TableFirst,
            Purged = partition.Purged,
        };
        if (partition.OwedFrom is { } owed)
            entry.OwedFrom = owed;
        if (partition.KeptFrom is { } kept)
            entry.KeptFrom = kept;
        entry.Extents.Add(partition.Extents.Select(extent => new Entry.Extent
        {
            First = extent.Key.First,
            Count = extent.Content.End - extent.Key.First,
            Bytes = (uint)extent.Bytes,
            Hash = extent.Content.Hash,
            Damaged = damaged.Contains(extent),
            HighestTimeMs = extent.HighestTimeMs ?? 0,
        }));
        return entry;
    }

    /// <summary>What the index says that a file holds.</summary>
    public static ExtentPrefix ContentOf(Entry.Partition partition, Entry.Extent extent) => new(
        new ExtentKey(partition.Files, (int)partition.Number, extent.First), (int)extent.Bytes,
        extent.First + extent.Count, extent.Hash);

    private void Add(Entry.Partition entry)
    {
        var partition = _partitions[(entry.Files, (int)entry.Number)] = new(entry.Files, (int)entry.Number)
        {
            Next = entry.Next,
            SourceEnd = entry.SourceEnd,
            OwedFrom = entry.HasOwedFrom ? entry.OwedFrom : null,
            KeptFrom = entry.HasKeptFrom ? entry.KeptFrom : null,
            AcceptedLoss = entry.AcceptedLoss,
            TableFirst = entry.TableFirst,
            Purged = entry.Purged,
            IsDeleted = entry.Deleted,
        };
        foreach (Entry.Extent listed in entry.Extents)
        {
            partition.Extents.Add(new ArchivedExtent(ContentOf(entry, listed))
            {
                HighestTimeMs = listed.HighestTimeMs == 0 ? null : listed.HighestTimeMs,
            });
            if (listed.Damaged)
                Damaged.Add(partition.Extents[^1]);
        }
    }

    private void Compare(ArchivedPartition partition, ExtentKey key, bool isDurable)
    {
        ArchivedExtent? extent = partition.Find(key.First);
        int length = (int)Math.Min(ExtentReader.LengthOf(_storage, key), FileBytesMax);
        if (extent is null || length > extent.Bytes)
        {
            // An emptied file has held at least a header.
            ExtentPrefix content = ExtentPrefix.Empty(key) with { Bytes = Math.Max(length, BatchFrame.HeaderBytes) };
            ExtentPrefix valid = extent?.Content ?? ExtentPrefix.Empty(key);
            bool isDamaged = false;
            if (!isDurable && extent is not { IsUnread: true })
            {
                isDamaged = !TryReadEnd(ref valid);
                if (!isDamaged)
                {
                    content = valid;
                    Unsettled.Add(key);
                }
            }
            partition.Next = Math.Max(partition.Next, valid.End);
            if (extent is not null)
                extent.Content = content;
            else if (content.Bytes > 0)
                partition.Insert(extent = new(content));
            if (isDamaged)
                Damaged.Add(extent!);
        }
        if (length < extent?.Bytes)
            Damaged.Add(extent);
    }

    // False if what follows the valid batches must not be cut off. What an index does not list may not have been
    // synced, and then a power failure can leave holes anywhere in it.
    private bool TryReadEnd(ref ExtentPrefix valid)
    {
        if (ArchiveTail.Read(_storage, valid) is not { } bytes)
            return false;
        int start = valid.Bytes;
        valid = valid.Extend(bytes);
        return _hasIndex || ArchiveTail.IsTorn(valid, bytes.AsSpan(valid.Bytes - start));
    }
}
