using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Microsoft.AspNetCore.Http;

namespace Chorus.Web;

/// <summary>
/// One response with messages. It holds the pages of one fetch, which count against the budget, and fetches again only
/// when the client has taken them.
/// </summary>
internal sealed class MessageResponse(
    HttpContext context, ITopicPages pages, SharedReads reads, BodyBudget budget, string topic,
    CancellationToken stop)
{
    private const int PageBytes = 128 << 10;
    private const int JsonBytesMax = 4 << 20;

    private static readonly TimeSpan CreationPause = TimeSpan.FromMilliseconds(500);

    private readonly PieceWriter _writer = new(context.Response, stop);

    // Present once the topic is open.
    private TableGuard? _table;
    private bool _isStream;
    private long _count;
    private long _bytes;

    public required TopicPlace From { get; set; }

    public int? Partition { get; init; }

    /// <summary>Leaves messages out. They still count towards the limits, which thus bound a search.</summary>
    public MessageFilter? Filter { get; init; }

    /// <summary>See <see cref="MessageJson.Of"/>.</summary>
    public int? Shorten { get; init; }

    /// <summary>Whether a part of the body is written, so that the status cannot change.</summary>
    public bool HasBegun { get; private set; }

    private bool IsHead => HttpMethods.IsHead(context.Request.Method);

    /// <summary>Sends the messages that there are as JSON; if there are none, it waits for the first.</summary>
    public async Task PageAsync(long limit, TimeSpan wait)
    {
        long start = Stopwatch.GetTimestamp();
        TimeSpan Left() => _count > 0 || IsHead ? TimeSpan.Zero : wait - Stopwatch.GetElapsedTime(start);
        CursorReader? reader;
        while ((reader = await TryOpenAsync().ConfigureAwait(false)) is null)
        {
            if (Left() <= TimeSpan.Zero)
                throw TopicProblems.NoTopic(topic);
            await Task.Delay(CreationPause, stop).ConfigureAwait(false);
        }
        context.Response.ContentType = "application/json; charset=utf-8";
        if (IsHead)
            return;
        try
        {
            // One commit can then cover the partitions of a response.
            for (int i = 0; i < TopicLimits.StepsMax && _count < limit && _bytes < JsonBytesMax; i++)
            {
                if (!await CopyAsync(reader, limit, Left()).ConfigureAwait(false))
                    break;
            }
        }
        catch (Exception error) when ((HasBegun || _count > 0) && Problem.Of(error) is not null)
        {
            // The cursor ends before the problem, so the next request meets it.
        }
        _writer.Write(HasBegun ? "" : "{\"messages\":[");
        _writer.Write($"],\"cursor\":\"{reader.Cursor}\",");
        if (reader.Cursor.Only is not null)
            _writer.Write($"\"next_offset\":{reader.Cursor.Offsets[0]},");
        _writer.Write($"\"more\":{(reader.HasMore ? "true" : "false")}}}\n");
    }

    /// <summary>Sends events until the limit is reached, the client goes, or an event has said why it ends.</summary>
    public async Task StreamAsync(long limit)
    {
        _isStream = true;
        PieceWriter.BeginEvents(context.Response);
        if (IsHead)
            return;
        try
        {
            CursorReader? reader;
            while ((reader = await TryOpenAsync().ConfigureAwait(false)) is null)
            {
                if (!HasBegun)
                    await WritePositionAsync(From.Resume).ConfigureAwait(false);
                await KeepAliveAsync().ConfigureAwait(false);
                await Task.Delay(CreationPause, stop).ConfigureAwait(false);
            }
            await WritePositionAsync($"{reader.Cursor}").ConfigureAwait(false);
            while (_count < limit)
            {
                if (await CopyAsync(reader, limit, _writer.UntilKeepAlive).ConfigureAwait(false))
                    await _writer.FlushAsync().ConfigureAwait(false);
                await KeepAliveAsync().ConfigureAwait(false);
            }
        }
        // A browser reconnects after a stream that ends, but never after a status: that is for lasting problems.
        catch (Exception error) when (Problem.Of(error) is { } problem && (HasBegun || problem.Status >= 500))
        {
            _writer.Write($"event: {(problem.Status >= 500 ? "unavailable" : "gone")}\ndata: {problem.ToJson()}\n\n");
        }
    }

    // Null if the topic does not exist yet.
    private async ValueTask<CursorReader?> TryOpenAsync()
    {
        if (await pages.FindAsync(topic, stop).ConfigureAwait(false) is { } info)
        {
            TopicCursor cursor = await From.FindAsync(pages, topic, info, Partition, stop).ConfigureAwait(false);
            _table = new TableGuard(info, pages.IsArchive);
            _table.Admit(cursor, From.Cursor?.Origin ?? CursorOrigin.Any);
            return new CursorReader(reads, topic, info, cursor);
        }
        if (From.Cursor is not null && !pages.MayLag)
            throw TopicProblems.Gone(topic);
        // All its messages will be new.
        if (From.IsEnd)
            From = TopicPlace.Parse("0");
        return null;
    }

    // Writes the next page or gap; false if none has come.
    private async ValueTask<bool> CopyAsync(CursorReader reader, long limit, TimeSpan wait)
    {
        uint pageBytes = (uint)(budget.IsHalfUsed ? BodyBudget.SmallBytes / 2 : PageBytes);
        if (await reader.NextAsync(pageBytes, wait, stop).ConfigureAwait(false) is not var (index, read))
            return false;
        TopicCursor cursor = reader.Cursor;
        _table!.Note(read);
        if (read.Outcome == ReadOutcome.Gap)
        {
            SkipGap(reader, index, read.Next);
            return true;
        }
        foreach (StoredMessage message in read.Messages())
        {
            int sentBytes = 0;
            if (Filter is null || Filter.Matches(message))
                sentBytes = await WriteAsync(message, cursor, index, reader.HeldBytes).ConfigureAwait(false);
            else
                Pass(message, cursor, index);
            _bytes += Math.Max(sentBytes, message.Bytes.Length);
            if (++_count >= limit || (!_isStream && _bytes >= JsonBytesMax))
                break;
        }
        budget.Hold(context, 0);
        return true;
    }

    // Returns the length of its JSON.
    private async ValueTask<int> WriteAsync(StoredMessage message, TopicCursor cursor, int index, long pageBytes)
    {
        // The pages of a Logger do not say whether their topic is compacted.
        byte[] json = MessageJson.Of(_table!.IsCompacted ? message with { IsCompacted = true } : message, Shorten);
        budget.Hold(context, pageBytes + json.Length);
        Pass(message, cursor, index);
        _writer.Write(_isStream ? $"id: {cursor}\ndata: " : HasBegun ? "," : "{\"messages\":[\n");
        HasBegun = true;
        await _writer.WriteAsync(json).ConfigureAwait(false);
        _writer.Write(_isStream ? "\n" : "");
        return json.Length;
    }

    private void Pass(StoredMessage message, TopicCursor cursor, int index)
    {
        cursor.Offsets[index] = (ulong)message.Offset + 1;
        _table!.Mark(cursor);
    }

    private void SkipGap(CursorReader reader, int index, ulong until)
    {
        TopicCursor cursor = reader.Cursor;
        bool lacksKeys = pages.IsArchive && _table!.IsCompacted;
        if (!From.IsOldest || _count > 0 || (lacksKeys && From.IsStart))
        {
            TopicCursor after = reader.AfterGap(index, until, inAllPartitions: false);
            // A stream has an event for each gap.
            TopicCursor afterAll = reader.AfterGap(index, until, inAllPartitions: !_isStream);
            Problem gap = TopicProblems.Gap(topic, index, cursor, after, afterAll);
            if (lacksKeys)
                gap = gap with { Cure = "The topic is compacted, so keys may be missing here. Read it from a replica" };
            if (!_isStream)
                throw new ProblemException(gap);
            _writer.Write($"event: gap\nid: {after}\ndata: {gap.ToJson()}\n\n");
        }
        cursor.Offsets[index] = until;
    }

    // With data, because many libraries ignore an id without it.
    private ValueTask WritePositionAsync(string position)
    {
        HasBegun = true;
        _writer.Write($"event: position\nid: {position}\ndata: {{\"cursor\":\"{position}\"}}\n\n");
        return _writer.FlushAsync();
    }

    private ValueTask KeepAliveAsync()
    {
        if (_writer.UntilKeepAlive > TimeSpan.Zero)
            return default;
        _writer.Write(":\n\n");
        return _writer.FlushAsync();
    }
}
