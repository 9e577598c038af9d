using System.Buffers;

namespace Chorus.Common.Messaging;

/// <summary>
/// What could not be written to a connection at once: messages as they travel, in pieces. Empty nearly always.
/// </summary>
internal sealed class SendBuffer
{
    private const int PieceBytesMax = 64 << 10;

    private readonly Queue<Piece> _pieces = new();
    private byte[] _gathered = [];
    private int _written;

    // Whether some of the first message has gone out.
    private bool _isBegun;

    /// <summary>Messages that wait, the one that is being written included.</summary>
    internal int Messages { get; private set; }

    /// <summary>Counts the bytes that wait.</summary>
    internal long CountBytes() => _pieces.Sum(piece => (long)piece.Length) - _written;

    /// <summary>Whether nothing waits.</summary>
    internal bool IsEmpty => _pieces.Count == 0;

    /// <summary>Adds a message, or the rest of one.</summary>
    /// <param name="first">Bytes.</param>
    /// <param name="second">What follows them; may be empty.</param>
    /// <param name="written">How many of all these bytes have gone out.</param>
    internal void Add(ReadOnlySpan<byte> first, ReadOnlySpan<byte> second, int written)
    {
        _isBegun |= written > 0 && IsEmpty;
        int skipped = Math.Min(written, first.Length);
        first = first[skipped..];
        second = second[(written - skipped)..];
        Messages++;
        Add(first, isLast: second.IsEmpty);
        Add(second, isLast: true);
    }

    /// <summary>The next bytes to write. There are some.</summary>
    internal ReadOnlySpan<byte> Next()
    {
        Piece first = _pieces.Peek();
        if (_pieces.Count == 1 || first.Length - _written >= PieceBytesMax / 2)
            return first.Bytes.AsSpan(_written, first.Length - _written);
        if (_gathered.Length == 0)
            _gathered = ArrayPool<byte>.Shared.Rent(PieceBytesMax);
        return _gathered.AsSpan(0, CopyTo(_gathered));
    }

    /// <summary>The bytes of the first messages, up to the one that reaches a size. None of them is begun.</summary>
    internal int MeasureMessages(int bytesWanted)
    {
        int bytes = 0;
        foreach (Piece piece in _pieces)
        {
            bytes += piece.Length;
            if (piece.IsLast && bytes >= bytesWanted)
                break;
        }

        return bytes;
    }

    /// <summary>Copies the next bytes, which stay.</summary>
    /// <returns>How many there were room for.</returns>
    internal int CopyTo(Span<byte> to)
    {
        int copied = 0;
        int from = _written;
        foreach (Piece piece in _pieces)
        {
            int length = Math.Min(piece.Length - from, to.Length - copied);
            piece.Bytes.AsSpan(from, length).CopyTo(to[copied..]);
            copied += length;
            from = 0;
            if (copied == to.Length)
                break;
        }

        return copied;
    }

    /// <summary>Notes how many of them have gone out.</summary>
    internal void Written(int count)
    {
        _written += count;
        while (_pieces.TryPeek(out Piece piece) && _written >= piece.Length)
        {
            _written -= piece.Length;
            _isBegun = !piece.IsLast;
            Remove();
        }

        _isBegun |= _written > 0;
        if (IsEmpty)
            ReturnGathered();
    }

    /// <summary>
    /// Nothing can be written any more, and what follows goes to another connection: half a message is none there.
    /// </summary>
    internal void DropBegun()
    {
        while (_isBegun && _pieces.TryPeek(out Piece piece))
        {
            _isBegun = !piece.IsLast;
            Remove();
        }

        (_written, _isBegun) = (0, false);
    }

    /// <summary>Lets go of everything.</summary>
    internal void Clear()
    {
        while (!IsEmpty)
            Remove();
        (_written, _isBegun) = (0, false);
        ReturnGathered();
    }

    private void Add(ReadOnlySpan<byte> bytes, bool isLast)
    {
        while (!bytes.IsEmpty)
        {
            int length = Math.Min(bytes.Length, PieceBytesMax);
            byte[] piece = ArrayPool<byte>.Shared.Rent(length);
            bytes[..length].CopyTo(piece);
            bytes = bytes[length..];
            _pieces.Enqueue(new Piece(piece, length, isLast && bytes.IsEmpty));
        }
    }

    private void Remove()
    {
        Piece piece = _pieces.Dequeue();
        Messages -= piece.IsLast ? 1 : 0;
        ArrayPool<byte>.Shared.Return(piece.Bytes);
    }

    private void ReturnGathered()
    {
        if (_gathered.Length > 0)
            ArrayPool<byte>.Shared.Return(_gathered);
        _gathered = [];
    }

    private readonly record struct Piece(byte[] Bytes, int Length, bool IsLast);
}
