namespace Chorus.Doors;

/// <summary>
/// The readers that wait for a change, by prefix. A change costs one lookup for each length of a prefix, however many
/// readers there are. Not thread-safe.
/// </summary>
internal sealed class IdleReaders
{
    private readonly Dictionary<(int Length, int Hash), HashSet<WatchReader>> _byPrefix = [];
    private readonly Dictionary<int, int> _prefixesByLength = [];

    public void Add(WatchReader reader)
    {
        (int Length, int Hash) slot = SlotOf(reader.Prefix);
        if (!_byPrefix.TryGetValue(slot, out HashSet<WatchReader>? readers))
        {
            _byPrefix[slot] = readers = [];
            _prefixesByLength[slot.Length] = _prefixesByLength.GetValueOrDefault(slot.Length) + 1;
        }
        readers.Add(reader);
    }

    public void Remove(WatchReader reader)
    {
        (int Length, int Hash) slot = SlotOf(reader.Prefix);
        if (!_byPrefix.TryGetValue(slot, out HashSet<WatchReader>? readers) || !readers.Remove(reader)
            || readers.Count > 0)
            return;
        _byPrefix.Remove(slot);
        if (--_prefixesByLength[slot.Length] == 0)
            _prefixesByLength.Remove(slot.Length);
    }

    /// <summary>Adds the readers of a key to a list; with equal hashes, rarely, also others.</summary>
    public void Find(ReadOnlySpan<byte> key, List<WatchReader> found)
    {
        foreach (int length in _prefixesByLength.Keys)
        {
            if (length <= key.Length && _byPrefix.TryGetValue(SlotOf(key[..length]), out HashSet<WatchReader>? readers))
                found.AddRange(readers);
        }
    }

    private static (int Length, int Hash) SlotOf(ReadOnlySpan<byte> prefix)
    {
        var hash = new HashCode();
        hash.AddBytes(prefix);
        return (prefix.Length, hash.ToHashCode());
    }
}
