namespace Chorus.SimulationTests.Sweeps;

/// <summary>Further seeds, for <c>scripts/test --long</c>.</summary>
[Trait("Run", "long")]
public sealed class LongSweepTests
{
    [Theory]
    [MemberData(nameof(Seeds.Further), MemberType = typeof(Seeds))]
    [MemberData(nameof(Seeds.FurtherNewest), MemberType = typeof(Seeds))]
    public void A_cluster_under_faults_keeps_every_promise(int first, int last) => Seeds.AssertClean(first, last);
}
