using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>One key, or all keys with a prefix.</summary>
internal readonly record struct HintedRange(byte[] Start, bool IsPrefix)
{
    public bool Contains(ReadOnlySpan<byte> key) => IsPrefix ? key.StartsWith(Start) : key.SequenceEqual(Start);

    /// <summary>Whether all its keys sort before a key.</summary>
    public bool EndsBefore(ReadOnlySpan<byte> key) => key.SequenceCompareTo(Start) > 0 && !Contains(key);
}

/// <summary>The <see cref="FetchHints"/> of a fetch that names keys, prepared for matching. Immutable.</summary>
internal sealed class HintedKeys
{
    /// <summary>The longest hint. The index cuts longer keys to this length.</summary>
    public const int KeyBytesMax = 128;

    // More than fit into the largest fetch that a replica takes.
    private const int CountMax = 2_048;

    private readonly List<HintedRange> _ranges = [];

    /// <summary>Prepares the hints of a fetch for which <see cref="AreIn"/> or <see cref="IsProbe"/> holds.</summary>
    public HintedKeys(TopicFetch fetch)
    {
        EndOffset = IsProbe(fetch) ? fetch.Offset + 1 : EndOffsetOf(fetch);
        NotBeforeMicros = fetch.NotBeforeMicros;
        OnlyIndexed = fetch.Hints.OnlyIndexed;
        List<HintedRange> all =
        [
            .. fetch.Hints.Prefixes.Select(prefix => new HintedRange(prefix.ToByteArray(), IsPrefix: true)),
            .. fetch.Hints.Keys.Select(key => new HintedRange(key.ToByteArray(), IsPrefix: false)),
        ];
        all.Sort(Compare);
        foreach (HintedRange range in all)
        {
            if (_ranges.Count == 0 || !_ranges[^1].Contains(range.Start))
                _ranges.Add(range);
        }
    }

    /// <summary>In ascending order; no two overlap.</summary>
    public IReadOnlyList<HintedRange> Ranges => _ranges;

    /// <summary>Whether every message matches, as in a probe.</summary>
    public bool MatchesAll => _ranges.Count == 0;

    /// <summary>No message at this offset or after it is needed.</summary>
    public ulong EndOffset { get; }

    public long NotBeforeMicros { get; }

    /// <summary>Whether the reader prefers an ordinary page to a scan.</summary>
    public bool OnlyIndexed { get; }

    /// <summary>Whether a fetch names keys within the rules. Any other fetch gets an ordinary page.</summary>
    public static bool AreIn(TopicFetch fetch) =>
        fetch is { Hints: { } hints, WaitMs: 0, MorePartitions.Count: 0, SearchTimeMs: 0 }
        && fetch.Offset < EndOffsetOf(fetch)
        && hints.Keys.Count + hints.Prefixes.Count is > 0 and <= CountMax
        && hints.Keys.Concat(hints.Prefixes).All(key => key.Length is > 0 and <= KeyBytesMax);

    /// <summary>Whether a fetch needs only the message at its offset, and accepts it without its batch.</summary>
    public static bool IsProbe(TopicFetch fetch) =>
        fetch is { BytesMax: 1, WaitMs: 0, MorePartitions.Count: 0, SearchTimeMs: 0, NotBeforeMicros: 0 }
        && fetch.Hints is { Keys.Count: 0, Prefixes.Count: 0, EndOffset: 0 };

    /// <summary>The <see cref="EndOffset"/> of any fetch.</summary>
    public static ulong EndOffsetOf(TopicFetch fetch) =>
        fetch is { Hints.EndOffset: > 0, MorePartitions.Count: 0 } ? fetch.Hints.EndOffset : ulong.MaxValue;

    /// <summary>A copy of a fetch that gets an ordinary page.</summary>
    public static TopicFetch RemoveFrom(TopicFetch fetch) =>
        new(fetch) { Hints = new FetchHints { EndOffset = fetch.Hints.EndOffset } };

    public bool Matches(ReadOnlySpan<byte> key)
    {
        // Only the last range that begins at or before the key can contain it.
        int low = 0;
        int high = _ranges.Count - 1;
        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            if (key.SequenceCompareTo(_ranges[middle].Start) >= 0)
                low = middle;
            else
                high = middle - 1;
        }
        return _ranges[low].Contains(key);
    }

    // A prefix comes before the equal key, which it contains.
    private static int Compare(HintedRange one, HintedRange other)
    {
        int order = one.Start.AsSpan().SequenceCompareTo(other.Start);
        return order != 0 ? order : other.IsPrefix.CompareTo(one.IsPrefix);
    }
}
