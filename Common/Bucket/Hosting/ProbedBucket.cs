using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>
/// A bucket that is read-only until it has passed <see cref="BucketProbe"/>. So one that is full, or whose key may no
/// longer write, still serves its history.
/// </summary>
/// <param name="bucket">The bucket.</param>
/// <param name="needsDelete">See <see cref="BucketProbe.Run"/>.</param>
/// <param name="failure">Why the probe at the start has failed; null if it has passed.</param>
internal sealed class ProbedBucket(IBucket bucket, bool needsDelete, ChorusException? failure) : IBucket
{
    // If deletes are refused, each attempt would leave another object behind. A key that need not delete may be
    // unable to overwrite too, so it takes a new name each time.
    private readonly Guid? _probeId = needsDelete ? Guid.NewGuid() : null;
    private volatile ChorusException? _failure = failure;

    public string Location => bucket.Location;

    /// <summary>Why the last probe has failed; null once one has passed.</summary>
    public ChorusException? Failure => _failure;

    /// <summary>Repeats the probe, unless it has passed. One thread calls it.</summary>
    /// <exception cref="ChorusException">Not even the server's listings can be trusted.</exception>
    public void Probe()
    {
        if (_failure is null)
            return;
        try
        {
            // A key that may write but not read would also leave an object behind at each attempt.
            _ = bucket.Get($"{BucketProbe.Folder}absent");
            BucketProbe.Run(bucket, needsDelete, _probeId);
            _failure = null;
        }
        catch (ChorusException error)
        {
            _failure = error;
            if (error.Code == BucketErrors.CorruptsCode)
                throw;
        }
    }

    /// <summary>Throws the error of the last probe, if that has failed.</summary>
    public void RequireWritable()
    {
        if (_failure is { } error)
            throw error;
    }

    public void Put(string key, ReadOnlyMemory<byte> bytes)
    {
        RequireWritable();
        bucket.Put(key, bytes);
    }

    public void Delete(string key)
    {
        RequireWritable();
        bucket.Delete(key);
    }

    public byte[]? Get(string key) => bucket.Get(key);

    public bool TryRead(string key, Memory<byte> into) => bucket.TryRead(key, into);

    public bool TryReadRange(string key, int position, Memory<byte> into) => bucket.TryReadRange(key, position, into);

    public long? LengthOf(string key) => bucket.LengthOf(key);

    public IEnumerable<ListedObject> List(string prefix, string? after = null) => bucket.List(prefix, after);
}
