using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Buckets;

/// <summary>Runs a <see cref="BucketRun"/> for a sweep.</summary>
internal static class BucketScenario
{
    /// <summary>Runs a seed of the bucket or of the history.</summary>
    public static SimulationResult Run(RunId id, SimulationOptions options)
    {
        bool hasReader = id.Kind == RunKind.History;
        var run = new BucketRun(id.Seed) { Live = options.Live };
        options.Live?.WriteLine($"seed {id.Seed}: {run.Options}");
        string? failure = null;
        bool hasCrashed = false;
        try
        {
            if (hasReader)
                run.RunWithReader();
            else if (id.Has("abandoned files", 0.05))
                run.RunWithAbandonedFiles(id.Has("empty partitions", 0.3), id.Has("empty bucket", 0.5));
            else if (run.Options.KeepMicros is null && id.Has("outdated listing", 0.15))
                run.RunWithOutdatedListing();
            else
                run.Run();
        }
        catch (Exception error)
        {
            hasCrashed = error is not Violation;
            failure = error is Violation ? error.Message : $"a Logger or the simulator: {error}";
        }
        var summary = new RunSummary
        {
            SimulatedSeconds = run.MonotonicMicros / 1e6,
            Committed = run.Cluster.Last.Index.Value,
            Restored = run.Watch.Counts.GetValueOrDefault("restore"),
        };
        return new SimulationResult(id, failure, (ulong)run.MonotonicMicros, summary, [], new Situations())
        {
            HasCrashed = hasCrashed,
        };
    }
}
