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

    // A damaged object is downloaded again after these times, with and without a reader.
    private const long AwaitedRecheckMicros = 5_000_000;
    private const long RecheckMicros = 60_000_000;

    private readonly GapListings _gaps;
    private volatile StoredMessages? _stored;

    /// <summary>See <see cref="ExtentCache"/> for the parameters.</summary>
    public BucketHistory(Func<IStorage> open, long cacheBytes, Action<Exception> failed, IClock clock)
    {
        Cache = new ExtentCache(open, cacheBytes, Download, failed, clock);
        Ranges = new RangeCache(clock);
        Damaged = new DamagedObjects(clock);
        _gaps = new GapListings(failed, clock);
    }

    /// <summary>Holds what was downloaded.</summary>
    public ExtentCache Cache { get; }

    /// <summary>Holds the parts of extents that reads by key have downloaded.</summary>
    public RangeCache Ranges { get; }

    /// <summary>The objects at which readers wait.</summary>
    public DamagedObjects Damaged { get; }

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

    public OldPage FindFirst(ulong files, int partition, ulong until)
    {
        if (Stored is not { IsListed: true } stored)
            return new OldPage(PageState.Unavailable);
        ulong known = Math.Min(until, RangeOf(files, partition)?.First ?? until);
        ulong start = stored.StartOf(files, partition) ?? 0;
        if (known <= start)
            return new OldPage(PageState.Trimmed, known);
        return _gaps.Find(stored, new ExtentKey(files, partition, start), known, out Task? listing) is { } gap
            ? new OldPage(PageState.Trimmed, gap.WrongLength is null ? Math.Min(known, gap.Until) : start)
            : new OldPage(PageState.Unavailable, Download: listing);
    }

    public OldPage Fill(ulong files, TopicFetch fetch, ulong until, PageBuilder page, KeyIndex? index = null)
    {
        if (Stored is not { IsListed: true } stored)
            return new OldPage(PageState.Unavailable);
        int partition = (int)fetch.Partition;
        var place = new ExtentKey(files, partition, fetch.Offset);
        List<StoredExtent> extents = stored.From(place, 1 + AheadMax);
        if (extents is not [var first, ..])
            return ConfirmGap(stored, place, until);
        if (first.Object.Extent.First > fetch.Offset)
            return ConfirmGap(stored, place, Math.Min(until, first.Object.Extent.First));
        if (first.Object.HighestTimeMs < fetch.SearchTimeMs)
        {
            page.Next = Math.Max(first.Object.End, stored.SkipEarlier(place, fetch.SearchTimeMs));
            return new OldPage(PageState.Ok);
        }
        if (first.Object.LastMicros < fetch.NotBeforeMicros)
        {
            page.Next = Math.Max(first.Object.End, stored.EndBefore(files, partition, fetch.NotBeforeMicros));
            return new OldPage(PageState.Ok);
        }
        if (HintedKeys.AreIn(fetch) || (HintedKeys.IsProbe(fetch) && index?.Find(first.Object.Extent) is not null))
            return Search(stored.From(place, HintedSearch.ExtentsMax), fetch, until, page, index);
        // A search for a time asks for one batch, and then continues elsewhere.
        bool continues = fetch.BytesMax != 1;
        int filled = 0;
        while (filled < extents.Count && !page.IsFull && extents[filled].Object.Extent.First <= page.Next
            && Cache.TryFill(extents[filled].Object, page, continues))
            filled++;
        OldPage result = page.Next > fetch.Offset ? new OldPage(PageState.Ok) : Request(first);
        if (continues)
            ReadAhead(Ahead(extents, fetch, until, page));
        return result;
    }

    public SearchedExtent? Find(ExtentKey key) =>
        Stored?.From(key, 1) is [var found] && found.Object.Extent == key ? Describe(found.Object, page: null) : null;

    /// <summary>Finds out whether damaged objects have been replaced or deleted. It does not wait.</summary>
    public void RecheckDamage()
    {
        foreach (StoredExtent extent in Damaged.OlderThan(RecheckMicros))
            Cache.ReadAhead(extent);
    }

    public void Dispose()
    {
        Cache.Dispose();
        Ranges.Dispose();
        _gaps.Dispose();
    }

    // The extents that the reader will come to next.
    private static IEnumerable<StoredExtent> Ahead(
        List<StoredExtent> extents, TopicFetch fetch, ulong until, PageBuilder page)
    {
        ulong end = Math.Min(until, HintedKeys.EndOffsetOf(fetch));
        return extents.Where(extent => extent.Object.End > page.Next && extent.Object.Extent.First < end);
    }

    private SearchedExtent Describe(ExtentObject extent, PageBuilder? page) =>
        new(extent.Content, () => Cache.Pin(extent, page));

    // The search stops at an extent that it must read and that is not here. The fetch that begins there downloads it.
    private OldPage Search(List<StoredExtent> extents, TopicFetch fetch, ulong until, PageBuilder page, KeyIndex? index)
    {
        // The object may have been pruned just now.
        if (extents is not [var first, ..] || first.Object.Extent.First > fetch.Offset)
            return new OldPage(PageState.Unavailable, Download: Task.CompletedTask);
        IEnumerable<SearchedExtent> searched = extents
            .TakeWhile(extent => extent == first || extent.Object.Extent.First < until)
            .Select(extent => Describe(extent.Object, page) with
            {
                ReadPart = (position, into) => Ranges.TryRead(extent.Object, position, into),
            });
        var hints = new HintedKeys(fetch);
        if (!new HintedSearch(index, hints, page).TryFill(searched))
            Cache.TryFill(first.Object, page, continues: true);
        IEnumerable<StoredExtent> ahead = Ahead(extents, fetch, Math.Min(until, hints.EndOffset), page);
        OldPage result = page.Next > fetch.Offset
            ? new OldPage(PageState.Ok)
            : RequestRanges(first, ahead, fetch.Offset, index, hints) ?? Request(first);
        ReadAhead(ahead.Take(AheadMax).Where(extent => index?.Find(extent.Object.Extent) is null));
        return result;
    }

    // Returns null if the reader needs all of the first extent.
    private OldPage? RequestRanges(
        StoredExtent first, IEnumerable<StoredExtent> ahead, ulong from, KeyIndex? index, HintedKeys hints)
    {
        if (index is null)
            return null;
        List<SliceRange> ranges = RangePlanner.Plan(ahead.Where(one => !Cache.Has(one.Object)), from, index, hints);
        if (ranges is not [var awaited, ..] || awaited.Extent != first || !Ranges.TryRequest(awaited, out Task? next))
            return null;
        foreach (SliceRange later in ranges.Skip(1))
            Ranges.TryRequest(later, out _);
        return new OldPage(PageState.Unavailable, Download: next);
    }

    private OldPage ConfirmGap(StoredMessages stored, ExtentKey place, ulong until)
    {
        // The archive has a damaged file there, so its readers wait anyway.
        if (until <= place.First)
            return new OldPage(PageState.Trimmed);
        if (until <= stored.StartOf(place.Files, place.Partition))
            return new OldPage(PageState.Trimmed, until);
        if (_gaps.Find(stored, place, until, out Task? listing) is not { } gap)
            return new OldPage(PageState.Unavailable, Download: listing);
        return gap.WrongLength is { } damaged
            ? Request(damaged)
            : new OldPage(PageState.Trimmed, Math.Min(until, gap.Until));
    }

    private OldPage Request(StoredExtent extent)
    {
        long? damagedMicros = Damaged.AgeMicrosOf(extent);
        Task? download = damagedMicros < AwaitedRecheckMicros ? null : Cache.Request(extent);
        return new OldPage(PageState.Unavailable, Download: download) { IsDamaged = damagedMicros is not null };
    }

    private void ReadAhead(IEnumerable<StoredExtent> extents)
    {
        long bytes = 0;
        foreach (StoredExtent extent in extents.TakeWhile(_ => bytes < AheadBytesMax))
        {
            if (Damaged.AgeMicrosOf(extent) is null)
                Cache.ReadAhead(extent);
            bytes += extent.Object.Bytes;
        }
    }

    private bool Download(StoredExtent extent, Memory<byte> into)
    {
        (ExtentObject wanted, IBucket folder) = extent;
        bool isSound = wanted.TryRead(folder, into);
        if (!isSound && folder.LengthOf(wanted.Key) is not null)
        {
            Damaged.Add(extent);
            throw BucketErrors.Damaged(folder.Location, wanted.Key, "is damaged");
        }
        bool wasDamaged = Damaged.Remove(extent);
        if (isSound && folder is MarkedFolder own)
            wasDamaged |= own.Unmark(wanted.Key);
        // If there is a longer object, the listing of the gap finds it.
        if (!isSound)
            Stored!.NoteMissing(wanted);
        else if (wasDamaged)
            Stored!.Add(extent);
        return isSound;
    }
}
