using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Buckets;

/// <summary>Runs a <see cref="BucketRun"/> for a sweep.</summary>
internal static class BucketScenario
{
    /// <summary>Runs a seed of the bucket or of the history. Tests name it by its number within its range.</summary>
    public static SimulationResult Run(ulong seed, SimulationOptions options)
    {
        bool hasReader = Plan.KindOf(seed) == RunKind.History;
        var run = new BucketRun(seed - (hasReader ? Plan.LastSeedWithoutHistory : Plan.LastSeedWithoutBucket))
        {
            Live = options.Live,
        };
        options.Live?.WriteLine($"seed {seed}: {run.Options}");
        string? failure = null;
        try
        {
            if (hasReader)
                run.RunWithReader();
            else
                run.Run();
        }
        catch (Exception error)
        {
            failure = error is Violation ? error.Message : $"a Logger or the simulator: {error}";
        }
        var summary = new RunSummary
        {
            SimulatedSeconds = run.MonotonicMicros / 1e6,
            Committed = run.Cluster.Last.Index.Value,
            Restored = run.Watch.Counts.GetValueOrDefault("restore"),
        };
        return new SimulationResult(seed, failure, (ulong)run.MonotonicMicros, summary, [], new Situations());
    }
}
