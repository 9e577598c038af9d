namespace Chorus.Common.Log;

/// <summary>
/// One segment file as the loop knows it: which indexes count in it, how far it is written, and where to begin
/// looking for one.
/// </summary>
internal sealed class Segment(SegmentHeader header, uint salt, long capacity)
{
    // One entry for this many bytes: a cold read skips at most that much.
    private const long PointDistanceBytes = 64 << 10;

    // Bounds the number of large records in a segment of the default size, or a smaller one.
    private const int LargeRecordsMax = 1_024;

    private readonly List<(ulong Index, long End)> _largeRecords = [];
    private List<(ulong Index, long Position)> _points = [];

    public SegmentHeader Header { get; } = header;

    /// <summary>Crc of the header block: salts the batch marks.</summary>
    public uint Salt { get; } = salt;

    /// <summary>Bytes of the file that may be written.</summary>
    public long Capacity { get; } = capacity;

    /// <summary>Position behind the last byte written or handed to the disk.</summary>
    public long End { get; set; } = SegmentHeader.BlockBytes;

    /// <summary>
    /// Position behind the last whole record that recovery has found: behind it stands at most a write that was torn.
    /// </summary>
    public long SoundEnd { get; set; } = SegmentHeader.BlockBytes;

    /// <summary>Index behind the last one that counts; a later segment may have superseded what follows.</summary>
    public ulong Until { get; set; } = header.First;

    /// <summary>Whether it has not been read yet: only its indexes are known, and it counts as empty.</summary>
    public bool IsSkipped { get; set; }

    /// <summary>The length from which the exact end of a record is remembered.</summary>
    public long LargeRecordBytes { get; } = Math.Min(capacity / LargeRecordsMax, PointDistanceBytes);

    /// <summary>Takes note of where the next record stands.</summary>
    public void AddRecord(ulong index, long position, int length)
    {
        AddPoint(index, position);
        if (length >= LargeRecordBytes)
            _largeRecords.Add((index, position + length));
    }

    /// <summary>The position after a large record; null for any other, and in a segment that was skipped.</summary>
    public long? EndOf(ulong index) =>
        _largeRecords.CountWhile(index, (record, limit) => record.Index <= limit) is > 0 and int count
        && _largeRecords[count - 1].Index == index
            ? _largeRecords[count - 1].End
            : null;

    /// <summary>Takes over what was found when a skipped segment was read.</summary>
    public void Adopt(Segment read) =>
        (_points, End, SoundEnd, IsSkipped) = (read._points, read.End, read.SoundEnd, false);

    /// <summary>Takes note of where a record, or the mark before it, stands.</summary>
    public void AddPoint(ulong index, long position)
    {
        if (WantsPoint(position))
            _points.Add((index, position));
    }

    /// <summary>Whether <see cref="AddPoint"/> would add a point at a position.</summary>
    public bool WantsPoint(long position) =>
        _points.Count == 0 || position - _points[^1].Position >= PointDistanceBytes;

    /// <summary>Finds a position at or before a record, and the index that stands there.</summary>
    public (ulong Index, long Position) Locate(ulong index) => _points[Find(index)];

    /// <summary>About where a record stands, or the end for <see cref="Until"/>: between the points around
    /// it.</summary>
    public long PositionOf(ulong index)
    {
        if (_points.Count == 0)
            return SegmentHeader.BlockBytes;
        int found = Find(index);
        (ulong first, long start) = _points[found];
        (ulong until, long end) = found + 1 < _points.Count ? _points[found + 1] : (Until, End);
        return index >= until ? end : start + (long)((end - start) * ((index - first) / (double)(until - first)));
    }

    private int Find(ulong index) => _points.FindFloor(index, point => point.Index);
}
