using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The entries that expire, so that those come first that expire first: a binary heap of places. Each entry knows where
/// in it it stands, so that one which changes leaves nothing behind. Entries that never expire cost nothing.
/// </summary>
internal sealed class KvExpiries(KvTable table)
{
    private int[] _heap = [];

    /// <summary>Entries that expire.</summary>
    public int Count { get; private set; }

    /// <summary>Gives an entry another expiry.</summary>
    /// <param name="place">Of the entry.</param>
    /// <param name="expiresMs">Unix time in milliseconds; 0: never.</param>
    public void Set(int place, long expiresMs)
    {
        ref KvAttributes attributes = ref table.AttributesAt(place);
        long before = attributes.ExpiresMs;
        if (before == expiresMs)
            return;
        attributes.ExpiresMs = expiresMs;
        if (before == 0)
            Add(place);
        else if (expiresMs == 0)
            Remove(attributes.ExpiryPlace);
        else
            Settle(attributes.ExpiryPlace, place);
    }

    /// <summary>Finds what has expired, the first ones first where they are few.</summary>
    /// <param name="timeMicros">Time in the log.</param>
    /// <param name="countMax">Most places.</param>
    /// <param name="due">Where they go.</param>
    /// <param name="isHidden">Tells the places that are left out.</param>
    public void FindDue(long timeMicros, int countMax, List<int> due, Predicate<int>? isHidden = null)
    {
        // What stands below one that has not expired has not, either.
        var open = new Queue<int>();
        if (Count > 0)
            open.Enqueue(0);
        while (due.Count < countMax && open.TryDequeue(out int at))
        {
            if (!table.ReadAttributes(_heap[at]).IsDue(timeMicros))
                continue;
            if (isHidden?.Invoke(_heap[at]) != true)
                due.Add(_heap[at]);
            for (int below = (2 * at) + 1; below <= (2 * at) + 2 && below < Count; below++)
                open.Enqueue(below);
        }
    }

    /// <summary>Forgets all.</summary>
    public void Clear() => (_heap, Count) = ([], 0);

    private void Add(int place)
    {
        if (Count == _heap.Length)
            Array.Resize(ref _heap, Math.Max(16, 2 * Count));
        Settle(Count++, place);
    }

    private void Remove(int at)
    {
        int last = _heap[--Count];
        if (at < Count)
            Settle(at, last);
    }

    // Puts a place where there is room, and moves it up or down to where it belongs.
    private void Settle(int at, int place)
    {
        long expires = table.ReadAttributes(place).ExpiresMs;
        while (at > 0 && ExpiryAt((at - 1) / 2) > expires)
        {
            Put(at, _heap[(at - 1) / 2]);
            at = (at - 1) / 2;
        }
        while (true)
        {
            int below = (2 * at) + 1;
            if (below + 1 < Count && ExpiryAt(below + 1) < ExpiryAt(below))
                below++;
            if (below >= Count || ExpiryAt(below) >= expires)
                break;
            Put(at, _heap[below]);
            at = below;
        }
        Put(at, place);
    }

    private long ExpiryAt(int at) => table.ReadAttributes(_heap[at]).ExpiresMs;

    private void Put(int at, int place)
    {
        _heap[at] = place;
        ref KvAttributes attributes = ref table.AttributesAt(place);
        Check.That(attributes.ExpiresMs != 0, "only what expires stands among what expires");
        attributes.ExpiryPlace = at;
    }
}
