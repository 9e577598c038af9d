using System.Globalization;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Storage;
using Chorus.Raft;
using Microsoft.AspNetCore.Http;

namespace Chorus.Doors;

/// <summary>
/// <c>GET /watch?prefix=&amp;from=POSITION</c>: the changes of keys as server-sent events, each once, in the order of
/// the log. A client that reconnects continues after its last event.
/// </summary>
internal sealed class KeyWatchRoute(KvClient store, ReplicaSurroundings replica)
{
    // A stream whose client does not read holds some tens of KiB. Other requests need connections, too.
    private static readonly long StreamsMax = Math.Min(9_000, MemoryBudget.LimitBytes / (96 << 10));

    private readonly WatchHub _hub = new(store, replica);
    private readonly SharedSnapshot _snapshot = new();
    private int _streams;

    public async Task AnswerAsync(HttpContext context)
    {
        byte[] prefix = KeyRequest.PrefixOf(context);
        FeedCursor? from = PositionOf(context.Request.Headers["Last-Event-ID"].FirstOrDefault())
            ?? PositionOf(context.Request.Query["from"].FirstOrDefault());
        try
        {
            if (Interlocked.Increment(ref _streams) > StreamsMax)
            {
                throw new ProblemException(new Problem(
                    StatusCodes.Status503ServiceUnavailable, "overloaded", "Too many streams",
                    $"this replica already has {StreamsMax} watch streams open",
                    "Use another replica, or open only one stream per page"));
            }
            await StreamAsync(context, prefix, from).ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _streams);
        }
    }

    // A bare index has no cluster id.
    private static FeedCursor? PositionOf(string? text) => string.IsNullOrEmpty(text) ? null
        : ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out ulong index)
            ? new FeedCursor(Guid.Empty, new LogIndex(index), 0)
        : FeedCursor.TryParse(text, out FeedCursor cursor) ? cursor
        : throw new ProblemException(Problem.BadRequest(
            $"'{text}' is neither a log index nor a position",
            "Send the last id of an earlier stream, or leave it out to start from now"));

    private async Task StreamAsync(HttpContext context, byte[] prefix, FeedCursor? from)
    {
        HttpResponse response = context.Response;
        response.ContentType = "text/event-stream";
        response.Headers.CacheControl = "no-store";
        // Or nginx keeps the events for minutes.
        response.Headers["X-Accel-Buffering"] = "no";
        if (HttpMethods.IsHead(context.Request.Method))
            return;
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, replica.Stop);
        bool isEventSource =
            context.Request.Headers.Accept.ToString().Contains("text/event-stream", StringComparison.OrdinalIgnoreCase);
        var writer = new EventWriter(response.BodyWriter, isEventSource, stop.Token);
        try
        {
            await new WatchStream(_hub, _snapshot, store, writer, prefix, () => _ = stop.CancelAsync(), stop.Token)
                .RunAsync(from).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (replica.Stop.IsCancellationRequested)
        {
            // A browser reconnects after an empty stream, but never after another status than 200.
        }
        catch (Exception error) when (error is TimeoutException or OperationCanceledException)
        {
            // An orderly end would wait for a client that does not read.
            context.Abort();
        }
    }
}
