using System.Collections.Concurrent;
using Chorus.Simulation;

namespace Chorus.SimulationTests.Sweeps;

/// <summary>The ranges, and how one is run.</summary>
public static class Seeds
{
    private const int PerTest = 25;

    private static readonly ConcurrentDictionary<long, Lazy<SimulationResult>> Results = [];

    public static TheoryData<int, int> First => Ranges(1, 30);

    public static TheoryData<int, int> Further => Ranges(31, 400);

    /// <summary>Seeds with all faults, more voters, batches that wait, quotas, sleep, restart snapshots.</summary>
    public static TheoryData<int, int> Newest => Ranges(60_001, 60_010);

    public static TheoryData<int, int> FurtherNewest => Ranges(60_011, 60_025);

    /// <summary>Runs a seed once, however many tests look at it.</summary>
    internal static SimulationResult ResultOf(long seed) =>
        Results.GetOrAdd(seed, _ => new(() => SimulatedRun.Run((ulong)seed, new SimulationOptions()))).Value;

    public static void AssertClean(long first, long last)
    {
        for (long seed = first; seed <= last; seed++)
        {
            SimulationResult result = ResultOf(seed);
            Assert.True(
                result.IsClean,
                $"seed {seed}: {result.Failure}\nreplay: scripts/simulate --seeds {seed} -v\n"
                    + string.Join('\n', result.Tail));
        }
    }

    private static TheoryData<int, int> Ranges(int first, int last)
    {
        TheoryData<int, int> data = [];
        for (int from = first; from <= last; from += PerTest)
            data.Add(from, Math.Min(from + PerTest - 1, last));
        return data;
    }
}
