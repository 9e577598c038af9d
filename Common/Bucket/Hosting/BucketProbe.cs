using System.Security.Cryptography;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>Finds out whether a bucket can be used, before anything is entrusted to it.</summary>
internal static class BucketProbe
{
    public const string Folder = "probes/";

    // More than the library sends in one chunk.
    private const int Bytes = 100_000;

    // A server with a random order passes one such question in two.
    private const int OrderQuestions = 16;

    /// <summary>Writes an object, reads it back, lists it and deletes it.</summary>
    /// <param name="root">The bucket.</param>
    /// <param name="needsDelete">Whether retention is on. Otherwise the key need not be allowed to delete.</param>
    /// <param name="id">The name of the object; null for a new one.</param>
    /// <exception cref="ChorusException">One of these has failed.</exception>
    public static void Run(IBucket root, bool needsDelete, Guid? id = null)
    {
        string key = $"{Folder}{id ?? Guid.NewGuid()}";
        byte[] content = RandomNumberGenerator.GetBytes(Bytes);
        // Some servers create a missing bucket at the first put, which would hide a misspelled name.
        _ = root.List(key).Count();
        root.Put(key, content);
        bool isSame = root.Get(key).AsSpan().SequenceEqual(content);
        bool isListed = root.List(key).Contains(new ListedObject(key, Bytes));
        bool isOrdered = isSame && isListed && KeepsOrder(root, key);
        try
        {
            root.Delete(key);
        }
        catch (ChorusException) when (!needsDelete)
        {
        }
        if (!isSame)
            throw BucketErrors.Corrupts(root.Location, "a test object came back changed");
        if (!isListed)
            throw BucketErrors.Corrupts(root.Location, "a test object is missing from the listing");
        if (!isOrdered)
        {
            throw ChorusException.Failed(
                BucketErrors.CorruptsCode, $"{root.Location} does not list objects in the order of their keys",
                "Use a bucket with sorted listings: otherwise a Logger would miss parts of its log");
        }
    }

    // Listings that begin after a key rely on it.
    private static bool KeepsOrder(IBucket root, string key)
    {
        IEnumerable<string> earlier = Enumerable.Range(1, OrderQuestions).Select(cut => key[..^cut]);
        return new ParallelCalls(OrderQuestions)
            .Run(earlier, _ => 0, after => root.List(Folder, after).Any(listed => listed.Key == key))
            .All(one => one.Result);
    }
}
