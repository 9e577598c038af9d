using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>
/// The disk's side of the segments: holds the one that is written. Writes whole blocks, past the system's cache where
/// that can be had: a block that a batch ends in is written again with the next one, as the system would do it page by
/// page, without a copy of every byte in memory that is hardly read. Used by the disk's thread.
/// </summary>
internal sealed class SegmentWriter : IDisposable
{
    /// <summary>The buffer grows once by this factor, at the first batch that fills it.</summary>
    public const int Growth = 16;

    private readonly IStorage _storage;
    private readonly int _block;
    private byte[] _staging;
    private int _start;
    private int _stagingBytes;
    private IStorageFile? _file;
    private long _stagedAt;
    private int _staged;
    private long _capacity;
    private bool _isWritten = true;
    private bool _dirty;

    /// <summary>Writes to no segment yet.</summary>
    /// <param name="storage">The directory.</param>
    public SegmentWriter(IStorage storage)
    {
        _storage = storage;
        _stagingBytes = storage.SequentialBytes;
        _block = Math.Min(_stagingBytes, IStorage.UncachedBlockBytes);
        _staging = UncachedFile.Allocate(_stagingBytes, out _start);
    }

    /// <summary>
    /// Whether a file of this length would be written past the system's cache. A segment that has ended is cut to its
    /// last record, and so it rarely has such a length.
    /// </summary>
    public static bool WritesPastCache(long fileBytes) => fileBytes % IStorage.UncachedBlockBytes == 0;

    /// <summary>Carries out an operation. Pieces are gathered into long writes.</summary>
    public void Execute(in DiskOperation operation)
    {
        switch (operation.Kind)
        {
            case DiskOperationKind.Start:
                Start(operation);
                break;
            case DiskOperationKind.Resume:
                Resume(operation.Segment!, operation.Position);
                break;
            default:
                Write(operation);
                break;
        }
    }

    /// <summary>
    /// Hands what was gathered to the file, and the zeros that stand behind it up to the end of its last block.
    /// </summary>
    public void Drain()
    {
        if (_isWritten)
            return;
        int whole = (int)Math.Min((_staged + _block - 1) & -_block, _capacity - _stagedAt);
        Staging[_staged..whole].Clear();
        IoRetry.Write(_file!, _stagedAt, Staging[..whole]);
        _isWritten = true;
        // The next piece begins in the last block.
        int full = _staged & -_block;
        Staging[full.._staged].CopyTo(Staging);
        _stagedAt += full;
        _staged -= full;
    }

    /// <summary>Makes everything written durable.</summary>
    public void Sync()
    {
        Drain();
        if (!_dirty)
            return;
        _file!.Sync();
        _dirty = false;
    }

    public void Dispose() => _file?.Dispose();

    private Span<byte> Staging => _staging.AsSpan(_start, _stagingBytes);

    private void Write(in DiskOperation operation)
    {
        Check.That(operation.Position == _stagedAt + _staged, "records stand one behind the other");
        if (operation.MarkFirst > 0)
        {
            Span<byte> mark = stackalloc byte[BatchMark.SizeBytes];
            Segment segment = operation.Segment!;
            BatchMark.Encode(mark, segment.Salt, segment.Header.Sequence, operation.MarkFirst, operation.Position);
            Put(mark);
        }
        Put(operation.Chunk!.Bytes.AsSpan(operation.Slice));
    }

    private void Put(ReadOnlySpan<byte> bytes)
    {
        _dirty = true;
        while (bytes.Length > 0)
        {
            int part = Math.Min(bytes.Length, _stagingBytes - _staged);
            bytes[..part].CopyTo(Staging[_staged..]);
            _staged += part;
            _isWritten = false;
            bytes = bytes[part..];
            if (_staged == _stagingBytes)
                MakeRoom();
        }
    }

    private void MakeRoom()
    {
        if (_stagingBytes > _storage.SequentialBytes)
        {
            Drain();
            return;
        }
        ReadOnlySpan<byte> staged = Staging;
        _stagingBytes *= Growth;
        _staging = UncachedFile.AllocateContiguous(_stagingBytes, out _start);
        staged.CopyTo(Staging);
    }

    private void Start(in DiskOperation operation)
    {
        // The older segment must be durable before a newer one stands behind it: recovery relies on it.
        Sync();
        IStorageFile? before = _file;
        Segment segment = operation.Segment!;
        _capacity = segment.Capacity;
        _file = OpenToWrite(SegmentHeader.SpareName);
        (_stagedAt, _staged) = (0, 0);
        Span<byte> block = stackalloc byte[SegmentHeader.BlockBytes];
        segment.Header.Encode(block);
        Put(block);
        Sync();
        string name = segment.Header.Name;
        IoRetry.ChangeName(() => _storage.Rename(SegmentHeader.SpareName, name));
        _storage.SyncDirectory();
        before?.Dispose();
        if (operation.Sealed is Segment last)
            Cut(last);
        foreach (string superseded in operation.Superseded!)
            IoRetry.ChangeName(() => _storage.Delete(superseded));
    }

    /// <summary>Goes on with the segment that an earlier process has written last, from a position on.</summary>
    private void Resume(Segment segment, long position)
    {
        _capacity = segment.Capacity;
        _file = OpenToWrite(segment.Header.Name);
        // What was torn there must be gone before new records stand before it: they could be read as one.
        for (long at = position & -_block; at < _capacity; at += _stagingBytes)
        {
            Span<byte> piece = Staging[..(int)Math.Min(_stagingBytes, _capacity - at)];
            _file.Read(at, piece);
            Span<byte> behind = piece[(int)Math.Max(0, position - at)..];
            if (behind.IndexOfAnyExcept((byte)0) < 0)
                continue;
            behind.Clear();
            IoRetry.Write(_file, at, piece);
        }
        _file.Sync();
        _stagedAt = position & -_block;
        _staged = (int)(position - _stagedAt);
        _file.Read(_stagedAt, Staging[.._block]);
    }

    private IStorageFile OpenToWrite(string name) => WritesPastCache(_capacity)
        ? _storage.OpenUncached(name)
        : _storage.Open(name, writable: true);

    private void Cut(Segment last)
    {
        // Only gives room back; the zeros behind the end do no harm if it is lost.
        using IStorageFile file = _storage.Open(last.Header.Name, writable: true);
        if (file.Length > last.End)
            file.SetLength(last.End);
    }
}
