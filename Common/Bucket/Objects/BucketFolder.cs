namespace Chorus.Bucket;

/// <summary>The objects of a bucket whose keys have a prefix, as a bucket of their own.</summary>
/// <param name="bucket">The bucket.</param>
/// <param name="path">The prefix; ends with a slash.</param>
internal sealed class BucketFolder(IBucket bucket, string path) : IBucket
{
    public string Location => bucket.Location + path;

    /// <summary>The folder of a cluster.</summary>
    public static BucketFolder Of(IBucket root, Guid clusterId) => new(root, $"{clusterId}/");

    public void Put(string key, ReadOnlyMemory<byte> bytes) => bucket.Put(path + key, bytes);

    public byte[]? Get(string key) => bucket.Get(path + key);

    public bool TryRead(string key, Memory<byte> into) => bucket.TryRead(path + key, into);

    public bool TryReadRange(string key, int position, Memory<byte> into) =>
        bucket.TryReadRange(path + key, position, into);

    public long? LengthOf(string key) => bucket.LengthOf(path + key);

    public IEnumerable<ListedObject> List(string prefix, string? after = null) =>
        from listed in bucket.List(path + prefix, after is null ? null : path + after)
        select listed with { Key = listed.Key[path.Length..] };

    public void Delete(string key) => bucket.Delete(path + key);
}
