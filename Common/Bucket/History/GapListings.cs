using Chorus.Common.KeyValue;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>
/// Lists the bucket again before readers are told of a gap, because another Logger may have filled it since the last
/// listing. Thread-safe; listings run on threads of their own.
/// </summary>
/// <param name="failed">Hears why a listing has failed.</param>
/// <param name="clock">Time.</param>
internal sealed class GapListings(Action<Exception> failed, IClock clock) : IDisposable
{
    // Readers of further gaps wait for their turn.
    private const int RunningMax = 8;
    private const long RetryMicros = 500_000;

    // Long enough for the reader to ask again, and for all Loggers to confirm the gap at the same time.
    private const long ValidMicrosMin = 2_000_000;

    private readonly Lock _lock = new();
    private readonly List<Listing> _listings = [];
    private bool _isClosed;

    /// <summary>The gap at an offset, if a listing has just found it. Otherwise it starts one, if it may.</summary>
    /// <param name="stored">Takes the objects that the listing finds.</param>
    /// <param name="place">The partition and the offset.</param>
    /// <param name="until">The next offset that is known to be somewhere.</param>
    /// <param name="running">Ends when another attempt may succeed; null if waiting is not worthwhile.</param>
    public ListedGap? Find(StoredMessages stored, ExtentKey place, ulong until, out Task? running)
    {
        running = null;
        lock (_lock)
        {
            long now = clock.MonotonicMicros;
            _listings.RemoveAll(one => now >= one.ExpiresMicros);
            Listing? listing = _listings.Find(one => one.Covers(place));
            if (listing is null && !_isClosed && _listings.Count(one => one.IsRunning) < RunningMax)
                listing = Start(stored, place, until);
            if (listing is { IsRunning: false })
                return listing.Gap;
            running = (listing ?? _listings.Find(one => one.IsRunning))?.Task;
            return null;
        }
    }

    /// <summary>Waits for the listings, which the caller has cancelled.</summary>
    public void Dispose()
    {
        Task[] running;
        lock (_lock)
        {
            _isClosed = true;
            running = [.. _listings.Select(listing => listing.Task)];
        }
        Task.WaitAll(running);
    }

    private Listing Start(StoredMessages stored, ExtentKey place, ulong until)
    {
        var listing = new Listing(place, until);
        _listings.Add(listing);
        listing.Task = Task.Factory.StartNew(() => Run(stored, listing), TaskCreationOptions.LongRunning);
        return listing;
    }

    private void Run(StoredMessages stored, Listing listing)
    {
        long startMicros = clock.MonotonicMicros;
        ListedGap? gap = null;
        try
        {
            gap = stored.ListGap(listing.Place, listing.Until);
        }
        catch (Exception error)
        {
            failed(error);
        }
        lock (_lock)
        {
            long now = clock.MonotonicMicros;
            listing.Gap = gap;
            listing.ExpiresMicros =
                now + (gap is null ? RetryMicros : Math.Max(ValidMicrosMin, 2 * (now - startMicros)));
        }
    }

    private sealed class Listing(ExtentKey place, ulong until)
    {
        public ExtentKey Place => place;

        public ulong Until => until;

        public Task Task { get; set; } = Task.CompletedTask;

        /// <summary>Null while it runs, and if it has failed.</summary>
        public ListedGap? Gap { get; set; }

        public long? ExpiresMicros { get; set; }

        public bool IsRunning => ExpiresMicros is null;

        public bool Covers(ExtentKey asked) => asked with { First = place.First } == place
            && asked.First >= place.First && asked.First < (Gap?.Until ?? until);
    }
}
