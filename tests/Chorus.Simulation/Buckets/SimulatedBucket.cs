using Chorus.Bucket;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Buckets;

/// <summary>
/// An object store in memory, without faults. Its calls show only the sound objects, on which the checks rely. Loggers
/// are served the damaged ones too.
/// </summary>
internal sealed class SimulatedBucket : IBucket
{
    private readonly SortedList<string, byte[]> _objects = new(StringComparer.Ordinal);
    private readonly SortedList<string, byte[]> _damaged = new(StringComparer.Ordinal);

    public string Location => "s3://simulated/";

    /// <summary>The keys of the damaged objects.</summary>
    public IEnumerable<string> DamagedKeys => _damaged.Keys;

    /// <summary>Hears the key of each object that is stored.</summary>
    public Action<string> Stored { get; set; } = _ => { };

    /// <summary>Hears the key of each object that is deleted.</summary>
    public Action<string> Deleted { get; set; } = _ => { };

    /// <summary>Hears the key and the length of each object that a Logger downloads.</summary>
    public Action<string, int> Served { get; set; } = (_, _) => { };

    /// <summary>Another bucket with the same objects.</summary>
    public SimulatedBucket Copy()
    {
        var copy = new SimulatedBucket();
        foreach ((string key, byte[] bytes) in _objects)
            copy._objects[key] = bytes;
        return copy;
    }

    /// <summary>Removes an object without any Logger's doing.</summary>
    public void Lose(string key)
    {
        _objects.Remove(key);
        _damaged.Remove(key);
    }

    /// <summary>Flips a bit of a sound object.</summary>
    public void Damage(string key, SeededRandom random)
    {
        byte[] bytes = [.. _objects[key]];
        bytes[random.Next(bytes.Length)] ^= (byte)(1 << random.Next(8));
        _objects.Remove(key);
        _damaged[key] = bytes;
    }

    /// <summary>An object, whether it is sound or not.</summary>
    public byte[]? GetAny(string key) => Get(key) ?? _damaged.GetValueOrDefault(key);

    /// <summary>Lists the first objects in order, whether they are sound or not.</summary>
    public ListedObject[] ListAny(string prefix, string? after, int count)
    {
        IEnumerable<ListedObject> listed = ListIn(_objects, prefix, after).Take(count)
            .Concat(ListIn(_damaged, prefix, after));
        return [.. (_damaged.Count == 0 ? listed : listed.OrderBy(one => one.Key, StringComparer.Ordinal)).Take(count)];
    }

    public void Put(string key, ReadOnlyMemory<byte> bytes)
    {
        _objects[key] = bytes.ToArray();
        _damaged.Remove(key);
        Stored(key);
    }

    public byte[]? Get(string key) => _objects.GetValueOrDefault(key);

    public long? LengthOf(string key) => Get(key)?.Length;

    public IEnumerable<ListedObject> List(string prefix, string? after = null) => [.. ListIn(_objects, prefix, after)];

    public void Delete(string key)
    {
        if (_objects.Remove(key) || _damaged.Remove(key))
            Deleted(key);
    }

    // Audits list the bucket page by page, so a scan of all keys for each page would dominate a run.
    private static IEnumerable<ListedObject> ListIn(SortedList<string, byte[]> objects, string prefix, string? after)
    {
        (int first, int end) = (0, objects.Count);
        while (first < end)
        {
            int middle = (first + end) / 2;
            string key = objects.GetKeyAtIndex(middle);
            bool isBefore = string.CompareOrdinal(key, prefix) < 0 || string.CompareOrdinal(key, after) <= 0;
            (first, end) = isBefore ? (middle + 1, end) : (first, middle);
        }
        for (int at = first; at < objects.Count; at++)
        {
            string key = objects.GetKeyAtIndex(at);
            if (!key.StartsWith(prefix, StringComparison.Ordinal))
                yield break;
            yield return new ListedObject(key, objects.GetValueAtIndex(at).Length);
        }
    }
}

/// <summary>
/// The way of one process to the bucket. The rest of the world runs inside its calls, which fail, take effect late, or
/// report a success without effect.
/// </summary>
/// <param name="run">Has the bucket, and runs the world.</param>
/// <param name="isAlive">Whether the process still exists.</param>
/// <param name="random">Chance.</param>
internal sealed class FaultyBucket(BucketRun run, Func<bool> isAlive, SeededRandom random) : IBucket
{
    private const int PageKeys = 8;

    public string Location => run.Bucket.Location;

    /// <summary>Called before it deletes an object.</summary>
    public required Action<string> Deleting { private get; init; }

    public void Put(string key, ReadOnlyMemory<byte> bytes)
    {
        Travel();
        if (random.Chance(run.FaultRate))
        {
            run.DelayedPuts.Add((key, bytes.ToArray()));
            throw BucketErrors.Unreachable(Location, "the put has timed out");
        }
        if (!random.Chance(run.FaultRate / 2))
            run.Bucket.Put(key, bytes);
        Travel();
    }

    public byte[]? Get(string key)
    {
        byte[]? bytes = Call(() => run.Bucket.GetAny(key));
        run.Bucket.Served(key, bytes?.Length ?? 0);
        return bytes;
    }

    public long? LengthOf(string key) => Call<long?>(() => run.Bucket.GetAny(key)?.Length);

    // Each page shows another moment.
    public IEnumerable<ListedObject> List(string prefix, string? after = null)
    {
        for (bool hasMore = true; hasMore;)
        {
            ListedObject[] page = Call(() => run.Bucket.ListAny(prefix, after, PageKeys), faultShare: 0.1);
            hasMore = page.Length == PageKeys;
            after = page.LastOrDefault().Key;
            foreach (ListedObject listed in page.Reverse())
                yield return listed;
        }
    }

    public void Delete(string key)
    {
        Travel();
        Deleting(key);
        run.Bucket.Delete(key);
        Travel();
    }

    private T Call<T>(Func<T> call, double faultShare = 0.5)
    {
        Travel(faultShare);
        return call();
    }

    private void Travel(double faultShare = 0.5)
    {
        run.Interleave();
        if (!isAlive())
            throw new OperationCanceledException();
        if (run.IsBucketDown || random.Chance(run.FaultRate * faultShare))
            throw BucketErrors.Unreachable(Location, "the connection was lost");
    }
}
