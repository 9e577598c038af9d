using System.Globalization;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>What a queue with order by key stores in place of the key of a message.</summary>
internal static class MessageKeys
{
    /// <summary>The hash of a message without a key, which has no order.</summary>
    public const ulong None = 0;

    /// <summary>For dictionaries of hashes. Producers choose the keys, and must not be able to fill a bucket.</summary>
    public static IEqualityComparer<ulong> Comparer { get; } = new SeededComparer();

    /// <summary>The hash of a valid message's key.</summary>
    public static ulong HashOf(ReadOnlySpan<byte> message) =>
        MessageBatch.TryGetKey(message, out ReadOnlySpan<byte> key, out _) ? HashOfKey(key) : None;

    /// <summary>The hash of a key. Keys that collide share their order, their turn and their pause.</summary>
    /// <remarks>Snapshots store it, so another function would let a key's new jobs overtake its waiting ones.</remarks>
    public static ulong HashOfKey(ReadOnlySpan<byte> key) =>
        (KvDigest.OfEntry(key, default) % ScaledLimits.Current.KeyHashes) + 1;

    /// <summary>The beginning of a valid message's key, as text that is safe in a terminal.</summary>
    public static string LabelOf(ReadOnlySpan<byte> message)
    {
        MessageBatch.TryGetKey(message, out ReadOnlySpan<byte> key, out _);
        return LabelOfKey(key);
    }

    /// <summary>The part of a key that decides its label.</summary>
    public static ReadOnlySpan<byte> BeginningOf(ReadOnlySpan<byte> key) =>
        key[..Math.Min(key.Length, JobRules.LabelBytesMax + 1)];

    /// <summary>The label of a key. It depends on the runtime's tables of Unicode, so <c>Apply</c> must not call this.
    /// </summary>
    public static string LabelOfKey(ReadOnlySpan<byte> key)
    {
        var label = new StringBuilder();
        string text = ByteText.Show(ByteText.Decode(key[..Math.Min(key.Length, JobRules.LabelBytesMax)]));
        foreach (Rune letter in text.EnumerateRunes())
        {
            bool isInvisible = Rune.GetUnicodeCategory(letter) is UnicodeCategory.Control or UnicodeCategory.Format
                or UnicodeCategory.LineSeparator or UnicodeCategory.ParagraphSeparator;
            label.Append(isInvisible ? $"\\u{letter.Value:x4}" : letter.ToString());
        }
        return key.Length > JobRules.LabelBytesMax ? $"{label}..." : label.ToString();
    }

    private sealed class SeededComparer : IEqualityComparer<ulong>
    {
        public bool Equals(ulong x, ulong y) => x == y;

        public int GetHashCode(ulong obj) => HashCode.Combine((uint)obj, (uint)(obj >> 32));
    }
}
