using System.Text;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>
/// Lines of standard input as <see cref="ByteText"/>. Nothing is read before the first line is asked for.
/// </summary>
internal sealed class ByteLineReader(Stream input) : TextReader
{
    private const char Replacement = '\uFFFD';

    private StreamReader? _reader;

    /// <inheritdoc/>
    public override string? ReadLine()
    {
        _reader ??= Open();
        if (_reader.ReadLine() is not { } line)
            return null;
        return _reader.CurrentEncoding.CodePage == Encoding.Latin1.CodePage
            ? ByteText.Decode(Encoding.Latin1.GetBytes(line))
            : line.Replace(Replacement, ByteText.Lost);
    }

    // UTF-8 is read a letter a byte, so that invalid bytes are kept.
    private StreamReader Open() => new(
        UserText.Open(input, out Encoding encoding),
        encoding is UTF8Encoding ? Encoding.Latin1 : Encoding.GetEncoding(encoding.CodePage),
        detectEncodingFromByteOrderMarks: false);
}
