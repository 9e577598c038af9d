using Chorus.Common.Client;
using Chorus.Common.Log;

namespace Chorus.Common.Reading;

/// <summary>
/// The offsets of some consecutive pages in the order of their keys. It has its own copy of the beginning of each key,
/// so it keeps no page in memory. Immutable.
/// </summary>
internal sealed class SortedKeys
{
    private const int KeyBytesMax = 128;
    private const int EntryBytes = 16;
    private const int FewCandidates = 16;

    private readonly byte[] _keys;
    private readonly Entry[] _entries;

    public SortedKeys(WindowPage[] pages)
    {
        Until = pages[^1].Until;
        Horizon = pages.Max(page => page.Horizon);
        _keys = new byte[pages.Sum(page => page.Keys.Sum(key => Math.Min(key?.Length ?? 0, KeyBytesMax)))];
        _entries = new Entry[pages.Sum(page => page.Keys.Length)];
        int count = 0;
        int start = 0;
        foreach (WindowPage page in pages)
        {
            for (int i = 0; i < page.Keys.Length; i++)
            {
                // A message without a key sorts as the empty one, where a filter without keys finds it.
                ReadOnlySpan<byte> key = Cut(page.Keys[i].GetValueOrDefault().Span);
                key.CopyTo(_keys.AsSpan(start));
                _entries[count++] = new Entry(start, key.Length, (ulong)page.Messages[i].Offset);
                start += key.Length;
            }
        }
        Array.Sort(_entries, (a, b) => KeyOf(a).SequenceCompareTo(KeyOf(b)));
    }

    /// <summary>The offset after its pages.</summary>
    public ulong Until { get; }

    /// <summary>The highest horizon of its pages.</summary>
    public ulong Horizon { get; }

    /// <summary>The memory that it holds.</summary>
    public int Bytes => _keys.Length + (EntryBytes * _entries.Length);

    /// <summary>
    /// The offsets whose keys may fit a pattern, in ascending order, and once for each such pattern. Null if there are
    /// so many that comparing all keys is faster.
    /// </summary>
    public List<ulong>? FindCandidates(IReadOnlyList<KeyPattern> patterns)
    {
        int countMax = Math.Max(FewCandidates, _entries.Length / 8);
        List<ulong> offsets = [];
        foreach (KeyPattern pattern in patterns)
        {
            int first = _entries.CountWhile(
                (Sorted: this, pattern.Prefix),
                static (entry, state) => state.Sorted.KeyOf(entry).SequenceCompareTo(Cut(state.Prefix)) < 0);
            for (int i = first; i < _entries.Length && MayFit(KeyOf(_entries[i]), pattern); i++)
            {
                if (offsets.Count == countMax)
                    return null;
                offsets.Add(_entries[i].Offset);
            }
        }
        offsets.Sort();
        return offsets;
    }

    private static bool MayFit(ReadOnlySpan<byte> key, KeyPattern pattern) =>
        pattern.IsExact ? key.SequenceEqual(Cut(pattern.Prefix)) : key.StartsWith(Cut(pattern.Prefix));

    private static ReadOnlySpan<byte> Cut(ReadOnlySpan<byte> key) => key[..Math.Min(key.Length, KeyBytesMax)];

    private ReadOnlySpan<byte> KeyOf(Entry entry) => _keys.AsSpan(entry.Start, entry.Length);

    private readonly record struct Entry(int Start, int Length, ulong Offset);
}
