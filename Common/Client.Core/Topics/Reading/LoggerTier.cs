using System.Collections.Concurrent;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Asks the Loggers for what the replicas have trimmed of one topic. Messages are gone only if every Logger says so.
/// Thread-safe.
/// </summary>
internal sealed class LoggerTier(ITopicServers servers)
{
    // Longer than an attempt, so that probes keep a Logger silent while readers ask for it.
    private const long SilenceMs = 5_000;

    // How long a read waits for a bucket. The download goes on, and the reader asks again.
    private const long DownloadMs = 3_000;
    private const long PauseMsMin = 10;

    // If no reader has asked for this long, the Loggers may have been back in between.
    private const long OutageMemoryMs = 60_000;

    private readonly ConcurrentDictionary<string, bool> _probed = [];
    private long _stalledUntilMs;
    private volatile Outage? _outage;

    /// <summary>Until when Loggers count as silent, by address. Several topics may share it.</summary>
    public ConcurrentDictionary<string, long> SilentUntilMs { get; init; } = [];

    /// <summary>Hears why a reader must wait.</summary>
    public Action<string>? OnObstacle { get; init; }

    /// <summary>Returns messages, a gap or a wait; for <see cref="TopicLimits.RangeOffset"/>, no messages.</summary>
    /// <param name="fetch">It has the id of the topic, because a Logger may have several of one name.</param>
    /// <param name="trimmed">The gap at the replicas.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, ReadResult trimmed, CancellationToken cancellation)
    {
        long startMs = servers.NowMs;
        // While the bucket is down, waiting would only delay the reader's other partitions. Such an attempt must not
        // prolong the stall, or a request that needs several listings could fail for ever.
        bool mayWait = startMs >= Volatile.Read(ref _stalledUntilMs);
        ReadResult result = await AskAllAsync(fetch, trimmed, cancellation).ConfigureAwait(false);
        while (mayWait && result.Cause == WaitCause.Download)
        {
            long waitedMs = servers.NowMs - startMs;
            if (waitedMs >= DownloadMs)
            {
                Volatile.Write(ref _stalledUntilMs, servers.NowMs + DownloadMs);
                break;
            }
            await servers.DelayAsync(Math.Max(PauseMsMin, waitedMs / 20), cancellation).ConfigureAwait(false);
            result = await AskAllAsync(fetch, trimmed, cancellation).ConfigureAwait(false);
        }
        long silentMs = MeasureSilence(result, startMs);
        if (result.Outcome != ReadOutcome.Wait)
            return result;
        OnObstacle?.Invoke(result.Obstacle);
        return result with { AwaitsLogger = true, SilentMs = silentMs };
    }

    /// <summary>
    /// Asks one Logger. While that is silent, it fails at once: otherwise every read would wait for a timeout, and with
    /// it the other partitions of its reader.
    /// </summary>
    public async ValueTask<ReadResult> ReadAtAsync(string logger, TopicFetch fetch, CancellationToken cancellation)
    {
        if (!SilentUntilMs.TryGetValue(logger, out long untilMs) || servers.NowMs >= untilMs)
            return await AskAsync(logger, fetch, cancellation).ConfigureAwait(false);
        if (_probed.TryAdd(logger, true))
            _ = ProbeAsync(logger, new TopicFetch(fetch) { Offset = TopicLimits.RangeOffset, Hints = null });
        return ReadResult.Silence(fetch);
    }

    // The next offset that a Logger has, if it says for certain that it lacks those before.
    private static ulong? LacksUntil(ReadResult answer, ulong firstAtReplicas) => answer switch
    {
        { Outcome: ReadOutcome.Gap } => answer.Next,
        { Outcome: ReadOutcome.TopicGone, Page.Head.Renumbered: false } => firstAtReplicas,
        // A Logger that has copied nothing yet does not know where it will begin.
        { Outcome: ReadOutcome.AtEnd, Offset: TopicLimits.RangeOffset, Page.Head: { TopicId: not 0 } range }
            when range.First < range.End || range.End >= firstAtReplicas => range.First,
        // A Logger that is silent or downloading may still have the messages, so its answer proves no gap.
        _ => null,
    };

