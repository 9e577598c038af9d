using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Microsoft.AspNetCore.Http;

namespace Chorus.Web;

/// <summary>
/// One response with messages. It holds the pages of one fetch, which count against the budget, and fetches again only
/// when the client has taken them.
/// </summary>
internal sealed class MessageResponse(
    HttpContext context, ITopicPages pages, TopicDispatchers dispatchers, BodyBudget budget, string topic,
    CancellationToken stop)
{
    private const int PageBytes = 128 << 10;
    private const int SmallPageBytes = BodyBudget.SmallBytes / 2;
    private const int JsonBytesMax = 4 << 20;

    // A keep-alive waits this long for the current step of a scan, after which it can carry the position.
    private static readonly TimeSpan ScanGrace = TimeSpan.FromSeconds(2);

    private readonly PieceWriter _writer = new(context.Response, stop);
    private readonly long _startedAt = Stopwatch.GetTimestamp();

    // Present once the topic is open.
    private TableGuard? _table;
    private ArchiveDoubt? _doubt;
    private bool _isStream;
    private bool _waits;
    private long? _limit;
    private long _count;
    private long _bytes;

    // The progress of the last id. Keeping its text would leave one more object for each stream to the collector.
    private ulong? _sentProgress;

    // Until then, a reader of the oldest messages misses nothing by a gap.
    private bool _hasLeftStart;

    public required TopicPlace From { get; set; }

    public int? Partition { get; init; }

    /// <summary>Leaves messages out. In a backlog they count towards the limits, which thus bound a search.</summary>
    public MessageFilter? Filter { get; init; }

    /// <summary>How long its ticket is still valid; null without one.</summary>
    public TimeSpan? Lifetime { get; init; }

    /// <summary>See <see cref="MessageJson.Of"/>.</summary>
    public int? Shorten { get; init; }

    /// <summary>Whether a part of the body is written, so that the status cannot change.</summary>
    public bool HasBegun { get; private set; }

    private bool IsHead => HttpMethods.IsHead(context.Request.Method);

    private bool IsFull => _count >= _limit || (!_isStream && _bytes >= JsonBytesMax);

    private uint NextPageBytes => (uint)(budget.IsHalfUsed ? SmallPageBytes : PageBytes);

    private bool HasExpired => Stopwatch.GetElapsedTime(_startedAt) >= Lifetime - TimeSpan.FromMilliseconds(1);

    /// <summary>Sends the messages that there are as JSON; if there are none, it waits for the first.</summary>
    public async Task PageAsync(long limit, TimeSpan wait)
    {
        _limit = limit;
        _waits = wait > TimeSpan.Zero;
        TimeSpan Left() =>
            HasBegun || IsHead ? TimeSpan.Zero : WithinLifetime(wait - Stopwatch.GetElapsedTime(_startedAt));

        CursorReader? reader = await TryOpenAsync().ConfigureAwait(false);
        while (reader is null)
        {
            if (Left() <= TimeSpan.Zero)
                throw DoubtJson.NoTopic(topic, pages.DoubtAbout(topic) ?? _doubt);
            reader = await TryOpenLaterAsync().ConfigureAwait(false);
        }
        context.Response.ContentType = "application/json; charset=utf-8";
        if (IsHead)
            return;
        bool hasMore = false;
        try
        {
            await FillPageAsync(() => CopyAsync(reader, Filter is null ? Left() : default)).ConfigureAwait(false);
            if (Filter is not null && !reader.HasMore && Left() > TimeSpan.Zero)
            {
                // The limits have bounded the search of the backlog. From here on, only matches count.
                _count = 0;
                _bytes = 0;
                using Subscriber subscriber = Subscribe(reader, Filter);
                await FillPageAsync(() => DeliverAsync(subscriber, reader, Left())).ConfigureAwait(false);
                hasMore = subscriber.HasMore;
            }
        }
        catch (Exception error) when ((HasBegun || _count > 0) && Problem.Of(error) is not null)
        {
            // The cursor ends before the problem, so the next request meets it.
        }
        _writer.Write(HasBegun ? "" : "{\"messages\":[");
        _writer.Write($"],\"cursor\":\"{TextOf(reader.Cursor)}\",");
        if (reader.Cursor.Only is not null)
            _writer.Write($"\"next_offset\":{reader.Cursor.Offsets[0]},");
        if ((pages.DoubtAbout(topic) ?? _doubt) is { } doubt)
            _writer.Write($"\"{DoubtJson.Field}\":{Json.TextOf(DoubtJson.Of(doubt))},");
        _writer.Write($"\"more\":{(hasMore || reader.HasMore ? "true" : "false")}}}\n");
    }

    /// <summary>Sends events until the limit is reached, the client goes, or an event has said why it ends.</summary>
    public async Task StreamAsync(long? limit)
    {
        _isStream = true;
        _waits = true;
        _limit = limit;
        PieceWriter.BeginEvents(context.Response);
        if (IsHead)
            return;
        CursorReader? reader = null;
        try
        {
            reader = await TryOpenAsync().ConfigureAwait(false);
            while (reader is null && !HasExpired)
            {
                if (!HasBegun)
                    WritePosition(From.Resume);
                await FlushEventsAsync(null).ConfigureAwait(false);
                reader = await TryOpenLaterAsync().ConfigureAwait(false);
            }
            if (reader is not null)
                await FollowAsync(reader).ConfigureAwait(false);
            // Without the position, a client that reconnects would pass the same messages again, and never get further.
            if (IsFull)
                WritePositionIfMoved(reader?.Cursor);
            else
                WriteEnd("expired", TicketGate.ProblemOf(TicketException.Expired()), reader?.Cursor);
        }
        // A browser reconnects after a stream that ends, but never after a status: that is for lasting problems.
        catch (Exception error) when (Problem.For(context, error) is { } problem && (HasBegun || problem.Status >= 500))
        {
            if (problem.Status >= 500)
                WriteEnd("unavailable", problem, reader?.Cursor);
            else
                WriteEnd("gone", problem, null);
        }
    }

    private async Task FillPageAsync(Func<ValueTask<bool>> addPage)
    {
        // One commit can then cover the partitions of a response.
        for (int i = 0; i < TopicLimits.StepsMax && !IsFull && !HasExpired; i++)
        {
            if (!await addPage().ConfigureAwait(false))
                break;
        }
    }

    private async Task FollowAsync(CursorReader reader)
    {
        // A limit also counts the messages that are left out, which a subscriber never sees.
        using Subscriber? subscriber = Filter is not null && _limit is null ? Subscribe(reader, Filter) : null;
        WritePositionIfMoved(reader.Cursor);
        await FlushEventsAsync(reader.Cursor).ConfigureAwait(false);
        while (!IsFull && !HasExpired)
        {
            TimeSpan wait = WithinLifetime(_writer.UntilKeepAlive);
            if (subscriber is null)
            {
                await CopyAsync(reader, wait).ConfigureAwait(false);
            }
            else
            {
                await subscriber.SleepAsync(wait, stop).ConfigureAwait(false);
                await DeliverAsync(subscriber, reader, TimeSpan.Zero).ConfigureAwait(false);
            }
            await FlushEventsAsync(reader.Cursor).ConfigureAwait(false);
        }
    }

    private TimeSpan WithinLifetime(TimeSpan wait)
    {
        TimeSpan? left = Lifetime - Stopwatch.GetElapsedTime(_startedAt);
        return left < wait ? left.Value : wait;
    }

    private Subscriber Subscribe(CursorReader reader, MessageFilter filter)
    {
        Subscriber subscriber = dispatchers.Subscribe(topic, _table!.Topic, reader.Cursor, filter);
        _table.Watch(subscriber);
        return subscriber;
    }

    private async ValueTask<CursorReader?> TryOpenLaterAsync()
    {
        bool exists = await dispatchers.Reads.AwaitCreationAsync(topic).WaitAsync(stop).ConfigureAwait(false);
        bool mayMissIt = !exists && _isStream && pages.DoubtAbout(topic) is not null;
        return exists || mayMissIt ? await TryOpenAsync().ConfigureAwait(false) : null;
    }

    // Null if the topic does not exist yet.
    private async ValueTask<CursorReader?> TryOpenAsync()
    {
        (TopicInfo? info, _doubt) = await pages.FindCurrentAsync(topic, IsPlausible, stop).ConfigureAwait(false);
        if (info is null)
        {
            NoteAbsence();
            return null;
        }
        if (_doubt is not null && !CanBeginDespite(_doubt, info))
            throw _doubt.ToException();
        TopicPlace from = From with { IsEndConfirmed = _doubt is null && From.IsAheadOf(info, Partition) };
        TopicCursor cursor = await from.FindAsync(pages, topic, info, Partition, stop).ConfigureAwait(false);
        _table = new TableGuard(info, pages.IsArchive);
        _table.Admit(cursor, From.Cursor?.Origin ?? CursorOrigin.Any);
        return new CursorReader(dispatchers.Reads, topic, info, cursor);
    }

    private bool IsPlausible(TopicInfo? info) => !From.IsAheadOf(info, Partition);

    private void NoteAbsence()
    {
        if (_doubt is null)
        {
            if (From.Cursor is not null)
                throw TopicProblems.Gone(topic);
            // All its messages will be new.
            if (From.IsEnd)
                From = TopicPlace.Parse("0");
            return;
        }
        // The topic may be old, or may be created while the client reconnects. Only a time is right in both cases.
        if (From.IsEnd)
            From = TopicPlace.Since(DateTimeOffset.UtcNow - Stopwatch.GetElapsedTime(_startedAt));
        if (_isStream)
            throw _doubt.ToException();
    }

    // A Logger that is cut off serves its history, and each page says so. But a reader that it put at the end of that
    // history would later get old messages as new ones, and one that it told of a changed topic would start over.
    private bool CanBeginDespite(ArchiveDoubt doubt, TopicInfo info)
    {
        if (From.IsAheadOf(info, Partition))
            return !_isStream && From.Cursor is null;
        return !From.MayBeMissed(doubt) || (doubt.AllowsAnswer && !_waits);
    }

    // Writes the next page or gap; false if none has come.
    private async ValueTask<bool> CopyAsync(CursorReader reader, TimeSpan wait)
    {
        if (await reader.NextAsync(NextPageBytes, wait, stop).ConfigureAwait(false) is not var (index, read))
            return false;
        _table!.Note(read);
        if (read.Outcome == ReadOutcome.Gap)
        {
            SkipGap(reader, index, read.Next);
            return true;
        }
        _hasLeftStart = true;
        foreach (StoredMessage message in read.Messages())
        {
            if (Filter is null || Filter.Matches(message))
                await WriteAsync(message, reader.Cursor, index, reader.HeldBytes).ConfigureAwait(false);
            else
                Pass(message, reader.Cursor, index, sentBytes: 0);
            if (IsFull)
                break;
        }
        budget.Hold(context, 0);
        return true;
    }

    // The same for a subscriber, which shares the cursor of the reader.
    private async ValueTask<bool> DeliverAsync(Subscriber subscriber, CursorReader reader, TimeSpan wait)
    {
        ValueTask<MatchedPage?> next = subscriber.NextAsync(NextPageBytes, wait, stop);
        if (_isStream && !next.IsCompleted)
            next = KeepAliveDuringAsync(next.AsTask());
        if (await next.ConfigureAwait(false) is not { } page || HasExpired)
            return false;
        _hasLeftStart |= subscriber.HasBegun;
        if (page.IsGap)
        {
            SkipGap(reader, page.Index, page.Next);
            return true;
        }
        if (budget.IsHalfUsed && page.HeldBytes > SmallPageBytes)
            page = CopyFirstMatches(page);
        int sent = 0;
        for (; sent < page.Messages.Count && !IsFull; sent++)
            await WriteAsync(page.Messages[sent], reader.Cursor, page.Index, page.HeldBytes).ConfigureAwait(false);
        if (sent == page.Messages.Count)
            reader.Cursor.Offsets[page.Index] = page.Next;
        budget.Hold(context, 0);
        return true;
    }

    // These keep-alives carry no position, because the scan owns the cursor until it ends.
    private async ValueTask<MatchedPage?> KeepAliveDuringAsync(Task<MatchedPage?> scan)
    {
        try
        {
            while (true)
            {
                TimeSpan wait = TimeSpan.FromTicks(Math.Max(0, _writer.UntilKeepAlive.Ticks));
                await ((Task)scan).WaitAsync(wait + ScanGrace, dispatchers.Options.Time)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (scan.IsCompleted)
                    return await scan.ConfigureAwait(false);
                _writer.Write(":\n\n");
                await _writer.FlushAsync().ConfigureAwait(false);
            }
        }
        finally
        {
            // After a failed write too, the subscriber must not be disposed during its scan.
            await ((Task)scan).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // Other readers fetch small pages when memory is short, but a subscriber gets those of the window. Without a copy,
    // each slow subscriber would be charged for a whole page, until the budget refused all others.
    private static MatchedPage CopyFirstMatches(MatchedPage page)
    {
        List<StoredMessage> copies = [];
        int bytes = 0;
        foreach (StoredMessage message in page.Messages)
        {
            if (copies.Count > 0 && bytes + message.Bytes.Length > SmallPageBytes)
                return new MatchedPage(page.Index, copies, (ulong)message.Offset, bytes);
            copies.Add(message with { Bytes = message.Bytes.ToArray() });
            bytes += message.Bytes.Length;
        }
        return new MatchedPage(page.Index, copies, page.Next, bytes);
    }

    private async ValueTask WriteAsync(StoredMessage message, TopicCursor cursor, int index, long pageBytes)
    {
        // The pages of a Logger do not say whether their topic is compacted.
        byte[] json = MessageJson.Of(_table!.IsCompacted ? message with { IsCompacted = true } : message, Shorten);
        budget.Hold(context, pageBytes + json.Length);
        Pass(message, cursor, index, json.Length);
        if (_isStream)
        {
            _sentProgress = cursor.Progress;
            _writer.Write($"id: {TextOf(cursor)}\ndata: ");
        }
        else
        {
            _writer.Write(HasBegun ? "," : "{\"messages\":[\n");
        }
        HasBegun = true;
        await _writer.WriteAsync(json).ConfigureAwait(false);
        _writer.Write(_isStream ? "\n" : "");
    }

    private void Pass(StoredMessage message, TopicCursor cursor, int index, int sentBytes)
    {
        cursor.Offsets[index] = (ulong)message.Offset + 1;
        _bytes += Math.Max(sentBytes, message.Bytes.Length);
        _count++;
    }

    private string TextOf(TopicCursor cursor)
    {
        _table!.Mark(cursor);
        return cursor.ToString();
    }

    private void SkipGap(CursorReader reader, int index, ulong until)
    {
        TopicCursor cursor = reader.Cursor;
        bool lacksKeys = pages.IsArchive && _table!.IsCompacted;
        if (!From.IsOldest || _hasLeftStart || (lacksKeys && From.IsStart))
        {
            _table!.Mark(cursor);
            TopicCursor after = reader.AfterGap(index, until, inAllPartitions: false);
            // A stream has an event for each gap.
            TopicCursor afterAll = reader.AfterGap(index, until, inAllPartitions: !_isStream);
            Problem gap = TopicProblems.Gap(topic, index, cursor, after, afterAll);
            if (lacksKeys)
                gap = gap with { Cure = "The topic is compacted, so keys may be missing here. Read it from a replica" };
            if (!_isStream)
                throw new ProblemException(gap);
            _sentProgress = after.Progress;
            _writer.Write($"event: gap\nid: {after}\ndata: {gap.ToJson()}\n\n");
        }
        cursor.Offsets[index] = until;
    }

    // With data, because many libraries ignore an id without it.
    private void WritePosition(string position)
    {
        HasBegun = true;
        _writer.Write($"event: position\nid: {position}\ndata: {{\"cursor\":\"{position}\"}}\n\n");
    }

    private void WritePositionIfMoved(TopicCursor? cursor)
    {
        if (cursor is null || cursor.Progress == _sentProgress)
            return;
        _sentProgress = cursor.Progress;
        WritePosition(TextOf(cursor));
    }

    // The position saves the next server from scanning what was left out here.
    private void WriteEnd(string name, Problem problem, TopicCursor? cursor)
    {
        WritePositionIfMoved(cursor);
        // A first event without an id would make an EventSource forget the id with which it has come.
        string id = HasBegun ? "" : $"id: {From.Resume}\n";
        _writer.Write($"event: {name}\n{id}data: {problem.ToJson()}\n\n");
    }

    // Sends what was written, or else a keep-alive if one is due. An empty flush would only postpone that.
    private ValueTask FlushEventsAsync(TopicCursor? cursor)
    {
        if (_writer.HasUnflushed)
            return _writer.FlushAsync();
        if (_writer.UntilKeepAlive > TimeSpan.Zero)
            return default;
        WritePositionIfMoved(cursor);
        if (!_writer.HasUnflushed)
            _writer.Write(":\n\n");
        return _writer.FlushAsync();
    }
}
