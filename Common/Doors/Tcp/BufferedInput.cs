namespace Chorus.Doors;

/// <summary>Looks at the lines and blocks that a connection has received, without taking them from it.</summary>
/// <param name="bytes">What has been received and not read; the results are parts of it.</param>
internal struct BufferedInput(ReadOnlyMemory<byte> bytes)
{
    /// <summary>How far it has looked.</summary>
    public int ReadBytes { get; private set; }

    /// <summary>A line without the carriage return that may end it.</summary>
    public static ReadOnlyMemory<byte> Trim(ReadOnlyMemory<byte> line) =>
        line.Span.EndsWith((byte)'\r') ? line[..^1] : line;

    /// <summary>The next line without its end; false if it has not arrived whole.</summary>
    public bool TryReadLine(out ReadOnlyMemory<byte> line)
    {
        int length = bytes.Span[ReadBytes..].IndexOf((byte)'\n');
        line = length < 0 ? default : Trim(bytes.Slice(ReadBytes, length));
        ReadBytes += length + 1;
        return length >= 0;
    }

    /// <summary>The next block; false unless it has arrived whole, with the end of a line behind it.</summary>
    public bool TryReadBlock(int length, out ReadOnlyMemory<byte> block)
    {
        ReadOnlyMemory<byte> rest = bytes[ReadBytes..];
        block = default;
        if (rest.Length < length || !rest.Span[length..].StartsWith("\r\n"u8))
            return false;
        block = rest[..length];
        ReadBytes += length + 2;
        return true;
    }
}
