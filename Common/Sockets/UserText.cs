using System.Text;

namespace Chorus.Common.Messaging;

/// <summary>
/// Decodes the text that users bring: UTF-8, UTF-16 as Windows PowerShell writes it, or UTF-32 with a byte order mark.
/// </summary>
internal static class UserText
{
    private const int HeadBytes = 4;

    private static readonly Encoding Utf8 = new UTF8Encoding(true, throwOnInvalidBytes: true);
    private static readonly Encoding Utf16 = new UnicodeEncoding(bigEndian: false, true, throwOnInvalidBytes: true);
    private static readonly Encoding Utf16BigEndian = new UnicodeEncoding(true, true, throwOnInvalidBytes: true);

    // The longest marks first: that of UTF-32 begins as that of UTF-16.
    private static readonly Encoding[] Encodings =
    [
        new UTF32Encoding(bigEndian: false, true, throwOnInvalidCharacters: true),
        new UTF32Encoding(bigEndian: true, true, throwOnInvalidCharacters: true),
        Utf16, Utf16BigEndian, Utf8,
    ];

    /// <summary>The encoding of a text, which throws on invalid bytes.</summary>
    /// <param name="text">The text, or at least its first four bytes.</param>
    /// <param name="markBytes">The length of its byte order mark; 0 without one.</param>
    public static Encoding EncodingOf(ReadOnlySpan<byte> text, out int markBytes)
    {
        foreach (Encoding marked in Encodings)
        {
            markBytes = marked.Preamble.Length;
            if (text.StartsWith(marked.Preamble))
                return marked;
        }
        markBytes = 0;
        return text switch
        {
            [> 0, 0, > 0, 0, ..] => Utf16,
            [0, > 0, 0, > 0, ..] => Utf16BigEndian,
            _ => Utf8,
        };
    }

    /// <summary>Decodes data, in which every character counts. Only the byte order mark is removed.</summary>
    /// <exception cref="DecoderFallbackException">A byte is invalid. Its index counts from the mark's end.</exception>
    public static string DecodeExactly(ReadOnlySpan<byte> text) =>
        EncodingOf(text, out int markBytes).GetString(text[markBytes..]);

    /// <summary>The same as UTF-8. Text that already is UTF-8 is not checked.</summary>
    /// <exception cref="DecoderFallbackException">A byte is invalid.</exception>
    public static ReadOnlySpan<byte> ToUtf8(ReadOnlySpan<byte> text) =>
        EncodingOf(text, out int markBytes) is UTF8Encoding ? text[markBytes..] : Utf8.GetBytes(DecodeExactly(text));

    /// <summary>
    /// Removes from a word what <c>$(cat FILE)</c> leaves around it: a byte order mark, and the CR of a line end.
    /// </summary>
    public static string Trim(string word) => word.Trim('\uFEFF', '\r', '\n', ' ');

    /// <summary>
    /// Decodes settings. Lines end in LF, the marks of concatenated files are removed, and invalid bytes are replaced,
    /// so that a comment may be in any code page.
    /// </summary>
    public static string Decode(ReadOnlySpan<byte> text) => Encoding.GetEncoding(EncodingOf(text, out _).CodePage)
        .GetString(text).Replace("\uFEFF", "").Replace("\r\n", "\n").Replace('\r', '\n');

    /// <summary>Reads a file with <see cref="Decode"/>.</summary>
    /// <exception cref="IOException">It cannot be read, or is too long.</exception>
    public static string Read(string path, int bytesMax = 16 << 20)
    {
        // It may be a pipe or a device, which has no length.
        using FileStream file = File.OpenRead(path);
        using var text = new MemoryStream();
        Span<byte> piece = stackalloc byte[4 << 10];
        while (text.Length <= bytesMax && file.Read(piece) is > 0 and var count)
            text.Write(piece[..count]);
        return text.Length <= bytesMax
            ? Decode(text.ToArray())
            : throw new IOException($"the file has more than {bytesMax} bytes");
    }

    /// <summary>Finds the encoding of a stream, and waits for no more than its first line to do so.</summary>
    /// <returns>The stream behind its byte order mark. It does not dispose <paramref name="input"/>.</returns>
    public static Stream Open(Stream input, out Encoding encoding)
    {
        byte[] head = new byte[HeadBytes];
        int length = 0;
        while (length < HeadBytes && !head.AsSpan().ContainsAny("\r\n"u8)
            && input.Read(head.AsSpan(length)) is > 0 and var count)
            length += count;
        encoding = EncodingOf(head.AsSpan(..length), out int markBytes);
        return new Rejoined(head.AsMemory(markBytes..length), length > 0 ? input : Stream.Null);
    }

    private sealed class Rejoined(ReadOnlyMemory<byte> head, Stream tail) : Stream
    {
        public override bool CanRead => true;

        public override bool CanSeek => false;

        public override bool CanWrite => false;

        public override long Length => throw new NotSupportedException();

        public override long Position { get => Length; set => throw new NotSupportedException(); }

        public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

        public override int Read(Span<byte> buffer)
        {
            if (head.IsEmpty)
                return tail.Read(buffer);
            int count = Math.Min(head.Length, buffer.Length);
            head.Span[..count].CopyTo(buffer);
            head = head[count..];
            return count;
        }

        public override void Flush()
        {
        }

        public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

        public override void SetLength(long value) => throw new NotSupportedException();

        public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();
    }
}
