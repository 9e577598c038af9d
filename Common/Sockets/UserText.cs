using System.Text;

namespace Chorus.Common.Messaging;

/// <summary>Reads the text that users bring: UTF-8, unless a byte order mark names another encoding.</summary>
internal static class UserText
{
    /// <summary>The cause of an error about a text for which <see cref="IndexOfInvalid"/> finds something.</summary>
    public const string NotUtf8 = "not UTF-8, and has no byte order mark that names its encoding";

    // ASCII's SUB stands for invalid bytes. Unlike U+FFFD, it is not valid in JSON or TOML.
    private const char Substitute = '\u001A';

    private const int BytesMaxDefault = 16 << 20;

    private static readonly Encoding Utf8 = Encoding.GetEncoding(
        "utf-8", EncoderFallback.ExceptionFallback, new DecoderReplacementFallback($"{Substitute}"));

    /// <summary>A reader that does not dispose of <paramref name="input"/>.</summary>
    public static StreamReader Open(Stream input) => new(input, Utf8, leaveOpen: true);

    /// <summary>Decodes data, in which every character counts. Only the byte order mark is removed.</summary>
    public static string Decode(byte[] bytes)
    {
        using StreamReader reader = Open(new MemoryStream(bytes));
        return reader.ReadToEnd();
    }

    /// <summary>Finds invalid bytes in a decoded text, or a NUL, of which unmarked UTF-16 is full; -1: none.</summary>
    public static int IndexOfInvalid(ReadOnlySpan<char> text) => text.IndexOfAny('\0', Substitute);

    /// <summary>UTF-8 without its byte order mark, if it has one.</summary>
    public static ReadOnlySpan<byte> WithoutMark(ReadOnlySpan<byte> utf8) =>
        utf8.StartsWith(Utf8.Preamble) ? utf8[Utf8.Preamble.Length..] : utf8;

    /// <summary>
    /// Removes from a word what <c>$(cat FILE)</c> leaves around it: a byte order mark, and the CR of a line end.
    /// </summary>
    public static string Trim(string word) => word.Trim('\uFEFF', '\r', '\n', ' ');

    /// <summary>Reads settings with <see cref="ReadUnchecked"/>. A comment may be in any code page.</summary>
    /// <exception cref="IOException">The file cannot be read, is too long, or has UTF-16 without a mark.</exception>
    public static string Read(string path, int bytesMax = BytesMaxDefault)
    {
        string text = ReadUnchecked(path, bytesMax);
        // Windows PowerShell appends UTF-16 to any file, and a line that is added so must not be missed.
        return text.Contains('\0')
            ? throw new IOException($"all or part of {Path.GetFileName(path)} is {NotUtf8}; save it as UTF-8")
            : text;
    }

    /// <summary>Reads a file. Its lines end in LF, and the marks of concatenated files are removed.</summary>
    /// <exception cref="IOException">It cannot be read, or is too long.</exception>
    public static string ReadUnchecked(string path, int bytesMax = BytesMaxDefault)
    {
        // It may be a pipe or a device, which has no length.
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        using var text = new MemoryStream();
        Span<byte> piece = stackalloc byte[4 << 10];
        while (text.Length <= bytesMax && file.Read(piece) is > 0 and var count)
            text.Write(piece[..count]);
        return text.Length <= bytesMax
            ? Decode(text.ToArray()).Replace("\uFEFF", "").Replace("\r\n", "\n").Replace('\r', '\n')
            : throw new IOException($"the file has more than {bytesMax} bytes");
    }
}
