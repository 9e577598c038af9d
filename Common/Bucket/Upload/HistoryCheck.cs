using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;

namespace Chorus.Bucket;

/// <summary>
/// Compares the messages in a bucket or an archive with a snapshot of the cluster. After a gap in the log no chain can
/// be compared, so only they can show that the cluster was set back. Used by one thread; blocks.
/// </summary>
internal sealed class HistoryCheck
{
    private readonly IBucket _folder;
    private readonly IBaseSource _source;
    private readonly long _timeMicros;
    private readonly ulong _lastId;
    private readonly Dictionary<ExtentKey, ExtentObject> _kept = [];
    private readonly HashSet<ulong> _topicFiles = [];

    // From the beginning of the first extent that is kept.
    private readonly Dictionary<(ulong Files, int Number), (ulong First, ulong End)> _ranges = [];

    /// <summary>Reads a snapshot that a source has fetched.</summary>
    public HistoryCheck(IBucket folder, IBaseSource source, SnapshotInfo snapshot)
    {
        _folder = folder;
        _source = source;
        _timeMicros = snapshot.Header.Last.TimeMicros;
        foreach (TopicRecord record in SnapshotExtents.ReadRecords(source.Storage, snapshot.Name))
        {
            _lastId = Math.Max(_lastId, record.LastId);
            if (record.Partition is { } partition)
            {
                _topicFiles.Add(partition.Files);
                Widen((partition.Files, (int)partition.Number), partition.End, partition.End);
            }
            if (record.Extent is not { } info)
                continue;
            var extent = ExtentObject.Of(info);
            _kept[extent.Extent] = extent;
            Widen((info.Files, (int)info.Partition), info.First, info.End);
        }
    }

    /// <summary>Whether the snapshot contradicts any of the objects from which readers would be served.</summary>
    public bool Contradicts(IEnumerable<ExtentObject> objects) =>
        objects.GroupBy(one => one.Extent, (_, same) => same.MaxBy(one => one.Bytes))
            .Any(one => Contradicts(one, () => one.Read(_folder)));

    /// <summary>Whether it contradicts a file of the archive.</summary>
    /// <param name="file">The file, as the archive's index describes it.</param>
    /// <param name="read">Reads it; null if that fails.</param>
    public bool ContradictsFile(ExtentPrefix file, Func<ExtentKey, int, byte[]?> read)
    {
        // Nearly all files end here, so a large archive is not read.
        if (IsGone(file) || (_kept.TryGetValue(file.Key, out ExtentObject kept) && kept.Content == file))
            return false;
        // The index lacks the times, which alone tell abandoned messages from newer ones.
        return read(file.Key, file.Bytes) is { } bytes
            && ExtentObject.Of(file.Key, bytes) is { } described
            && Contradicts(described, () => bytes);
    }

    // Trimmed, or deleted with its topic. A file that no index has listed seems to end where it begins.
    private bool IsGone(ExtentPrefix file) => _ranges.TryGetValue((file.Key.Files, file.Key.Partition), out var range)
        ? file.Key.First < range.First && file.End <= range.First
        : IsDeleted(file.Key.Files);

    private bool IsDeleted(ulong files) => files <= _lastId && !_topicFiles.Contains(files);

    private void Widen((ulong, int) partition, ulong first, ulong end)
    {
        (ulong First, ulong End) known = _ranges.GetValueOrDefault(partition, (first, end));
        _ranges[partition] = (Math.Min(known.First, first), Math.Max(known.End, end));
    }

    // Both the archive and the uploads of another Logger may have messages that are newer than the snapshot.
    private bool Contradicts(ExtentObject stored, Func<byte[]?> read)
    {
        // Unless its topic is deleted, a partition that the snapshot lacks can only have been added later.
        if (!_ranges.TryGetValue((stored.Extent.Files, stored.Extent.Partition), out var range))
            return !IsDeleted(stored.Extent.Files) && stored.FirstMicros < _timeMicros;
        if (stored.End > range.End && stored.LastMicros < _timeMicros)
            return true;
        if (stored.End <= range.First || stored.Extent.First >= range.End)
            return false;
        if (!_kept.TryGetValue(stored.Extent, out ExtentObject kept))
            return true;
        if (kept.Bytes == stored.Bytes)
            return kept.Content != stored.Content;
        return kept.Bytes > stored.Bytes
            ? _source.FetchExtent(kept.Content) is { } longer && !stored.Begins(longer)
            : read() is { } bytes && !kept.Begins(bytes);
    }
}
