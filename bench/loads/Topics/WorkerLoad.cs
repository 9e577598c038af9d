using System.Diagnostics;
using System.Runtime;

namespace Chorus.Bench.Topics;

/// <summary>What a worker has done in one round.</summary>
/// <param name="Jobs">How many jobs it has handled.</param>
/// <param name="Rate">Jobs a second.</param>
/// <param name="CpuMicros">Its processor time for each job.</param>
internal sealed record WorkerRound(long Jobs, double Rate, double CpuMicros);

/// <summary>Times a worker on a backlog.</summary>
/// <param name="work">Runs a new consumer until the token fires, and calls the action for each job.</param>
/// <param name="handlers">How many jobs run at once.</param>
/// <param name="backlog">How many jobs there are.</param>
internal sealed class WorkerLoad(Func<Action, CancellationToken, Task> work, int handlers, long backlog)
{
    private const int WarmUpRoundsMin = 2;
    private const int WarmUpRoundsMax = 30;
    private const double WarmCompilingShare = 0.05;

    private static readonly TimeSpan WarmUpRound = TimeSpan.FromSeconds(2);

    /// <summary>Works until the runtime has compiled the hot code, and returns the number of jobs.</summary>
    /// <remarks>A fixed time would not do, because the compiler competes with the load for the processor.</remarks>
    public async Task<long> WarmUpAsync()
    {
        long jobs = 0;
        for (int round = 1; round <= WarmUpRoundsMax; round++)
        {
            TimeSpan before = JitInfo.GetCompilationTime();
            jobs += (await RunAsync(WarmUpRound)).Jobs;
            TimeSpan compiling = JitInfo.GetCompilationTime() - before;
            if (round >= WarmUpRoundsMin && compiling < WarmCompilingShare * WarmUpRound)
                return jobs;
        }
        throw new TimeoutException("the worker is still being compiled; measure on an idle machine");
    }

    /// <summary>Works until the time is over, or the backlog is.</summary>
    /// <remarks>It is timed from the first job on, so that the creation of the consumer does not count.</remarks>
    public async Task<WorkerRound> RunAsync(TimeSpan time)
    {
        using var stop = new CancellationTokenSource();
        var clock = new Stopwatch();
        var end = new TaskCompletionSource<double>(TaskCreationOptions.RunContinuationsAsynchronously);
        long jobs = 0;
        TimeSpan cpuBefore = Environment.CpuUsage.TotalTime;
        Task working = work(Handle, stop.Token);
        await Task.WhenAny(working, end.Task);
        await stop.CancelAsync();
        await working;
        TimeSpan cpu = Environment.CpuUsage.TotalTime - cpuBefore;
        return new WorkerRound(jobs, await end.Task, cpu.TotalMicroseconds / jobs);

        void Handle()
        {
            long count = Interlocked.Increment(ref jobs);
            if (count == 1)
                clock.Start();
            if (count == backlog || clock.Elapsed >= time)
                end.TrySetResult((count - handlers) / clock.Elapsed.TotalSeconds);
        }
    }
}
