using Chorus.Common.Protocol;
using Google.Protobuf;
using Google.Protobuf.Collections;

namespace Chorus.Common.Client;

/// <summary>Turns keys and patterns into hints, which cover every matching key and perhaps others.</summary>
internal static class KeyHints
{
    private const int KeyBytesMax = 128;

    // A replica refuses a fetch above 4 KiB.
    private const int EncodedBytesMax = 3 << 10;

    /// <summary>Null if the patterns rule out no key by its beginning.</summary>
    public static FetchHints? Of(IReadOnlyList<KeyPattern> patterns)
    {
        if (patterns.Count == 0 || patterns.Any(pattern => pattern.Prefix.Length == 0))
            return null;
        for (int keyBytes = KeyBytesMax; ; keyBytes = keyBytes * 7 / 8)
        {
            FetchHints hints = Cut(patterns, keyBytes);
            if (hints.CalculateSize() <= EncodedBytesMax)
                return hints;
        }
    }

    private static FetchHints Cut(IReadOnlyList<KeyPattern> patterns, int keyBytes)
    {
        var hints = new FetchHints();
        foreach (KeyPattern pattern in patterns)
        {
            var bytes = ByteString.CopyFrom(pattern.Prefix, 0, Math.Min(pattern.Prefix.Length, keyBytes));
            bool isWholeKey = pattern.IsExact && bytes.Length == pattern.Prefix.Length;
            RepeatedField<ByteString> list = isWholeKey ? hints.Keys : hints.Prefixes;
            if (!list.Contains(bytes))
                list.Add(bytes);
        }
        return hints;
    }
}
