using System.Globalization;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>What a queue with order by key stores in place of the key of a message.</summary>
internal static class MessageKeys
{
    /// <summary>The hash of a message without a key, which has no order.</summary>
    public const ulong None = 0;

    private const int LabelBytesMax = 64;

    /// <summary>The hash of a valid message's key. Keys that collide share their order.</summary>
    /// <remarks>Snapshots store it, so another function would let a key's new jobs overtake its waiting ones.</remarks>
    public static ulong HashOf(ReadOnlySpan<byte> message) =>
        MessageBatch.TryGetKey(message, out ReadOnlySpan<byte> key, out _)
            ? (KvDigest.OfEntry(key, default) % ScaledLimits.Current.KeyHashes) + 1
            : None;

    /// <summary>The beginning of a valid message's key, as text that is safe in a terminal.</summary>
    public static string LabelOf(ReadOnlySpan<byte> message)
    {
        MessageBatch.TryGetKey(message, out ReadOnlySpan<byte> key, out _);
        var label = new StringBuilder();
        string text = ByteText.Show(ByteText.Decode(key[..Math.Min(key.Length, LabelBytesMax)]));
        foreach (Rune letter in text.EnumerateRunes())
        {
            bool isInvisible = Rune.GetUnicodeCategory(letter) is UnicodeCategory.Control or UnicodeCategory.Format
                or UnicodeCategory.LineSeparator or UnicodeCategory.ParagraphSeparator;
            label.Append(isInvisible ? $"\\u{letter.Value:x4}" : letter.ToString());
        }
        return key.Length > LabelBytesMax ? $"{label}..." : label.ToString();
    }
}
