using Chorus.Common.Client;

namespace Chorus.Web;

/// <summary>Lets the readers of a topic wait briefly while a Logger reads from its bucket. Thread-safe.</summary>
/// <param name="nowMs">A monotonic clock.</param>
internal sealed class BucketWait(Func<long> nowMs)
{
    // How long a reader waits, before it gets an error and asks again.
    private const long WaitMs = 3_000;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(10);

    private long _stalledUntilMs;

    /// <summary>Asks until the answer no longer waits for the bucket, or the time is over.</summary>
    public async ValueTask<LoggerAnswer> AskAsync(Func<ValueTask<LoggerAnswer>> ask, CancellationToken cancellation)
    {
        long startMs = nowMs();
        // While the bucket is down, waiting would only delay the reader's other partitions. Such an attempt must not
        // prolong the stall, or a request that needs several listings could fail for ever.
        if (startMs < Volatile.Read(ref _stalledUntilMs))
            return await ask().ConfigureAwait(false);
        while (true)
        {
            LoggerAnswer answer = await ask().ConfigureAwait(false);
            if (!answer.IsDownloading)
                return answer;
            if (nowMs() >= startMs + WaitMs)
            {
                Volatile.Write(ref _stalledUntilMs, nowMs() + WaitMs);
                return answer;
            }
            await Task.Delay(Pause, cancellation).ConfigureAwait(false);
        }
    }
}
