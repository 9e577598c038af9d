using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>
/// Limits the fetches that a replica has under way at Loggers, and fails them at once while their Logger is silent.
/// Otherwise every request would wait for a timeout, and with it the other partitions of its reader. Thread-safe.
/// </summary>
internal sealed class LoggerGate
{
    // Each may bring a page of 4 MiB. Further fetches wait for their turn.
    private const int FetchesMax = 16;

    // Longer than an attempt, so that probes keep a Logger silent while readers ask for it.
    private const long SilenceMs = 5_000;

    private static readonly SemaphoreSlim Turns = new(FetchesMax);

    private readonly ConcurrentDictionary<string, long> _silentUntilMs = [];
    private readonly ConcurrentDictionary<string, bool> _probed = [];

    /// <summary>Fetches from the Logger at an address; null if it does not respond.</summary>
    public async ValueTask<FetchedPage?> FetchAsync(
        TopicSources sources, string logger, TopicFetch fetch, CancellationToken cancellation)
    {
        await Turns.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            if (!_silentUntilMs.TryGetValue(logger, out long untilMs) || Environment.TickCount64 >= untilMs)
                return await AskAsync(sources, logger, fetch, cancellation).ConfigureAwait(false);
        }
        finally
        {
            Turns.Release();
        }
        if (_probed.TryAdd(logger, true))
            _ = ProbeAsync(sources, logger, new TopicFetch(fetch) { Offset = TopicLimits.RangeOffset });
        return null;
    }

    private async ValueTask<FetchedPage?> AskAsync(
        TopicSources sources, string logger, TopicFetch fetch, CancellationToken cancellation)
    {
        FetchedPage? page = await sources.FetchAsync(logger, fetch, cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        if (page is null)
            _silentUntilMs[logger] = Environment.TickCount64 + SilenceMs;
        else
            _silentUntilMs.TryRemove(logger, out _);
        return page;
    }

    private async Task ProbeAsync(TopicSources sources, string logger, TopicFetch probe)
    {
        // It throws only when the server stops.
        Task attempt = AskAsync(sources, logger, probe, default).AsTask();
        await attempt.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _probed.TryRemove(logger, out _);
    }
}
