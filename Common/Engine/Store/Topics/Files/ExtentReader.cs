using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Reads the files of extents, and verifies every batch. A file that is missing or unreadable counts as damaged.
/// Thread-safe; blocks.
/// </summary>
internal sealed class ExtentReader(IStorage storage)
{
    private const int PositionsMax = 16_384;

    // Where the last pages ended, by offset. A reader continues there, and the workers of a queue a little later.
    private readonly Dictionary<ExtentKey, List<(ulong Offset, int Position)>> _positions = [];
    private int _positionCount;

    /// <summary>Answers a peer. The bytes are not verified here: the receiver must do that anyway.</summary>
    public static ExtentPiece ReadPiece(IStorage storage, ExtentRead request) =>
        new() { Data = ReadPiece(storage, ExtentKey.Of(request.Extent), request.Position, request.BytesMax) };

    /// <summary>Reads up to <see cref="TopicLimits.PieceBytesMax"/> of a file, without verifying it.</summary>
    public static ByteString ReadPiece(IStorage storage, ExtentKey key, long position, long bytesMax)
    {
        int wanted = (int)Math.Min(bytesMax, TopicLimits.PieceBytesMax);
        byte[] buffer = ArrayPool<byte>.Shared.Rent(wanted);
        int length = Read(storage, key, position, buffer.AsSpan(0, wanted));
        var piece = ByteString.CopyFrom(buffer, 0, length);
        ArrayPool<byte>.Shared.Return(buffer);
        return piece;
    }

    /// <summary>How much of an extent is stored without a gap; 0 if it is missing.</summary>
    public static long LengthOf(IStorage storage, ExtentKey key)
    {
        using var bytes = new ExtentBytes(storage, key);
        return bytes.MeasureLength();
    }

    /// <summary>How much of an extent its file holds, up to a length.</summary>
    /// <remarks>Reads the disk: the page cache can hide damage, and keeps pages whose write-back has failed.</remarks>
    public static ExtentPrefix Verify(IStorage storage, ExtentKey key, int bytes)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(bytes);
        int length = Read(storage, key, 0, buffer.AsSpan(0, bytes), isCold: true);
        ExtentPrefix prefix = ExtentPrefix.Empty(key).Extend(buffer.AsSpan(0, length));
        ArrayPool<byte>.Shared.Return(buffer);
        return prefix;
    }

    /// <summary>Adds the batches of an extent to a page, until that is full.</summary>
    /// <param name="key">The extent.</param>
    /// <param name="bytes">How much of the file holds batches.</param>
    /// <param name="page">Says at which offset to begin.</param>
    /// <returns>False if it has met damage. Damage before the first batch of the page does not end the page.</returns>
    public bool TryFill(ExtentKey key, int bytes, PageBuilder page)
    {
        (ulong offset, int position) = LastPositionUpTo(key, page.Next);
        page.Reserve(bytes - position);
        bool isSound = true;
        using var window = new ExtentWindow(storage, key, bytes);
        while (position < bytes && !page.IsFull)
        {
            if (TryAddNext(window, key, page, ref position, ref offset))
                continue;
            isSound = false;
            if (offset >= page.Next || !TryPassDamage(key, bytes, page.Next, ref position, ref offset))
                return false;
        }
        NotePosition(key, offset, position);
        return isSound;
    }

    // Returns false if the batch is damaged. One that does not fit is not read, so the next page finds its damage.
    private static bool TryAddNext(
        ExtentWindow window, ExtentKey key, PageBuilder page, ref int position, ref ulong offset)
    {
        Span<byte> header = stackalloc byte[BatchFrame.HeaderBytes];
        if (!window.TryRead(position, header))
            return false;
        var batch = new BatchFrame(header);
        if (!page.TryFindRoom(batch, out Span<byte> messages))
            return true;
        if (!window.TryRead(position + header.Length, messages) || !batch.IsValid(key, offset, messages))
            return false;
        if (page.TryAdd(batch, messages))
        {
            position += batch.Length;
            offset = batch.End;
        }
        return true;
    }

    private (ulong Offset, int Position) LastPositionUpTo(ExtentKey key, ulong offset)
    {
        lock (_positions)
        {
            if (!_positions.TryGetValue(key, out List<(ulong Offset, int Position)>? known))
                return (key.First, 0);
            int count = known.CountWhile(offset, (one, limit) => one.Offset <= limit);
            return count > 0 ? known[count - 1] : (key.First, 0);
        }
    }

    private void NotePosition(ExtentKey key, ulong offset, int position)
    {
        lock (_positions)
        {
            if (_positionCount >= PositionsMax)
            {
                _positions.Clear();
                _positionCount = 0;
            }
            if (!_positions.TryGetValue(key, out List<(ulong Offset, int Position)>? known))
                _positions[key] = known = [];
            int before = known.CountWhile(offset, (one, limit) => one.Offset < limit);
            if (before < known.Count && known[before].Offset == offset)
                return;
            known.Insert(before, (offset, position));
            _positionCount++;
        }
    }

    // Finds the next valid batch, unless that begins after the wanted offset: no message is ever skipped.
    private bool TryPassDamage(ExtentKey key, int bytes, ulong wanted, ref int position, ref ulong offset)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(bytes - position);
        ReadOnlySpan<byte> rest = buffer.AsSpan(0, Read(storage, key, position, buffer.AsSpan(0, bytes - position)));
        int found = BatchFrame.Find(rest, key, offset);
        if (found >= 0)
            (position, offset) = (position + found, new BatchFrame(rest[found..]).First);
        ArrayPool<byte>.Shared.Return(buffer);
        return found >= 0 && offset <= wanted;
    }

    /// <summary>Reads a part of a file, without verifying it.</summary>
    /// <returns>The length that was read; 0 if the file is missing or unreadable.</returns>
    public static int Read(IStorage storage, ExtentKey key, long position, Span<byte> into, bool isCold = false)
    {
        using var bytes = new ExtentBytes(storage, key, isCold);
        return bytes.Read(position, into);
    }
}
