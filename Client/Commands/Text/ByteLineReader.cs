using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>
/// Lines of standard input as <see cref="ByteText"/>. A byte order mark names their encoding.
/// </summary>
internal sealed class ByteLineReader(Stream input) : TextReader
{
    private const char Replacement = '\uFFFD';

    // Without a mark, each byte is read as one character, so that those which are not UTF-8 are kept.
    private readonly StreamReader _reader = new(input, Encoding.Latin1, leaveOpen: true);

    /// <inheritdoc/>
    public override string? ReadLine()
    {
        if (_reader.ReadLine() is not { } line)
            return null;
        return _reader.CurrentEncoding.CodePage == Encoding.Latin1.CodePage
            ? ByteText.Decode(Encoding.Latin1.GetBytes(line))
            : line.Replace(Replacement, ByteText.Lost);
    }

    /// <inheritdoc/>
    protected override void Dispose(bool disposing)
    {
        if (disposing)
            _reader.Dispose();
        base.Dispose(disposing);
    }
}
