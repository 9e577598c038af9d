using Chorus.Bucket;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Buckets;

/// <summary>An object store in memory, without faults.</summary>
internal sealed class SimulatedBucket : IBucket
{
    private readonly SortedDictionary<string, byte[]> _objects = new(StringComparer.Ordinal);

    public string Location => "s3://simulated/";

    /// <summary>Hears the key of each object that is stored.</summary>
    public Action<string> Stored { get; set; } = _ => { };

    /// <summary>Hears the key of each object that is deleted.</summary>
    public Action<string> Deleted { get; set; } = _ => { };

    /// <summary>Another bucket with the same objects.</summary>
    public SimulatedBucket Copy()
    {
        var copy = new SimulatedBucket();
        foreach ((string key, byte[] bytes) in _objects)
            copy._objects[key] = bytes;
        return copy;
    }

    /// <summary>Removes an object without any Logger's doing.</summary>
    public void Lose(string key) => _objects.Remove(key);

    public void Put(string key, ReadOnlyMemory<byte> bytes)
    {
        _objects[key] = bytes.ToArray();
        Stored(key);
    }

    public byte[]? Get(string key) => _objects.GetValueOrDefault(key);

    public long? LengthOf(string key) => Get(key)?.Length;

    public IEnumerable<ListedObject> List(string prefix, string? after = null) => _objects
        .Where(one => one.Key.StartsWith(prefix, StringComparison.Ordinal) && string.CompareOrdinal(one.Key, after) > 0)
        .Select(one => new ListedObject(one.Key, one.Value.Length)).ToList();

    public void Delete(string key)
    {
        if (_objects.Remove(key))
            Deleted(key);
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

    public byte[]? Get(string key) => Call(() => run.Bucket.Get(key));

    public long? LengthOf(string key) => Call(() => run.Bucket.LengthOf(key));

    // Each page shows another moment.
    public IEnumerable<ListedObject> List(string prefix, string? after = null)
    {
        for (bool hasMore = true; hasMore;)
        {
            ListedObject[] page = Call(() => run.Bucket.List(prefix, after).Take(PageKeys).ToArray(), faultShare: 0.1);
            hasMore = page.Length == PageKeys;
            after = page.LastOrDefault().Key;
            foreach (ListedObject listed in page.Reverse())
                yield return listed;
        }
    }

    public void Delete(string key)
    {
        Travel();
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
