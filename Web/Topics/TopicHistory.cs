using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>A replica's way to the trimmed messages of one topic, and where they begin. Thread-safe.</summary>
internal sealed class TopicHistory(ulong id, LoggerReads loggers)
{
    // How long a reader waits for a Logger's download, before it gets an error and asks again.
    private const long DownloadMs = 3_000;
    private const long RefreshMs = 10_000;

    // A new Logger may have older messages, so an answer does not count for ever.
    private const long KnownMs = 2 * RefreshMs;

    private static readonly TimeSpan DownloadPause = TimeSpan.FromMilliseconds(10);

    private readonly ConcurrentDictionary<uint, (ulong Offset, long UntilMs)> _firsts = [];
    private readonly ConcurrentDictionary<uint, long> _refreshAtMs = [];
    private long _stalledUntilMs;

    /// <summary>The id of the topic.</summary>
    public ulong Id => id;

    /// <summary>The first offset of a partition, if the Loggers have named it lately; otherwise 0.</summary>
    public ulong KnownFirst(uint partition) =>
        _firsts.TryGetValue(partition, out var first) && Environment.TickCount64 < first.UntilMs ? first.Offset : 0;

    /// <summary>See <see cref="LoggerReads.FindFirstAsync"/>.</summary>
    public async Task<LoggerAnswer> FindFirstAsync(uint partition, ulong trimmedUntil, CancellationToken cancellation)
    {
        var fetch = new TopicFetch { TopicId = id, Partition = partition };
        LoggerAnswer answer = await loggers.FindFirstAsync(fetch, trimmedUntil, cancellation).ConfigureAwait(false);
        if (answer.Obstacle is null)
            _firsts[partition] = (answer.GoneUntil, Environment.TickCount64 + KnownMs);
        return answer;
    }

    /// <summary>Keeps <see cref="KnownFirst"/> current for a partition that is being read, in the background.</summary>
    public void RefreshFirst(uint partition, ulong trimmedUntil)
    {
        long nowMs = Environment.TickCount64;
        if (_refreshAtMs.TryGetValue(partition, out long atMs) && nowMs < atMs)
            return;
        _refreshAtMs[partition] = nowMs + RefreshMs;
        // It throws only when the server stops.
        _ = FindFirstAsync(partition, trimmedUntil, default)
            .ContinueWith(static ended => ended.Exception, TaskScheduler.Default);
    }

    /// <summary>As <see cref="LoggerReads.FetchAsync"/>, but it waits briefly for a download.</summary>
    public async ValueTask<LoggerAnswer> FetchAsync(
        TopicFetch fetch, ulong trimmedUntil, CancellationToken cancellation)
    {
        if (await loggers.BeginsAtReplicasAsync(fetch, trimmedUntil, cancellation).ConfigureAwait(false))
            return new LoggerAnswer { GoneUntil = trimmedUntil };
        long startMs = Environment.TickCount64;
        // While the bucket is down, waiting would only delay the reader's other partitions.
        long untilMs = startMs < Volatile.Read(ref _stalledUntilMs) ? startMs : startMs + DownloadMs;
        while (true)
        {
            LoggerAnswer answer = await loggers.FetchAsync(fetch, trimmedUntil, cancellation).ConfigureAwait(false);
            if (!answer.IsDownloading)
                return answer;
            long nowMs = Environment.TickCount64;
            if (nowMs >= untilMs)
            {
                Volatile.Write(ref _stalledUntilMs, nowMs + DownloadMs);
                return answer;
            }
            await Task.Delay(DownloadPause, cancellation).ConfigureAwait(false);
        }
    }
}
