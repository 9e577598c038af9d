using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>The message objects whose last download was damaged, and when it was. Thread-safe.</summary>
internal sealed class DamagedObjects(IClock clock)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<StoredExtent, long> _checkedMicros = new(EqualityComparer<StoredExtent>.Create(
        (one, other) => (one!.Object, one.Folder.Location) == (other!.Object, other.Folder.Location),
        extent => extent.Object.GetHashCode()));

    /// <summary>Their URLs.</summary>
    public string[] Locations
    {
        get
        {
            lock (_lock)
                return [.. _checkedMicros.Keys.Select(one => one.Folder.Location + one.Object.Key)];
        }
    }

    public void Add(StoredExtent extent)
    {
        lock (_lock)
            _checkedMicros[extent] = clock.MonotonicMicros;
    }

    public bool Remove(StoredExtent extent)
    {
        lock (_lock)
            return _checkedMicros.Remove(extent);
    }

    /// <summary>The time since an object was last found damaged; null if it was not.</summary>
    public long? AgeMicrosOf(StoredExtent extent)
    {
        lock (_lock)
            return _checkedMicros.TryGetValue(extent, out long micros) ? clock.MonotonicMicros - micros : null;
    }

    /// <summary>Those that were last downloaded at least some time ago.</summary>
    public StoredExtent[] OlderThan(long ageMicros)
    {
        lock (_lock)
            return [.. _checkedMicros.Keys.Where(extent => AgeMicrosOf(extent) >= ageMicros)];
    }
}
