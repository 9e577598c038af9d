using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>What a subscriber has found after its cursor in one partition.</summary>
/// <param name="Index">The index of that partition in the cursor.</param>
/// <param name="Messages">The matching messages before <paramref name="Next"/>.</param>
/// <param name="Next">Where the cursor continues once they are sent, or the gap is reported.</param>
/// <param name="HeldBytes">The memory of the pages in which the messages lie.</param>
/// <param name="IsGap">Whether the messages before <paramref name="Next"/> are no longer kept.</param>
internal sealed record MatchedPage(
    int Index, List<StoredMessage> Messages, ulong Next, int HeldBytes = 0, bool IsGap = false)
{
    /// <summary>The same without the messages from an offset on.</summary>
    public MatchedPage Before(ulong until) => IsGap || Next <= until
        ? this
        : this with { Messages = Messages.FindAll(message => (ulong)message.Offset < until), Next = until };
}

/// <summary>
/// Reads the messages that match a filter. It scans the topic while it is behind the window of its dispatcher, then
/// reads that window, and sleeps at its end. It has no queue, so a slow one costs no memory. For one caller at a time.
/// </summary>
internal sealed class Subscriber(
    TopicDispatchers port, TopicDispatcher dispatcher, SubscriberSeat seat, MessageFilter filter) : IDisposable
{
    // Turns share the processors. A read that takes longer waits for a disk or a server, and must not hold up others.
    private static readonly TimeSpan TurnMax = TimeSpan.FromMilliseconds(50);

    private ITimer? _alarm;
    private long _alarmAtMs = long.MaxValue;
    private CancellationTokenRegistration _registration;
    private int _nextIndex;
    private int _examinedWithoutTurn;

    /// <summary>The subscriber moves it past what does not match, and the caller past what it has sent.</summary>
    public TopicCursor Cursor => seat.Cursor;

    /// <summary>Whether it has examined messages or reached the end, so that a gap is not just its start.</summary>
    public bool HasBegun { get; private set; }

    /// <summary>Whether messages are known to follow the cursor; they need not match.</summary>
    public bool HasMore => dispatcher.FindUnread(Cursor) is not null;

    /// <summary>If set, it is kept at the highest horizon of compaction that was seen in each partition.</summary>
    public ulong[]? Horizons { get; set; }

    private TimeProvider Time => port.Options.Time;

    /// <summary>The next matching messages, or a gap; null if the time has passed without either.</summary>
    /// <exception cref="TopicGoneException">The topic is gone.</exception>
    /// <exception cref="ChorusClientException">This server cannot deliver.</exception>
    public async ValueTask<MatchedPage?> NextAsync(uint pageBytes, TimeSpan wait, CancellationToken cancellation)
    {
        long start = Time.GetTimestamp();
        try
        {
            while (true)
            {
                cancellation.ThrowIfCancellationRequested();
                TopicBoundary? boundary = Cursor.NextOf(dispatcher.Boundaries);
                if (FindUnread(boundary) is { } index)
                {
                    _nextIndex = index + 1;
                    MatchedPage page = await StepAsync(index, pageBytes, cancellation).ConfigureAwait(false);
                    page = page.Before(boundary.EndOf(index));
                    HasBegun |= !page.IsGap;
                    if (page.IsGap || page.Messages.Count > 0)
                        return page;
                    Cursor.Offsets[index] = page.Next;
                }
                TimeSpan left = wait - Time.GetElapsedTime(start);
                if (left < TimeSpan.FromMilliseconds(1))
                    return null;
                await SleepAsync(left, cancellation).ConfigureAwait(false);
            }
        }
        finally
        {
            if (Horizons is not null)
                dispatcher.RaiseHorizons(Horizons);
        }
    }

    /// <summary>
    /// Sleeps until there may be a match, and at most for a time; it may end earlier. Unlike a wait within
    /// <see cref="NextAsync"/>, it keeps no new object alive. It throws the same exceptions.
    /// </summary>
    public ValueTask SleepAsync(TimeSpan wait, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        if (HasMore || wait <= TimeSpan.Zero)
            return default;
        HasBegun = true;
        _examinedWithoutTurn = 0;
        SetAlarm(wait);
        if (_registration.Token != cancellation)
        {
            _registration.Dispose();
            _registration = cancellation.UnsafeRegister(_ => dispatcher.Interrupt(seat), null);
        }
        return dispatcher.SleepAsync(seat);
    }

    public void Dispose()
    {
        _alarm?.Dispose();
        _registration.Dispose();
        dispatcher.Remove(seat);
    }

    // Keys move at a boundary, so a partition that has reached it waits for the others.
    private int? FindUnread(TopicBoundary? boundary)
    {
        if (boundary is null)
            return dispatcher.FindUnread(Cursor, _nextIndex);
        int index = _nextIndex % Cursor.Offsets.Length;
        while (Cursor.Offsets[index] >= boundary.EndOf(index))
            index = (index + 1) % Cursor.Offsets.Length;
        return index;
    }

    // An earlier alarm stays, because waking once in vain costs less than a timer for each message.
    private void SetAlarm(TimeSpan wait)
    {
        long dueMs = Time.NowMs() + (long)wait.TotalMilliseconds;
        if (Volatile.Read(ref _alarmAtMs) <= dueMs)
            return;
        _alarm?.Dispose();
        Volatile.Write(ref _alarmAtMs, dueMs);
        _alarm = Time.CreateTimer(Ring, null, wait, Timeout.InfiniteTimeSpan);
    }

    private void Ring(object? state)
    {
        Volatile.Write(ref _alarmAtMs, long.MaxValue);
        dispatcher.Interrupt(seat);
    }

    // One that has just been woken takes no turn, so it does not wait for those that resume.
    private ValueTask<MatchedPage> StepAsync(int index, uint pageBytes, CancellationToken cancellation) =>
        _examinedWithoutTurn < port.Options.StepMessages && TryReadMemory(index, pageBytes) is { } page
            ? new(page)
            : ScanAsync(index, pageBytes, cancellation);

    // Null if the next page must be fetched.
    private MatchedPage? TryReadMemory(int index, uint pageBytes)
    {
        var step = new MatchStep(filter, Cursor.Offsets[index], pageBytes);
        while (!step.IsFull && step.Comparisons < port.Options.StepMessages
            && dispatcher.GroupAt(Cursor.PartitionAt(index), step.Next) is { } group)
            step.Read(group, seat.Patterns);
        return step.Next == Cursor.Offsets[index] ? null : Finish(index, step);
    }

    private MatchedPage Examine(int index, WindowPage page, uint pageBytes)
    {
        var step = new MatchStep(filter, Cursor.Offsets[index], pageBytes);
        step.Scan(page);
        return Finish(index, step);
    }

    private MatchedPage Finish(int index, MatchStep step)
    {
        int partition = Cursor.PartitionAt(index);
        Horizons?[partition] = Math.Max(Horizons[partition], step.Horizon);
        _examinedWithoutTurn = Math.Min(_examinedWithoutTurn + step.Comparisons, port.Options.StepMessages);
        return new MatchedPage(index, step.Matches, step.Next, step.HeldBytes);
    }

    private async ValueTask<MatchedPage> ScanAsync(int index, uint pageBytes, CancellationToken cancellation)
    {
        if (dispatcher.GroupAt(Cursor.PartitionAt(index), Cursor.Offsets[index]) is not null)
        {
            await port.Turns.TakeAsync(cancellation).ConfigureAwait(false);
            try
            {
                if (TryReadMemory(index, pageBytes) is { } page)
                    return page;
            }
            finally
            {
                port.Turns.Release();
            }
        }
        Task<MatchedPage> fetching;
        await dispatcher.FetchTurns.TakeAsync(cancellation).ConfigureAwait(false);
        try
        {
            cancellation.ThrowIfCancellationRequested();
            // Another subscriber may have fetched the page meanwhile.
            if (TryReadMemory(index, pageBytes) is { } page)
                return page;
            fetching = FetchAsync(index, pageBytes, cancellation);
            await ((Task)fetching).WaitAsync(TurnMax, Time, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        finally
        {
            dispatcher.FetchTurns.Release();
        }
        return await fetching.ConfigureAwait(false);
    }

    private async Task<MatchedPage> FetchAsync(int index, uint pageBytes, CancellationToken cancellation)
    {
        var fetch = new TopicFetch
        {
            TopicId = Cursor.TopicId,
            Partition = (uint)Cursor.PartitionAt(index),
            Offset = Cursor.Offsets[index],
            BytesMax = pageBytes,
        };
        FetchHints? hints = dispatcher.PrefersSharedScan((int)fetch.Partition, fetch.Offset) ? null : filter.ToHints();
        Task<ReadResult> reading = hints is null
            ? port.Reads.ReadAsync(dispatcher.Topic, fetch)
            : port.Reads.ReadIndexedAsync(dispatcher.Topic, fetch, hints);
        ReadResult read = await reading.WaitAsync(cancellation).ConfigureAwait(false);
        if (read.Outcome == ReadOutcome.Gap)
            return new MatchedPage(index, [], read.Next, IsGap: true);
        if (read.Outcome == ReadOutcome.TopicGone)
            throw new TopicGoneException(dispatcher.Topic);
        // The dispatcher has seen more, so this is another replica of the topic's shard, which is behind.
        if (read.Outcome == ReadOutcome.AtEnd)
            throw TopicException.Unavailable("the replica that has the topic is catching up");
        if (read.Outcome != ReadOutcome.Messages)
            throw read.ToException();
        var page = new WindowPage(read, Time.NowMs());
        // A narrowed page lacks the messages of the other subscribers.
        if (!read.Page.Head.Narrowed)
            dispatcher.Share(page);
        return Examine(index, page, pageBytes);
    }
}
