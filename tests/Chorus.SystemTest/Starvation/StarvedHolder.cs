using System.Diagnostics;
using System.Text.Json;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>The time for which one process held the lock. Its times are timestamps of the machine.</summary>
/// <param name="Token">The fencing token.</param>
/// <param name="Began">When the holder had the lock.</param>
/// <param name="LastStep">The last moment at which the holder was sure that <c>Lost</c> was not cancelled.</param>
/// <param name="IsLost">Whether the work ended because <c>Lost</c> was cancelled.</param>
internal sealed record Tenure(ulong Token, long Began, long LastStep, bool IsLost);

/// <summary>
/// The process of a lock holder in <see cref="StarvationScenario"/>. It runs a parallel loop under the lock, again and
/// again, and prints each <see cref="Tenure"/>.
/// </summary>
internal static class StarvedHolder
{
    public const string LockName = "starved/lock";

    private const int StepMs = 20;

    private static readonly TimeSpan WorkTime = StarvationScenario.Lease * 1.25;

    public static async Task<int> RunAsync(string servers)
    {
        int threads = StarvationScenario.LimitThreadPool();
        await using var store = new KeyValueStore(new ChorusClientOptions { Servers = [servers] });
        while (true)
        {
            await using HeldLock held = await store.Lock(LockName, StarvationScenario.Lease).AcquireAsync();
            long began = Stopwatch.GetTimestamp();
            long[] lastSteps = new long[2 * threads];
            Parallel.For(0, lastSteps.Length, part => lastSteps[part] = Work(began, held.Lost));
            var tenure = new Tenure(
                held.Version.Value, began, Math.Max(began, lastSteps.Max()), held.Lost.IsCancellationRequested);
            await Console.Error.WriteLineAsync(JsonSerializer.Serialize(tenure));
        }
    }

    private static long Work(long began, CancellationToken lost)
    {
        for (long lastStep = 0; ; Run.Block(StepMs))
        {
            // The clock is read first, so that a pause between the two reads cannot make a step seem late.
            long now = Stopwatch.GetTimestamp();
            if (lost.IsCancellationRequested || Stopwatch.GetElapsedTime(began, now) > WorkTime)
                return lastStep;
            lastStep = now;
        }
    }
}
