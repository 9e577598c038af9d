using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;

namespace Chorus.SimulationTests.Sweeps;

/// <summary>Runs with a disk or a link that stays slow.</summary>
public sealed class SlowRunTests
{
    private const int First = (int)Plan.LastSeedWithoutSlowParts + 1;

    public static TheoryData<string> Names => [.. MutantSwitch.NamesOf(RunKind.Slow)];

    [Fact]
    public void A_slow_part_does_not_stop_the_cluster() => Seeds.AssertClean(First, First + 7);

    [Fact]
    [Trait("Run", "long")]
    public void A_slow_part_does_not_stop_the_cluster_in_further_seeds() => Seeds.AssertClean(First + 8, First + 300);

    [Theory]
    [Trait("Run", "long")]
    [MemberData(nameof(Names))]
    public void A_broken_rule_is_found_by_the_sweep(string mutant) =>
        Assert.True(Mutants.IsFound(mutant, $"{First}..{First + 300}", out string said), said);
}
