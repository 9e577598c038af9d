using System.Buffers;
using System.Text.Unicode;

namespace Chorus.Common.Hosting;

/// <summary>Recognizes UTF-8 without control characters.</summary>
/// <param name="allowed">The control characters that count as text.</param>
internal sealed class PlainText(string allowed)
{
    // The other control characters, and the first byte of those above 127.
    private readonly SearchValues<byte> _suspects = SearchValues.Create(
        [.. Enumerable.Range(0, ' ').Where(code => !allowed.Contains((char)code)).Select(code => (byte)code),
            (byte)0x7F, (byte)0xC2]);

    public bool Matches(ReadOnlySpan<byte> bytes)
    {
        for (ReadOnlySpan<byte> rest = bytes; rest.IndexOfAny(_suspects) is >= 0 and var at; rest = rest[(at + 1)..])
        {
            if (rest[at..] is not [0xC2, >= 0xA0, ..])
                return false;
        }
        return Utf8.IsValid(bytes);
    }
}
