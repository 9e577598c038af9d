using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>
/// Follows the end of one topic for all its subscribers at a port, keeps the recent pages in a window, and wakes those
/// whose keys occur in a new page. It waits for no subscriber. Thread-safe.
/// </summary>
/// <remarks>
/// The cursor of a sleeping subscriber is not updated. Instead, this rule holds: between that cursor and the end of the
/// window there is neither a gap nor a message that the subscriber wants. A subscriber falls asleep only at the end,
/// and is woken before a page with one of its keys, or a gap, moves that end. Both happen under one lock. Waking can
/// therefore always move the cursor to the end of the window. See docs/design/subscriptions.md.
/// </remarks>
internal sealed class TopicDispatcher
{
    private const uint PageBytes = 128 << 10;

    private const int CrowdSubscribersMin = 4;
    private const int CrowdMessagesMax = 128_000;

    // Long polls leave after each response, and streams when their link breaks. Both return to the window.
    private const long LingerMs = 30_000;

    // Longer than the wait of a fetch, whose response says whether the server is cut off.
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(1.5 * SharedReads.WaitMs);

    private readonly Lock _lock = new();
    private readonly DispatchOptions _options;
    private readonly CursorReader _reader;
    private readonly PageWindow _window;
    private readonly ScannedPages _scanned;
    private readonly SubscriberIndex _seats = new();
    private long _usedAtMs;
    private bool _isClosed;
    private Task? _failure;

    /// <summary>Begins at the end of the topic, with its first subscriber.</summary>
    public TopicDispatcher(
        SharedReads reads, string name, TopicInfo topic, SubscriberSeat first, DispatchOptions options)
    {
        Topic = name;
        Boundaries = topic.Boundaries;
        _options = options;
        var end = new TopicCursor(topic.Id, null, [.. topic.Partitions.Select(range => range.End)]);
        _reader = new CursorReader(reads, name, topic, end);
        _window = new PageWindow(topic, options);
        _scanned = new ScannedPages(topic, _window, options);
        FetchTurns = new ScanTurns(options);
        _seats.Add(first);
    }

    public string Topic { get; }

    public IReadOnlyList<TopicBoundary> Boundaries { get; }

    /// <summary>For pages that must be fetched. Each topic has its own turns, because its source may hang.</summary>
    public ScanTurns FetchTurns { get; }

    /// <summary>Follows the topic until that fails, or it has had no subscriber for a while. It never throws.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        try
        {
            while (Maintain())
            {
                if (await _reader.NextAsync(PageBytes, Tick, stop).ConfigureAwait(false) is not var (index, read))
                    continue;
                if (read.Outcome == ReadOutcome.Gap)
                    Skip(index, read.Next);
                else
                    Append(new WindowPage(read, _options.Time.NowMs()));
                _reader.Cursor.Offsets[index] = read.Next;
            }
        }
        catch (Exception error)
        {
            Fail(error);
        }
        // After a failure, the subscribers still get what is in the window.
        while (Maintain() && !stop.IsCancellationRequested)
            await Task.Delay(Tick, _options.Time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            _window.Clear();
            _scanned.Clear();
        }
    }

    /// <summary>Adds a subscriber; false if this dispatcher no longer follows the topic.</summary>
    public bool TryAdd(SubscriberSeat seat, TopicInfo topic)
    {
        lock (_lock)
        {
            if (_isClosed)
                return false;
            _window.Note(topic);
            _scanned.Note(topic);
            _seats.Add(seat);
            return true;
        }
    }

    public void Remove(SubscriberSeat seat)
    {
        long nowMs = _options.Time.NowMs();
        lock (_lock)
        {
            _seats.Remove(seat);
            _usedAtMs = nowMs;
        }
    }

    /// <summary>The first index of a cursor, from a start and around, that is before the end; null: none is.</summary>
    public int? FindUnread(TopicCursor cursor, int start = 0)
    {
        lock (_lock)
            return _window.FindUnread(cursor, start);
    }

    /// <summary>The group of pages that has an offset; null if that is not in memory.</summary>
    public PageGroup? GroupAt(int partition, ulong offset)
    {
        lock (_lock)
            return _window.GroupAt(partition, offset) ?? _scanned.GroupAt(partition, offset);
    }

    /// <summary>
    /// Whether many subscribers wait to fetch, and the backlog from an offset is short. One scan for all of them then
    /// costs less than a lookup in the source's index for each.
    /// </summary>
    public bool PrefersSharedScan(int partition, ulong offset)
    {
        if (FetchTurns.Waiting < CrowdSubscribersMin)
            return false;
        lock (_lock)
            return _window.EndOf(partition) <= offset + (ulong)(CrowdMessagesMax / _reader.Cursor.Offsets.Length);
    }

    /// <summary>Offers a page that a subscriber has fetched to the others.</summary>
    public void Share(WindowPage page)
    {
        lock (_lock)
            _scanned.Add(page);
    }

    /// <inheritdoc cref="PageWindow.RaiseHorizons"/>
    public void RaiseHorizons(Span<ulong> horizons)
    {
        lock (_lock)
            _window.RaiseHorizons(horizons);
    }

    /// <summary>Lets a subscriber sleep, which must leave its cursor alone until the task ends.</summary>
    /// <exception cref="TopicGoneException">Nothing more will come.</exception>
    /// <exception cref="ChorusClientException">This server cannot deliver.</exception>
    public ValueTask SleepAsync(SubscriberSeat seat)
    {
        lock (_lock)
        {
            // A page may have come since the subscriber has looked.
            if (_window.FindUnread(seat.Cursor, 0) is not null)
                return default;
            if (_failure is not null)
                return new ValueTask(_failure);
            if (!seat.IsInterrupted)
                return seat.SleepAsync();
            seat.IsInterrupted = false;
            return default;
        }
    }

    /// <summary>Ends the sleep of a subscriber, or else its next one.</summary>
    public void Interrupt(SubscriberSeat seat)
    {
        lock (_lock)
        {
            seat.IsInterrupted = !seat.IsAsleep;
            Wake(seat);
        }
    }

    private void Append(WindowPage page)
    {
        lock (_lock)
        {
            foreach (SubscriberSeat seat in _seats.ListedFor(page))
                Wake(seat);
            _window.Add(page);
        }
    }

    // Nobody knows which keys the gap had. Each subscriber is then behind the window, and finds the gap by its scan.
    private void Skip(int partition, ulong until)
    {
        lock (_lock)
        {
            WakeAll();
            _window.SkipTo(partition, until);
        }
    }

    private void Fail(Exception error)
    {
        lock (_lock)
        {
            _failure = Task.FromException(error);
            _isClosed = true;
            WakeAll();
        }
    }

    private void WakeAll()
    {
        foreach (SubscriberSeat seat in _seats.All)
            Wake(seat);
    }

    private void Wake(SubscriberSeat seat)
    {
        if (!seat.IsAsleep)
            return;
        TopicCursor cursor = seat.Cursor;
        // A cursor from a faster server may be ahead of the window.
        for (int i = 0; i < cursor.Offsets.Length; i++)
            cursor.Offsets[i] = Math.Max(cursor.Offsets[i], _window.EndOf(cursor.PartitionAt(i)));
        _options.Post(seat.EndSleep());
    }

    // Returns whether the dispatcher is still needed.
    private bool Maintain()
    {
        long nowMs = _options.Time.NowMs();
        lock (_lock)
        {
            _window.Evict(nowMs);
            _scanned.Evict(nowMs);
            if (_seats.All.Count > 0)
                return true;
            _isClosed |= nowMs - _usedAtMs >= LingerMs;
            return !_isClosed;
        }
    }
}
