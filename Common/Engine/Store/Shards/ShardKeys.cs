using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The slot of each entry of a sharded store, and keys, bytes and digest of each slot. It belongs to the replica, not
/// to the replicated state.
/// </summary>
/// <remarks>
/// Two bytes for each place. The keys of some slots are found by a pass over these, which reads no other key and takes
/// about a nanosecond a place. A store that is sharded in place is indexed in parts, so that no replica stands still.
/// </remarks>
internal sealed class ShardKeys(KvTable entries, GroupSlots slots) : IKeyIndex
{
    /// <summary>Places that one search looks at.</summary>
    public const int SearchedMax = 256 << 10;

    private const int IndexedAtOnce = 32 << 10;
    private const int PageBits = 14;
    private const int PagePlaces = 1 << PageBits;

    // The slot plus one; 0: the place is free, or not indexed yet.
    private readonly List<ushort[]> _pages = [];
    private readonly SlotTotals[] _totals = new SlotTotals[ShardSlots.Count];
    private int _indexedUntil = entries.Count == 0 ? int.MaxValue : 0;

    /// <summary>Whether all entries are indexed.</summary>
    public bool IsComplete => _indexedUntil == int.MaxValue;

    /// <summary>Learns of every change; null: nothing is being exported.</summary>
    public ShardExport? Export { get; set; }

    /// <summary>What a slot holds.</summary>
    public SlotTotals TotalsOf(int slot)
    {
        Complete();
        return _totals[slot];
    }

    /// <summary>What some slots hold.</summary>
    public SlotTotals TotalsOf(IEnumerable<uint> some)
    {
        SlotTotals sum = default;
        foreach (uint slot in some)
            sum.Add(TotalsOf((int)slot), 1);
        return sum;
    }

    /// <inheritdoc/>
    public bool IsHidden(int place) => slots.Table is { ServesAll: false } table
        && !table.Serves(place < _indexedUntil ? At(place) - 1 : ShardSlots.Of(entries.KeyAt(place)));

    /// <summary>Finds the next entry of some slots.</summary>
    /// <param name="wanted">Whether each slot is wanted.</param>
    /// <param name="place">Where to begin; then the entry, or the end of the search.</param>
    /// <param name="until">The end of the search, at most <see cref="KvTable.PlacesUntil"/>.</param>
    public bool TryFind(bool[] wanted, ref int place, int until)
    {
        Complete();
        while (place < until)
        {
            ushort[] page = PageOf(place);
            for (int end = Math.Min(until, (place | (PagePlaces - 1)) + 1); place < end; place++)
            {
                if (page[place & (PagePlaces - 1)] is > 0 and var mark && wanted[mark - 1])
                    return true;
            }
        }
        return false;
    }

    /// <summary>Indexes some more entries.</summary>
    public void IndexMore()
    {
        if (IsComplete)
            return;
        int from = _indexedUntil;
        int until = (int)Math.Min(entries.PlacesUntil, (long)from + IndexedAtOnce);
        _indexedUntil = until == entries.PlacesUntil ? int.MaxValue : until;
        for (int place = from; place < until; place++)
        {
            if (entries.At(place).IsTaken)
                AfterChange(place);
        }
    }

    /// <inheritdoc/>
    public void BeforeChange(int place)
    {
        if (At(place) is > 0 and var mark)
            _totals[mark - 1].Add(TotalsAt(place), -1);
    }

    /// <inheritdoc/>
    public void AfterChange(int place)
    {
        if (place >= _indexedUntil)
            return;
        ref ushort mark = ref At(place);
        if (mark == 0)
            mark = (ushort)(ShardSlots.Of(entries.KeyAt(place)) + 1);
        _totals[mark - 1].Add(TotalsAt(place), 1);
        Export?.NoteChange(mark - 1, place);
    }

    /// <inheritdoc/>
    public void BeforeRemoval(int place)
    {
        BeforeChange(place);
        ref ushort mark = ref At(place);
        if (mark > 0)
            Export?.NoteChange(mark - 1, place);
        mark = 0;
    }

    private void Complete()
    {
        while (!IsComplete)
            IndexMore();
    }

    private SlotTotals TotalsAt(int place)
    {
        ref KvTable.Entry entry = ref entries.At(place);
        return new SlotTotals(1, KvSize.OfEntry(entry.KeyLength, entry.ValueLength), entry.Hash);
    }

    private ref ushort At(int place) => ref PageOf(place)[place & (PagePlaces - 1)];

    private ushort[] PageOf(int place)
    {
        while (_pages.Count <= place >> PageBits)
            _pages.Add(new ushort[PagePlaces]);
        return _pages[place >> PageBits];
    }
}

/// <summary>What one or more slots hold.</summary>
/// <param name="Keys">Entries, expired or not.</param>
/// <param name="Bytes">Their memory, as the quota counts it.</param>
/// <param name="Digest">Their part of the digest.</param>
internal record struct SlotTotals(long Keys, long Bytes, ulong Digest)
{
    /// <summary>Adds other totals, or subtracts them.</summary>
    public void Add(in SlotTotals other, int sign)
    {
        Keys += sign * other.Keys;
        Bytes += sign * other.Bytes;
        Digest = unchecked(Digest + ((ulong)(long)sign * other.Digest));
    }
}
