using System.Buffers;

namespace Chorus.Common.KeyValue;

/// <summary>Reads and verifies the batches that follow a prefix of an extent.</summary>
internal sealed class BatchWalk(SearchedFile file, ExtentPrefix start) : IDisposable
{
    private const int BufferBytes = 256 << 10;

    private byte[] _buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
    private Memory<byte> _unread;

    /// <summary>The extent up to the end of the last batch that was returned.</summary>
    public ExtentPrefix Prefix { get; private set; } = start;

    /// <summary>Gets the next batch with its header, valid until the next call; false at damage or the end.</summary>
    public bool TryRead(out ReadOnlyMemory<byte> frame)
    {
        frame = default;
        if (!TryBuffer(BatchFrame.HeaderBytes))
            return false;
        int length = new BatchFrame(_unread.Span).Length;
        if (!TryBuffer(length))
            return false;
        ExtentPrefix extended = Prefix.Extend(_unread.Span[..length]);
        if (extended.Bytes == Prefix.Bytes)
            return false;
        Prefix = extended;
        frame = _unread[..length];
        _unread = _unread[length..];
        return true;
    }

    public void Dispose() => ArrayPool<byte>.Shared.Return(_buffer);

    private bool TryBuffer(int bytes)
    {
        int keptBytes = _unread.Length;
        if (bytes <= keptBytes)
            return true;
        int leftBytes = file.Content.Bytes - Prefix.Bytes;
        if (bytes > leftBytes)
            return false;
        byte[] buffer = bytes > _buffer.Length ? ArrayPool<byte>.Shared.Rent(bytes) : _buffer;
        _unread.CopyTo(buffer);
        if (buffer != _buffer)
            ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = buffer;
        _unread = buffer.AsMemory(0, Math.Min(buffer.Length, leftBytes));
        return file.TryRead(Prefix.Bytes + keptBytes, _unread.Span[keptBytes..]);
    }
}
