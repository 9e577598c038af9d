using System.Diagnostics;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The pauses of one wait: limits them to -wait, and says from time to time what is missing.</summary>
internal sealed class Waiter(LaunchContext context, TimeSpan interval)
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(15);

    private readonly long _start = Stopwatch.GetTimestamp();
    private TimeSpan _nextProgress = ProgressInterval;

    /// <summary>The time since the wait began, for messages.</summary>
    public string Passed => $"{Stopwatch.GetElapsedTime(_start).TotalSeconds:0} s";

    /// <summary>Pauses before the next look. If the time is up, fails with that code and cure.</summary>
    public async Task PauseOrFailAsync(string missing, string code, string cure)
    {
        if (!await PauseAsync(missing).ConfigureAwait(false))
            throw ChorusException.Failed(code, $"after {Passed}, {missing}", cure);
    }

    /// <summary>Pauses before the next look. Returns false at once if the time is up.</summary>
    public async Task<bool> PauseAsync(string missing)
    {
        TimeSpan passed = Stopwatch.GetElapsedTime(_start);
        if (passed >= context.Wait)
            return false;
        if (passed >= _nextProgress)
        {
            context.Warn($"still waiting after {Passed}, {missing}");
            _nextProgress = passed + ProgressInterval;
        }
        await Task.Delay(interval, context.Stop).ConfigureAwait(false);
        return true;
    }
}
