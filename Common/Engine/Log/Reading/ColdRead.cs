using System.Runtime.ExceptionServices;
using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>
/// Fills one block with records of one segment, on any thread. It copies what it needs to know of the segment, because
/// the owner of the log goes on changing that.
/// </summary>
internal sealed class ColdRead : IDiskJob
{
    private readonly IStorage _storage;
    private readonly SegmentHeader _header;
    private readonly uint _salt;
    private readonly (ulong Index, long Position) _start;
    private readonly long _endPosition;
    private readonly ulong _until;
    private ExceptionDispatchInfo? _error;
    private volatile bool _isFinished;

    /// <summary>Prepares the read.</summary>
    /// <param name="storage">The directory of the log.</param>
    /// <param name="segment">Holds the first record, and is verified.</param>
    /// <param name="block">Empty, and knows its first index. Not to be touched before the read has ended.</param>
    /// <param name="end">Index behind the last one on disk that may be read.</param>
    public ColdRead(IStorage storage, Segment segment, ColdBlock block, ulong end)
    {
        (_storage, _header, _salt, Block) = (storage, segment.Header, segment.Salt, block);
        (_start, _endPosition) = (segment.Locate(block.First), segment.End);
        _until = Math.Min(end, segment.Until);
        Check.That(block.First < _until, "a record that memory no longer holds stands in a segment");
    }

    /// <summary>Where the records go.</summary>
    public ColdBlock Block { get; }

    /// <summary>Whether it has ended; the block is visible with it.</summary>
    public bool IsFinished => _isFinished;

    /// <summary>Throws what the read has met, if anything.</summary>
    public void ThrowIfFailed() => _error?.Throw();

    /// <inheritdoc/>
    public void Write()
    {
        using IStorageFile file = _storage.OpenCold(_header.Name);
        FileCursor cursor = Block.Cursor;
        cursor.Begin(file, _start.Position, _endPosition);
        for (ulong index = _start.Index; index < _until; index++)
        {
            ReadOnlySpan<byte> record = NextRecord(cursor, new LogIndex(index));
            if (index >= Block.First && !Block.TryAdd(record))
                return;
            cursor.Advance(record.Length);
        }
    }

    /// <inheritdoc/>
    public void Sync() => _isFinished = true;

    /// <inheritdoc/>
    public void Fail(Exception error)
    {
        _error = ExceptionDispatchInfo.Capture(error);
        _isFinished = true;
    }

    private ReadOnlySpan<byte> NextRecord(FileCursor cursor, LogIndex expected)
    {
        ReadOnlySpan<byte> bytes = cursor.Peek(RecordHeader.SizeBytes);
        if (BatchMark.TryDecode(bytes, _salt, _header.Sequence, cursor.Position, out _))
        {
            cursor.Advance(BatchMark.SizeBytes);
            bytes = cursor.Peek(RecordHeader.SizeBytes);
        }
        if (bytes.Length >= RecordHeader.SizeBytes)
            bytes = cursor.Peek(Plausible(RecordCodec.Length(bytes), _endPosition - cursor.Position));
        string? error = RecordCheck.Shape(bytes, expected);
        if (error is null)
        {
            bytes = bytes[..(int)RecordCodec.Length(bytes)];
            error = RecordCheck.Content(bytes);
        }
        return error is null ? bytes : throw LogDamage.Record(_storage, _header.Name, cursor.Position, expected, error);
    }

    private static int Plausible(uint length, long available) =>
        length > available ? RecordHeader.SizeBytes : Math.Max(RecordHeader.SizeBytes, (int)length);
}
