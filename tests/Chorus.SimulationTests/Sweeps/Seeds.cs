using System.Collections.Concurrent;
using Chorus.Simulation;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;

namespace Chorus.SimulationTests.Sweeps;

/// <summary>Runs each seed once, however many tests look at it.</summary>
internal static class Seeds
{
    private static readonly ConcurrentDictionary<RunId, Lazy<SimulationResult>> Results = [];

    public static SimulationResult ResultOf(RunKind kind, int seed) => Results
        .GetOrAdd(new RunId(kind, (ulong)seed), run => new(() => SimulatedRun.Run(run, new SimulationOptions())))
        .Value;

    /// <summary>Asserts that the seeds from 1 on pass, and that they meet these situations.</summary>
    public static void AssertClean(RunKind kind, int count, IEnumerable<Situation> expected)
    {
        var seen = new Situations();
        foreach (SimulationResult result in Enumerable.Range(1, count).Select(seed => ResultOf(kind, seed)))
        {
            Assert.True(
                result.IsClean,
                $"{result.Failure}\nreplay: {Scenario.ReplayOf(result.Run)}\n{string.Join('\n', result.Tail)}");
            seen.Add(result.Situations);
        }
        Assert.All(expected, situation => Assert.True(seen[situation] > 0, $"{situation} never occurred"));
    }
}
