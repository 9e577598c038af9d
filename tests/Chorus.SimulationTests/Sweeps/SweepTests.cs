namespace Chorus.SimulationTests.Sweeps;

/// <summary>The first seeds; the others are in a class of its own, so that two run at a time.</summary>
public sealed class SweepTests
{
    [Theory]
    [MemberData(nameof(Seeds.First), MemberType = typeof(Seeds))]
    public void A_cluster_under_faults_keeps_every_promise(int first, int last) => Seeds.AssertClean(first, last);
}
