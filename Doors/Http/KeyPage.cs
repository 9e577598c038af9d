using Chorus.Common.Client;

namespace Chorus.Doors;

/// <summary>Keeps the first entries, by the bytes of their keys, of those that come in no order.</summary>
/// <param name="countMax">Most entries.</param>
/// <param name="bytesMax">Most bytes of keys and values; the first entry may have more.</param>
internal sealed class KeyPage(int countMax, long bytesMax = 16 << 20)
{
    private static readonly Comparer<KeyEntry> ByKey =
        Comparer<KeyEntry>.Create((one, other) => one.Key.Span.SequenceCompareTo(other.Key.Span));

    private readonly SortedSet<KeyEntry> _entries = new(ByKey);
    private KeyEntry? _firstLeftOut;

    /// <summary>The entries, in order.</summary>
    public IEnumerable<KeyEntry> Entries => _entries;

    /// <summary>Bytes of their keys and values.</summary>
    public long Bytes { get; private set; }

    /// <summary>The entry behind which the next page begins; null: nothing was left out.</summary>
    public KeyEntry? MoreAfter => _firstLeftOut is null ? null : _entries.Max;

    /// <summary>Takes an entry if it belongs to the first ones.</summary>
    public void Add(KeyEntry entry)
    {
        // A small entry may fit behind a large one that did not, but the next page would skip the large one then.
        if ((_firstLeftOut is not null && ByKey.Compare(entry, _firstLeftOut) >= 0) || !_entries.Add(entry))
            return;
        Bytes += entry.Key.Length + entry.Value.Length;
        while (_entries.Count > countMax || (Bytes > bytesMax && _entries.Count > 1))
        {
            _firstLeftOut = _entries.Max!;
            _entries.Remove(_firstLeftOut);
            Bytes -= _firstLeftOut.Key.Length + _firstLeftOut.Value.Length;
        }
    }
}
