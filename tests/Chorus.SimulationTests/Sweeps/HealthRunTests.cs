using Chorus.Simulation.Commands;
using Chorus.Simulation.Nodes;

namespace Chorus.SimulationTests.Sweeps;

/// <summary>Runs that compare the findings with faults that last.</summary>
public sealed class HealthRunTests
{
    private const int First = (int)Plan.LastSeedWithoutHealth + 1;

    public static TheoryData<string> Names => [.. MutantSwitch.NamesOf(RunKind.Health)];

    [Fact]
    public void Findings_come_and_go_with_the_faults() => Seeds.AssertClean(First, First + 3);

    [Fact]
    [Trait("Run", "long")]
    public void Findings_come_and_go_with_the_faults_in_further_seeds() => Seeds.AssertClean(First + 4, First + 150);

    [Theory]
    [Trait("Run", "long")]
    [MemberData(nameof(Names))]
    public void A_broken_rule_is_found_by_the_sweep(string mutant) =>
        Assert.True(Mutants.IsFound(mutant, $"{First}..{First + 150}", out string said), said);
}
