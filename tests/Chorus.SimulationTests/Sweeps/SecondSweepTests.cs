namespace Chorus.SimulationTests.Sweeps;

/// <summary>The seeds with the most kinds of faults.</summary>
public sealed class SecondSweepTests
{
    [Theory]
    [MemberData(nameof(Seeds.Newest), MemberType = typeof(Seeds))]
    public void A_cluster_under_faults_keeps_every_promise(int first, int last) => Seeds.AssertClean(first, last);

    [Fact]
    public void A_cluster_with_non_voters_keeps_every_promise() => Seeds.AssertClean(70_002, 70_004);
}
