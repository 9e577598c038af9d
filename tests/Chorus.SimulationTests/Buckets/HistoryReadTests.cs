using Chorus.Simulation.Buckets;

namespace Chorus.SimulationTests.Buckets;

/// <summary>The reader of partitions against Loggers and a bucket.</summary>
public sealed class HistoryReadTests
{
    [Fact]
    public void A_reader_gets_all_that_a_logger_or_the_bucket_still_has()
    {
        HashSet<string> seen = [.. Enumerable.Range(1, 8).SelectMany(seed => Run(seed).Seen)];

        Assert.Superset(new HashSet<string> { "Messages", "Logger", "Silent", "Download" }, seen);
    }

    [Fact]
    [Trait("Run", "long")]
    public void That_holds_for_many_seeds()
    {
        HashSet<string> seen = [];

        Assert.All(Enumerable.Range(9, 92), seed => seen.UnionWith(Run(seed).Seen));

        Assert.Contains("Gap", seen);
    }

    private static BucketReader Run(int seed) => new BucketRun((ulong)seed).RunWithReader();
}
