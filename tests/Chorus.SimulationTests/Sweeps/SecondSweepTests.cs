namespace Chorus.SimulationTests.Sweeps;

/// <summary>The seeds with the most kinds of faults.</summary>
public sealed class SecondSweepTests
{
    [Theory]
    [MemberData(nameof(Seeds.Newest), MemberType = typeof(Seeds))]
    public void A_cluster_under_faults_keeps_every_promise(int first, int last) => Seeds.AssertClean(first, last);

    [Fact]
    public void A_non_voter_stays_one_when_it_is_replaced() => Seeds.AssertClean(70_001, 70_003);
}