    private static string ObstacleOf(string logger, ReadResult answer) => answer.Cause switch
    {
        WaitCause.Silent => $"the Logger at {logger} does not respond; check that it runs, that its port is open to "
            + "this machine, and with a keyring that it trusts this caller. Client doctor names a Logger that is down "
            + "or has other grants",
        _ when answer.Page.Head.Diverged => $"the Logger at {logger} has diverged from the cluster; keep its folder, "
            + "and remove it with Client members remove",
        _ when answer.Page.Head.Damaged =>
            $"an object in the bucket of the Logger at {logger} is damaged; Client doctor names it",
        WaitCause.Download => $"the Logger at {logger} cannot read from its bucket yet; see its log",
        WaitCause.Damaged => $"the copy of the Logger at {logger} is damaged; see its log",
        _ when answer.Page.Head.Renumbered => "the topic has just changed, and the replica is behind",
        _ => $"the Logger at {logger} is catching up",
    };

    private long MeasureSilence(ReadResult result, long startMs)
    {
        if (result.Cause != WaitCause.Silent)
        {
            _outage = null;
            return 0;
        }
        long nowMs = servers.NowMs;
        long sinceMs = _outage is { } known && startMs - known.LastMs < OutageMemoryMs ? known.SinceMs : startMs;
        _outage = new Outage(sinceMs, nowMs);
        return nowMs - sinceMs;
    }

    private async ValueTask<ReadResult> AskAllAsync(
        TopicFetch fetch, ReadResult trimmed, CancellationToken cancellation)
    {
        if (await servers.LoggersAsync(cancellation).ConfigureAwait(false) is not { } loggers)
            return trimmed.WaitFor(WaitCause.Silent, "no replica has said which Loggers the cluster has");
        if (loggers.Length == 0 && servers.ExpectsLogger)
        {
            return trimmed.WaitFor(
                WaitCause.Silent, "the cluster has no Logger; start one, or run the replicas without -history");
        }
        ReadResult result = trimmed;
        bool isTopicUnknown = false;
        foreach (string logger in loggers)
        {
            ReadResult answer = await ReadAtAsync(logger, fetch, cancellation).ConfigureAwait(false);
            // A reader that reached the end of the Logger's copy would take it for the end of the partition.
            if (answer.Outcome == ReadOutcome.Messages)
                return answer with { Logger = logger, End = Math.Max(answer.End, trimmed.End) };
            isTopicUnknown |= answer.Outcome == ReadOutcome.TopicGone;
            WaitCause cause = answer.Outcome == ReadOutcome.Wait ? answer.Cause : WaitCause.Behind;
            if (answer.Page.Head.Renumbered)
                cause = WaitCause.Renumbered;
            if (LacksUntil(answer, trimmed.Next) is { } until)
                result = result with { Next = Math.Min(result.Next, until) };
            else if (result.Cause is not (WaitCause.Download or WaitCause.Renumbered))
                result = result.WaitFor(cause, ObstacleOf(logger, answer));
            // No other Logger can begin earlier.
            if (result.Next == 0)
                return trimmed with { Next = 0 };
        }
        if (result.Outcome == ReadOutcome.Wait || !isTopicUnknown)
            return result;

        // A Logger that has never seen this id cannot say that the topic has only got a new one, with more partitions.
        var again = new TopicFetch(fetch) { Offset = trimmed.Offset, WaitMs = 0 };
        return await servers.ReadAsync(again, cancellation).ConfigureAwait(false) is { Outcome: ReadOutcome.Gap }
            ? result
            : result.WaitFor(WaitCause.Behind, "the topic may have just changed");
    }

    private async ValueTask<ReadResult> AskAsync(string logger, TopicFetch fetch, CancellationToken cancellation)
    {
        ReadResult answer = await servers.ReadAtAsync(logger, fetch, cancellation).ConfigureAwait(false);
        if (answer.Cause == WaitCause.Silent)
            SilentUntilMs[logger] = servers.NowMs + SilenceMs;
        else if (SilentUntilMs.TryRemove(logger, out _))
            _outage = null;
        return answer;
    }

    private async Task ProbeAsync(string logger, TopicFetch probe)
    {
        // It throws only when the client is closed.
        Task attempt = AskAsync(logger, probe, default).AsTask();
        await attempt.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _probed.TryRemove(logger, out _);
    }

    private sealed record Outage(long SinceMs, long LastMs);
}
