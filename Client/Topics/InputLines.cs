namespace Chorus.Client.Topics;

/// <summary>Splits a stream into lines of bytes, without their LF or CRLF.</summary>
/// <param name="input">The stream.</param>
/// <param name="lineBytesMax">A longer line may be returned in parts, of which the first is longer than this.</param>
internal sealed class InputLines(Stream input, int lineBytesMax)
{
    private const int ReadBytes = 64 << 10;

    private readonly byte[] _buffer = new byte[lineBytesMax + 1 + ReadBytes];
    private int _length;
    private bool _hasEnded;

    /// <summary>Waits for a line, and returns all that are complete; none at the end.</summary>
    public List<byte[]> Read()
    {
        List<byte[]> lines = [];
        while (lines.Count == 0 && !_hasEnded)
        {
            int count = input.Read(_buffer, _length, ReadBytes);
            (int start, int searched) = (0, _length);
            (_length, _hasEnded) = (_length + count, count == 0);
            while (_buffer.AsSpan(searched.._length).IndexOf((byte)'\n') is >= 0 and var at)
            {
                ReadOnlySpan<byte> line = _buffer.AsSpan(start..(searched + at));
                lines.Add((line is [.., (byte)'\r'] ? line[..^1] : line).ToArray());
                start = searched += at + 1;
            }
            if (_length - start > (_hasEnded ? 0 : lineBytesMax + 1))
            {
                lines.Add(_buffer[start.._length]);
                start = _length;
            }
            if (start > 0)
                _buffer.AsSpan(start.._length).CopyTo(_buffer);
            _length -= start;
        }
        return lines;
    }
}
