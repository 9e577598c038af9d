namespace Chorus.Testing;

/// <summary>The client library's timers and queued actions, by the time of <see cref="TestClock"/>. Thread-safe.
/// </summary>
/// <remarks>
/// They are not events of the world, for two reasons. They also become due while the machines sleep. And the library
/// adds them while it holds locks that its callbacks take, so adding one must not wait for the lock of the world.
/// </remarks>
internal sealed class TestAgenda
{
    private readonly Lock _gate = new();
    private readonly SortedSet<Entry> _entries = new(Comparer<Entry>.Create(
        static (one, other) => (one.DueMicros, one.Number).CompareTo((other.DueMicros, other.Number))));
    private long _added;

    /// <summary>When the first entry is due; <see cref="long.MaxValue"/> if there is none.</summary>
    public long NextDueMicros
    {
        get
        {
            lock (_gate)
                return _entries.Min?.DueMicros ?? long.MaxValue;
        }
    }

    public Entry Add(long dueMicros, Action action)
    {
        lock (_gate)
        {
            var entry = new Entry(dueMicros, ++_added, action);
            _entries.Add(entry);
            return entry;
        }
    }

    public void Remove(Entry entry)
    {
        lock (_gate)
            _entries.Remove(entry);
    }

    /// <summary>Runs the first entry, and returns false if none is due.</summary>
    public bool TryRunNext(long nowMicros)
    {
        Entry? first;
        lock (_gate)
        {
            first = _entries.Min;
            if (first is null || first.DueMicros > nowMicros)
                return false;
            _entries.Remove(first);
        }
        first.Action();
        return true;
    }

    internal sealed record Entry(long DueMicros, long Number, Action Action);
}
