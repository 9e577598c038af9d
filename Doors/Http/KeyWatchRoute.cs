using System.Diagnostics;
using System.Globalization;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Microsoft.AspNetCore.Http;

namespace Chorus.Doors;

/// <summary>
/// <c>GET /watch?prefix=&amp;from=INDEX</c>: the changes of keys as server-sent events, each once, in the order of the
/// log. A client that comes back goes on behind its last event.
/// </summary>
/// <remarks>
/// They come from the log, not from what the feed may lose. What the log no longer has is replaced by an event
/// <c>reset</c>, and by the state as events of their own.
/// </remarks>
internal sealed class KeyWatchRoute(KvClient store, ReplicaSurroundings replica)
{
    /// <summary>Most streams at the same time: each follows the log by itself.</summary>
    public const int StreamsMax = 64;

    private static readonly TimeSpan Quiet = TimeSpan.FromSeconds(15);

    private readonly string _own = replica.Options.Host.AdvertisedClientEndpoint.ToString();
    private int _streams;

    public async Task AnswerAsync(HttpContext context)
    {
        byte[] prefix = KeyRequest.BytesOf(context, "prefix");
        ulong? from = IndexOf(context.Request.Headers["Last-Event-ID"].FirstOrDefault())
            ?? IndexOf(context.Request.Query["from"].FirstOrDefault());
        if (Interlocked.Increment(ref _streams) > StreamsMax)
        {
            Interlocked.Decrement(ref _streams);
            throw new ProblemException(new Problem(
                StatusCodes.Status503ServiceUnavailable, "overloaded", "Too many streams",
                $"{StreamsMax} streams of changes are open here",
                "Ask another replica, or open one stream for a page"));
        }
        try
        {
            using var stop =
                CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, replica.Stop);
            await new Stream(context.Response, store, new KeyChangeLog(_own, replica.Loggers), prefix)
                .RunAsync(from, stop.Token).ConfigureAwait(false);
        }
        catch (ClientException)
        {
            // A browser comes back after a stream that ends, but never after another status than 200.
            await context.Response.WriteAsync(": the cluster has no leader; connect again\n\n").ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _streams);
        }
    }

    private static ulong? IndexOf(string? text) => string.IsNullOrEmpty(text) ? null
        : ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out ulong index) ? index
        : throw new ProblemException(Problem.BadRequest(
            $"'{text}' is no index of the log", "Leave it out to begin now"));

    private sealed class Stream(HttpResponse response, KvClient store, KeyChangeLog log, byte[] prefix)
    {
        private ulong _last;
        private ulong _told;
        private long _sentAt;

        public async Task RunAsync(ulong? from, CancellationToken stop)
        {
            response.ContentType = "text/event-stream";
            response.Headers.CacheControl = "no-store";
            // Or nginx keeps the events for minutes.
            response.Headers["X-Accel-Buffering"] = "no";
            // Before the first byte: a client that sees the stream open misses no later change, also after a break.
            _last = _told = from ?? await NowAsync(stop).ConfigureAwait(false);
            await SendAsync($": changes of keys\nid: {_told}\n\n", stop).ConfigureAwait(false);
            IAsyncEnumerable<KeyChange> changes = log.ReadFromAsync(_last + 1, stop);
            while (true)
            {
                try
                {
                    await TellAllAsync(changes, stop).ConfigureAwait(false);
                }
                catch (HistoryGapException gap)
                {
                    changes = log.ReadAsync(await TellStateAsync(gap, stop).ConfigureAwait(false), stop);
                }
                catch (UnknownOutcomeException unknown)
                {
                    await TellPresentAsync(unknown.Change, stop).ConfigureAwait(false);
                    changes = log.ReadAsync(unknown.Change.Cursor, stop);
                }
            }
        }

        private async Task<ulong> NowAsync(CancellationToken stop)
        {
            ClientResult now = await store.GetAsync("now"u8.ToArray(), stop).ConfigureAwait(false);
            return now.EnsureAnswered().Index;
        }

        private async Task TellAllAsync(IAsyncEnumerable<KeyChange> changes, CancellationToken stop)
        {
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(stop);
            await using IAsyncEnumerator<KeyChange> each = changes.GetAsyncEnumerator(ended.Token);
            Task<bool> next = each.MoveNextAsync().AsTask();
            try
            {
                for (ulong sent = 0; await KeepAliveUntilAsync(next, stop).ConfigureAwait(false);)
                {
                    KeyChange change = each.Current;
                    if (change.Key.Span.StartsWith(prefix))
                    {
                        await TellAsync(change, stop).ConfigureAwait(false);
                        sent = change.Index;
                    }
                    if (!change.HasMore)
                        _last = change.Index;
                    // The last change of the command was not for this client, so none of its events had an id.
                    if (sent == _last && _told != _last)
                        await SendAsync($"id: {_told = _last}\n\n", stop).ConfigureAwait(false);
                    next = each.MoveNextAsync().AsTask();
                }
            }
            finally
            {
                // An enumerator cannot be disposed while it moves.
                await ended.CancelAsync().ConfigureAwait(false);
                await ((Task)next).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        // Silence counts from what was sent last: changes of other keys do not keep a proxy's connection open.
        private async Task<bool> KeepAliveUntilAsync(Task<bool> next, CancellationToken stop)
        {
            do
            {
                stop.ThrowIfCancellationRequested();
                TimeSpan left = Quiet - Stopwatch.GetElapsedTime(_sentAt);
                if (left > TimeSpan.FromSeconds(1))
                    await ((Task)next).WaitAsync(left, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                else
                {
                    // An event without data only moves the place from which a client goes on.
                    await SendAsync(_told == _last ? ":\n\n" : $":\nid: {_told = _last}\n\n", stop)
                        .ConfigureAwait(false);
                }
            }
            while (!next.IsCompleted);
            return await next.ConfigureAwait(false);
        }

        private Task TellAsync(KeyChange change, CancellationToken stop)
        {
            string name = change.Edit == KvEdit.Expire ? "expire"
                : change.IsDelete ? "delete"
                : change.Operation == KvCommand.Types.Operation.Edit ? change.Edit.ToString()!.ToLowerInvariant()
                : "set";
            byte[] data = KeyJson.Make(json =>
            {
                json.WriteStartObject();
                KeyJson.Write(json, "key", change.Key.Span);
                if (!change.IsDelete && change.Edit != KvEdit.Touch)
                    KeyJson.Write(json, "value", change.Value.Span);
                json.WriteNumber("index", change.Index);
                json.WriteString("time", KeyJson.TimeOf(change.Time));
                if (change.Flags != 0)
                    json.WriteNumber("flags", change.Flags);
                if (change.Expires is { } expires)
                    json.WriteString("expires", KeyJson.TimeOf(expires));
                json.WriteEndObject();
            });
            // A break between the changes of one command must not lose the rest: only the last one moves the place.
            string id = change.HasMore ? "" : $"id: {_told = change.Index}\n";
            return SendAsync($"event: {name}\n{id}data: {Encoding.UTF8.GetString(data)}\n", stop);
        }

        private async Task<FeedCursor> TellStateAsync(HistoryGapException gap, CancellationToken stop)
        {
            using KeySnapshot state = await log.ReadStateAsync(gap, stop).ConfigureAwait(false);
            await SendAsync(
                $"event: reset\ndata: {{\"from\":{gap.LostFrom},\"index\":{state.Cursor.Index}}}\n\n", stop)
                .ConfigureAwait(false);
            foreach (KeyEntry entry in state.ReadAll())
            {
                if (entry.Key.Span.StartsWith(prefix))
                    await TellEntryAsync(entry, stop).ConfigureAwait(false);
            }
            _last = _told = state.Cursor.Index.Value;
            await SendAsync($"id: {_told}\n\n", stop).ConfigureAwait(false);
            return state.Cursor;
        }

        // Nobody knows whether it took place: what stands there now is true in any case.
        private async Task TellPresentAsync(KeyChange change, CancellationToken stop)
        {
            if (!change.Key.Span.StartsWith(prefix))
                return;
            ClientResult result = await store.ReadAsync(change.Key, ReadMode.Index, stop).ConfigureAwait(false);
            if (KeyEntry.Of(result.EnsureAnswered()) is { } entry)
                await TellEntryAsync(entry with { Key = change.Key }, stop).ConfigureAwait(false);
            else
            {
                KeyChange gone = change with { Operation = KvCommand.Types.Operation.Delete };
                await TellAsync(gone, stop).ConfigureAwait(false);
            }
        }

        private Task TellEntryAsync(KeyEntry entry, CancellationToken stop) => SendAsync(
            $"event: set\ndata: {Encoding.UTF8.GetString(KeyJson.Make(json => KeyJson.WriteEntry(json, entry)))}\n",
            stop);

        private async Task SendAsync(string text, CancellationToken stop)
        {
            await response.WriteAsync(text, stop).ConfigureAwait(false);
            await response.Body.FlushAsync(stop).ConfigureAwait(false);
            _sentAt = Stopwatch.GetTimestamp();
        }
    }
}
