using Chorus.Simulation;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;

namespace Chorus.SimulationTests.Shards;

/// <summary>
/// Random runs of a sharded store. Its mutants are switched in this process, which saves a start for each: they affect
/// only sharded runs, and all of those are in this collection.
/// </summary>
[Collection(nameof(ShardedRunTests))]
public sealed class ShardedRunTests
{
    private const int HuntedSeeds = 600;

    // Tried first. What a seed does changes with the code, so all seeds follow if it finds nothing.
    private static readonly Dictionary<string, int> LastFoundBy = new()
    {
        ["ArrivalKeepsKeys"] = 16,
        ["DecidedMovesGivenUp"] = 2,
        ["EpochsIgnored"] = 1,
        ["FrozenKeysPurged"] = 1,
        ["GateBeforeSessions"] = 27,
        ["GateOpenAtElection"] = 42,
        ["GroupNotChecked"] = 1,
        ["HiddenKeysExpired"] = 2,
        ["LateArrivalsApplied"] = 38,
        ["ListingsUnchecked"] = 1,
        ["MovedBeforeApplied"] = 2,
        ["OtherHomesObeyed"] = 40,
        ["ReleasedSlotsRead"] = 29,
        ["RemovalsNotExported"] = 2,
        ["RestoredGroupsServe"] = 5,
        ["ServedBeforeLastChanges"] = 1,
        ["ServedBeforeReleaseTime"] = 2,
        ["TableOutsideSnapshot"] = 2,
        ["UnansweredWritesRerouted"] = 4,
        ["VersionsBeginAnew"] = 1,
        ["WatchesDoNotWait"] = 4,
        ["WritesAfterRelease"] = 2,
    };

    public static TheoryData<string> Mutants => [.. MutantSwitch.NamesOf(RunKind.Sharded)];

    [Fact]
    public void A_sharded_store_under_faults_keeps_every_promise()
    {
        var seen = new Situations();
        foreach (SimulationResult result in Enumerable.Range(1, 30).Select(Run))
        {
            Assert.True(
                result.IsClean,
                $"{result.Failure}\nreplay: scripts/simulate --seeds {result.Seed} -v\n"
                    + string.Join('\n', result.Tail));
            seen.Add(result.Situations);
        }

        Assert.All(Situations.Of(RunKind.Sharded), situation => Assert.NotEqual(0, seen[situation]));
    }

    [Fact]
    public void A_seed_means_the_same_run() => Assert.Equal(Run(2).TraceHash, Run(2).TraceHash);

    [Theory]
    [Trait("Run", "long")]
    [MemberData(nameof(Mutants))]
    public void A_broken_rule_of_sharding_is_found(string mutant)
    {
        MutantSwitch.Set(mutant, true);
        try
        {
            IEnumerable<int> seeds = Enumerable.Range(1, HuntedSeeds).Prepend(LastFoundBy.GetValueOrDefault(mutant, 1));
            Assert.True(seeds.Any(seed => !Run(seed).IsClean), $"not found by {HuntedSeeds} seeds");
        }
        finally
        {
            MutantSwitch.Set(mutant, false);
        }
    }

    private static SimulationResult Run(int number) =>
        SimulatedRun.Run(Plan.LastUnshardedSeed + (ulong)number, new SimulationOptions());
}
