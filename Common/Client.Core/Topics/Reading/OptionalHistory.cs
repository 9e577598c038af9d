namespace Chorus.Common.Client;

/// <summary>
/// Lets one <see cref="BackwardSearch"/> go on without the trimmed messages, once no Logger has served them for five
/// seconds. All its partitions share that wait. Thread-safe.
/// </summary>
internal sealed class OptionalHistory(TimeProvider time)
{
    private const long PatienceMs = 5_000;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);

    private volatile bool _hasGivenUp;

    public bool HasGivenUp => _hasGivenUp;

    /// <summary>Repeats a read while it waits for Loggers, and then makes it a gap that is marked as skipped.</summary>
    public async ValueTask<ReadResult> ReadAsync(Func<ValueTask<ReadResult>> attempt, CancellationToken cancellation)
    {
        long startMs = time.NowMs();
        for (bool isFirst = true; ; isFirst = false)
        {
            ReadResult read = await attempt().ConfigureAwait(false);
            if (read is not { Outcome: ReadOutcome.Wait, AwaitsLogger: true, Cause: not WaitCause.Renumbered })
                return read;
            // The first silence may only be remembered. Its probe gets one pause to find that the Logger is back.
            long silentMs = isFirst ? 0 : read.SilentMs;
            if (_hasGivenUp || Math.Max(time.NowMs() - startMs, silentMs) >= PatienceMs)
            {
                _hasGivenUp = true;
                return read with { Outcome = ReadOutcome.Gap, IsSkipped = true };
            }
            await Task.Delay(Pause, time, cancellation).ConfigureAwait(false);
        }
    }
}
