namespace Chorus.Bucket;

/// <summary>Counts the requests that listings and small downloads cost, so that audits can be paced.</summary>
internal sealed class CountingBucket(IBucket bucket) : IBucket
{
    private const int PageKeys = 1_000;

    private long _requests;

    public long Requests => Volatile.Read(ref _requests);

    public string Location => bucket.Location;

    public void Put(string key, ReadOnlyMemory<byte> bytes) => bucket.Put(key, bytes);

    public byte[]? Get(string key)
    {
        Interlocked.Increment(ref _requests);
        return bucket.Get(key);
    }

    public bool TryRead(string key, Memory<byte> into) => bucket.TryRead(key, into);

    public bool TryReadRange(string key, int position, Memory<byte> into) => bucket.TryReadRange(key, position, into);

    public long? LengthOf(string key) => bucket.LengthOf(key);

    public IEnumerable<ListedObject> List(string prefix, string? after = null)
    {
        Interlocked.Increment(ref _requests);
        int count = 0;
        foreach (ListedObject listed in bucket.List(prefix, after))
        {
            if (++count % PageKeys == 0)
                Interlocked.Increment(ref _requests);
            yield return listed;
        }
    }

    public void Delete(string key) => bucket.Delete(key);
}
