using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;

namespace Chorus.Bucket;

/// <summary>
/// Compares the messages in a bucket with a snapshot of the cluster. After a gap in the log no chain can be compared,
/// so only they can show that the cluster was set back. Used by one thread; blocks.
/// </summary>
internal sealed class HistoryCheck
{
    private readonly IBucket _folder;
    private readonly IBaseSource _source;
    private readonly long _timeMicros;
    private readonly ulong _lastId;
    private readonly Dictionary<ExtentKey, ExtentObject> _kept = [];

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
                Widen((partition.Files, (int)partition.Number), partition.End, partition.End);
            if (record.Extent is not { } info)
                continue;
            var extent = ExtentObject.Of(info);
            _kept[extent.Extent] = extent;
            Widen((info.Files, (int)info.Partition), info.First, info.End);
        }
    }

    /// <summary>Whether the snapshot contradicts any of the objects from which readers would be served.</summary>
    public bool Contradicts(IEnumerable<ExtentObject> objects) =>
        objects.GroupBy(one => one.Extent, (_, same) => same.MaxBy(one => one.Bytes)).Any(Contradicts);

    private void Widen((ulong, int) partition, ulong first, ulong end)
    {
        (ulong First, ulong End) known = _ranges.GetValueOrDefault(partition, (first, end));
        _ranges[partition] = (Math.Min(known.First, first), Math.Max(known.End, end));
    }

    // Another Logger may have uploaded messages that are newer than the snapshot.
    private bool Contradicts(ExtentObject stored)
    {
        if (stored.Extent.Files > _lastId)
            return stored.FirstMicros < _timeMicros;
        // The topic is deleted, or got this partition later.
        if (!_ranges.TryGetValue((stored.Extent.Files, stored.Extent.Partition), out var range))
            return false;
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
            : stored.Read(_folder) is { } bytes && !kept.Begins(bytes);
    }
}
