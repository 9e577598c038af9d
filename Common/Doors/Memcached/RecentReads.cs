namespace Chorus.Doors;

/// <summary>
/// When values were last read through the memcached port of this replica. It is no part of the replicated state. A key
/// displaces another one that has the same slot, which then counts as never read. Thread-safe.
/// </summary>
internal sealed class RecentReads
{
    private const int Slots = 1 << 16;

    private readonly (ulong Hash, ulong Version, long AtMs)[] _slots = new (ulong, ulong, long)[Slots];
    private readonly Lock _lock = new();

    /// <summary>Seconds since this version of a key's value was last read; null: no read is known.</summary>
    public long? SecondsSince(ReadOnlySpan<byte> key, ulong version, long nowMs)
    {
        ulong hash = HashOf(key);
        lock (_lock)
        {
            (ulong Hash, ulong Version, long AtMs) last = _slots[hash % Slots];
            return last.Hash == hash && last.Version == version ? Math.Max(0, nowMs - last.AtMs) / 1_000 : null;
        }
    }

    /// <summary>Notes a read.</summary>
    public void Add(ReadOnlySpan<byte> key, ulong version, long nowMs)
    {
        ulong hash = HashOf(key);
        lock (_lock)
            _slots[hash % Slots] = (hash, version, nowMs);
    }

    // FNV-1a.
    private static ulong HashOf(ReadOnlySpan<byte> key)
    {
        ulong hash = 0xCBF2_9CE4_8422_2325;
        foreach (byte one in key)
            hash = unchecked((hash ^ one) * 0x100_0000_01B3);
        return hash;
    }
}
