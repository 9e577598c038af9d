using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>A replica's way to the trimmed messages of one topic, and where they begin. Thread-safe.</summary>
internal sealed class TopicHistory(ulong id, LoggerReads loggers)
{
    // How long a reader waits for a Logger's download, before it gets an error and asks again.
    private const long DownloadMs = 3_000;

    private static readonly TimeSpan DownloadPause = TimeSpan.FromMilliseconds(10);

    private long _stalledUntilMs;

    /// <summary>The id of the topic.</summary>
    public ulong Id => id;

    /// <summary>As <see cref="LoggerReads.FindFirstAsync"/>, but it waits briefly for a listing.</summary>
    public ValueTask<LoggerAnswer> FindFirstAsync(uint partition, ulong trimmedUntil, CancellationToken cancellation)
    {
        var fetch = new TopicFetch { TopicId = id, Partition = partition };
        return AwaitBucketAsync(() => loggers.FindFirstAsync(fetch, trimmedUntil, cancellation), cancellation);
    }

    /// <summary>As <see cref="LoggerReads.FetchAsync"/>, but it waits briefly for a download.</summary>
    public async ValueTask<LoggerAnswer> FetchAsync(
        TopicFetch fetch, ulong trimmedUntil, CancellationToken cancellation)
    {
        if (await loggers.BeginsAtReplicasAsync(fetch, trimmedUntil, cancellation).ConfigureAwait(false))
            return new LoggerAnswer { GoneUntil = trimmedUntil };
        return await AwaitBucketAsync(() => loggers.FetchAsync(fetch, trimmedUntil, cancellation), cancellation)
            .ConfigureAwait(false);
    }

    private async ValueTask<LoggerAnswer> AwaitBucketAsync(
        Func<ValueTask<LoggerAnswer>> ask, CancellationToken cancellation)
    {
        long startMs = Environment.TickCount64;
        // While the bucket is down, waiting would only delay the reader's other partitions.
        long untilMs = startMs < Volatile.Read(ref _stalledUntilMs) ? startMs : startMs + DownloadMs;
        while (true)
        {
            LoggerAnswer answer = await ask().ConfigureAwait(false);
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
