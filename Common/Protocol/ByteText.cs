using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Text;
using System.Text.Unicode;

namespace Chorus.Common.Protocol;

/// <summary>
/// Bytes as a string that loses none of them: UTF-8, and for each byte that is no part of it a letter of its own, half
/// of a surrogate pair from U+DC80 to U+DCFF, which no text has. So keys and values pass through everything that knows
/// strings only.
/// </summary>
internal static class ByteText
{
    /// <summary>Stands for bytes that the system has not handed over as they were.</summary>
    public const char Lost = '\uDC00';

    private const char FirstByte = '\uDC80';
    private const int EscapeOffset = 0xDC00;

    /// <summary>The string of bytes.</summary>
    public static string Decode(ReadOnlySpan<byte> bytes)
    {
        if (Utf8.IsValid(bytes))
            return Encoding.UTF8.GetString(bytes);
        var text = new StringBuilder(bytes.Length);
        Span<char> letters = stackalloc char[2];
        while (!bytes.IsEmpty)
        {
            if (Rune.DecodeFromUtf8(bytes, out Rune rune, out int consumed) == OperationStatus.Done)
                text.Append(letters[..rune.EncodeToUtf16(letters)]);
            else
            {
                foreach (byte one in bytes[..consumed])
                    text.Append((char)(EscapeOffset + one));
            }
            bytes = bytes[consumed..];
        }
        return text.ToString();
    }

    /// <summary>The bytes of a string.</summary>
    /// <returns>False when it stands for none: a half of a surrogate pair is in it, or <see cref="Lost"/>.</returns>
    public static bool TryEncode(string text, [NotNullWhen(true)] out byte[]? bytes)
    {
        if (IsText(text))
        {
            bytes = Encoding.UTF8.GetBytes(text);
            return true;
        }
        var output = new ArrayBufferWriter<byte>(text.Length);
        ReadOnlySpan<char> rest = text;
        while (!rest.IsEmpty)
        {
            if (Rune.DecodeFromUtf16(rest, out Rune rune, out int consumed) == OperationStatus.Done)
                output.Advance(rune.EncodeToUtf8(output.GetSpan(4)));
            else if (IsByte(rest[0]))
                output.Write([(byte)(rest[0] - EscapeOffset)]);
            else
            {
                bytes = null;
                return false;
            }
            rest = rest[consumed..];
        }
        bytes = output.WrittenSpan.ToArray();
        return true;
    }

    /// <summary>Whether a string is text, and nothing in it stands for a byte.</summary>
    public static bool IsText(string text)
    {
        ReadOnlySpan<char> rest = text;
        while (rest.IndexOfAnyInRange('\uD800', '\uDFFF') is >= 0 and var at)
        {
            if (at + 1 == rest.Length || !char.IsSurrogatePair(rest[at], rest[at + 1]))
                return false;
            rest = rest[(at + 2)..];
        }
        return true;
    }

    /// <summary>For people: each byte that is no text as <c>\xfc</c>.</summary>
    public static string Show(string text)
    {
        if (IsText(text))
            return text;
        var shown = new StringBuilder();
        for (int i = 0; i < text.Length; i++)
        {
            if (i + 1 < text.Length && char.IsSurrogatePair(text[i], text[i + 1]))
                shown.Append(text[i++]).Append(text[i]);
            else if (IsByte(text[i]))
                shown.Append("\\x").Append(((byte)(text[i] - EscapeOffset)).ToString("x2", null));
            else
                shown.Append(char.IsSurrogate(text[i]) ? '\uFFFD' : text[i]);
        }
        return shown.ToString();
    }

    private static bool IsByte(char letter) => letter is >= FirstByte and <= '\uDCFF';
}
