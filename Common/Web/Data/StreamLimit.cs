using Chorus.Common.Storage;
using Microsoft.AspNetCore.Http;

namespace Chorus.Web;

/// <summary>Who keeps a request open.</summary>
internal enum StreamKind
{
    /// <summary>A watch, a stream of messages or a long poll.</summary>
    Reader,

    /// <summary>Any request with a ticket. These come from the public, and must leave room for the others.</summary>
    Ticket,

    /// <summary>A take that waits for jobs. Workers have a reserve, so that readers cannot stop the queues.</summary>
    Worker,
}

/// <summary>Limits the requests that stay open. One more is refused at once. Thread-safe.</summary>
internal sealed class StreamLimit(int streamsMax)
{
    /// <summary>A stream whose client does not read holds some tens of KiB. Others need connections, too.</summary>
    public static readonly int Default = (int)Math.Min(9_000, MemoryBudget.LimitBytes / (96 << 10));

    private readonly Lock _lock = new();
    private readonly int _ticketsMax = streamsMax * 3 / 4;
    private readonly int _workerReserve = streamsMax / 20;
    private int _streams;
    private int _tickets;
    private ShortCollections? _collections;

    /// <summary>Runs a request that stays open.</summary>
    /// <exception cref="ProblemException">There are too many.</exception>
    public async Task RunAsync(HttpContext context, StreamKind kind, Func<Task> stream)
    {
        if (Enter(kind) is { } reached)
        {
            // Otherwise the refused clients would keep the connections that are left for short requests.
            context.Response.Headers.Connection = "close";
            throw new ProblemException(new Problem(
                StatusCodes.Status503ServiceUnavailable, "overloaded", "Too many streams",
                $"this server already has {reached}", "Use another server, or open only one stream per page"));
        }
        try
        {
            await stream().ConfigureAwait(false);
        }
        finally
        {
            lock (_lock)
                Count(kind, -1);
        }
    }

    // Returns the limit that was reached; null if the request is counted.
    private string? Enter(StreamKind kind)
    {
        lock (_lock)
        {
            if (_streams >= streamsMax + (kind == StreamKind.Worker ? _workerReserve : 0))
                return $"{_streams} streams open";
            if (kind == StreamKind.Ticket && _tickets >= _ticketsMax)
                return $"{_tickets} streams with tickets open";
            Count(kind, 1);
            return null;
        }
    }

    private void Count(StreamKind kind, int change)
    {
        _streams += change;
        if (kind == StreamKind.Ticket)
            _tickets += change;
        if (_streams >= ShortCollections.StreamsMin)
        {
            _collections ??= new ShortCollections();
        }
        else if (_streams < ShortCollections.StreamsMin / 2)
        {
            _collections?.Dispose();
            _collections = null;
        }
    }
}
