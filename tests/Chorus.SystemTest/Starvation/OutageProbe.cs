using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>Keeps writing to a cluster, and measures the longest time in which no write succeeded.</summary>
internal sealed class OutageProbe(Run run, Cluster cluster)
{
    private volatile bool _isEnding;

    /// <summary>Writes until <see cref="End"/>, and returns that time.</summary>
    public async Task<TimeSpan> MeasureAsync()
    {
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        await WriteAsync();
        TimeSpan longest = TimeSpan.Zero;
        while (!_isEnding)
        {
            TimeSpan before = run.Now;
            await run.PauseAsync(100);
            await WriteAsync();
            longest = TimeSpan.FromTicks(Math.Max(longest.Ticks, (run.Now - before).Ticks));
        }
        return longest;

        Task WriteAsync() => store.SetAsync("starved/probe", 0, cancellation: run.Stop).AsTask();
    }

    public void End() => _isEnding = true;
}
