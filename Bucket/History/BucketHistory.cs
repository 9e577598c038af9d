using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Bucket;

/// <summary>Serves the messages that a Logger has only in its bucket. Thread-safe.</summary>
internal sealed class BucketHistory : IOldMessages, IDisposable
{
    private const int AheadMax = 16;
    private const long AheadBytesMax = 24 << 20;

    private volatile StoredMessages? _stored;

    /// <summary>See <see cref="ExtentCache"/> for the parameters.</summary>
    public BucketHistory(Func<IStorage> open, long cacheBytes, Action<Exception> failed, IClock clock) =>
        Cache = new ExtentCache(open, cacheBytes, Download, failed, clock);

    /// <summary>Holds what was downloaded.</summary>
    public ExtentCache Cache { get; }

    /// <summary>What the bucket has; null until the Logger knows its cluster.</summary>
    public StoredMessages? Stored
    {
        get => _stored;
        set => _stored = value;
    }

    public bool IsListed => Stored is { IsListed: true };

    public TopicInfo[] Topics => Stored?.Topics ?? [];

    public (ulong First, ulong End)? RangeOf(ulong files, int partition) =>
        Stored?.From(new ExtentKey(files, partition, 0), 1) is [var oldest]
            ? (oldest.Object.Extent.First, Stored.EndBefore(files, partition, long.MaxValue))
            : null;

    public OldPage Fill(ulong files, TopicFetch fetch, ulong until, PageBuilder page)
    {
        if (Stored is not { IsListed: true } stored)
            return new OldPage(PageState.Unavailable);
        int partition = (int)fetch.Partition;
        List<StoredExtent> extents = stored.From(new ExtentKey(files, partition, fetch.Offset), 1 + AheadMax);
        if (extents is not [var first, ..])
            return new OldPage(PageState.Trimmed);
        if (first.Object.Extent.First > fetch.Offset)
            return new OldPage(PageState.Trimmed, first.Object.Extent.First);
        if (first.Object.LastMicros < fetch.NotBeforeMicros)
        {
            page.Next = Math.Max(first.Object.End, stored.EndBefore(files, partition, fetch.NotBeforeMicros));
            return new OldPage(PageState.Ok);
        }
        // A search for a time asks for one batch, and then continues elsewhere.
        bool continues = fetch.BytesMax != 1;
        int filled = 0;
        while (filled < extents.Count && !page.IsFull && extents[filled].Object.Extent.First <= page.Next
            && Cache.TryFill(extents[filled].Object, page, continues))
            filled++;
        OldPage result = page.Next > fetch.Offset
            ? new OldPage(PageState.Ok)
            : new OldPage(PageState.Unavailable, Download: Cache.Request(first));
        if (continues)
            ReadAhead(extents.Where(extent => extent.Object.End > page.Next && extent.Object.Extent.First < until));
        return result;
    }

    public void Dispose() => Cache.Dispose();

    private void ReadAhead(IEnumerable<StoredExtent> extents)
    {
        long bytes = 0;
        foreach (StoredExtent extent in extents.TakeWhile(_ => bytes < AheadBytesMax))
        {
            Cache.ReadAhead(extent);
            bytes += extent.Object.Bytes;
        }
    }

    private byte[]? Download(StoredExtent extent)
    {
        (ExtentObject wanted, IBucket folder) = extent;
        if (wanted.Read(folder) is { } bytes)
            return bytes;
        List<string> wrongLengths = [];
        ExtentObject[] listed = [.. FolderListing.ListExtents(folder, wanted.KeyPrefix, wrongLengths)];
        if (listed.Contains(wanted) || wrongLengths.Contains(wanted.Key))
            throw BucketErrors.Damaged(folder.Location, wanted.Key, "is damaged");
        // The retention of another Logger has deleted it: because of its age, or because there is a longer one. An heir
        // must not take that, since it may hold messages from after the restore.
        if (listed.Length > 0 && folder == Stored!.Folder)
            Stored.Add(listed.MaxBy(one => one.Bytes));
        Stored!.Remove(wanted);
        return null;
    }
}
