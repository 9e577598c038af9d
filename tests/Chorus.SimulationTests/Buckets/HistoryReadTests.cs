using Chorus.Common.Client;
using Chorus.Simulation.Buckets;
using Chorus.Simulation.Checks;

namespace Chorus.SimulationTests.Buckets;

/// <summary>
/// The reader of partitions against Loggers and a bucket. It runs alone, because its mutants would affect the runs with
/// topics, and those of the bucket would affect it.
/// </summary>
[CollectionDefinition(nameof(HistoryReadTests), DisableParallelization = true)]
[Collection(nameof(HistoryReadTests))]
public sealed class HistoryReadTests
{
    public static TheoryData<string> Mutants => [.. typeof(ReadMutants).GetFields().Select(mutant => mutant.Name)];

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

    [Theory]
    [Trait("Run", "long")]
    [MemberData(nameof(Mutants))]
    public void A_broken_rule_is_found(string mutant)
    {
        typeof(ReadMutants).GetField(mutant)!.SetValue(null, true);
        try
        {
            Assert.Contains(Enumerable.Range(1, 50), seed => Record.Exception(() => Run(seed)) is Violation);
        }
        finally
        {
            typeof(ReadMutants).GetField(mutant)!.SetValue(null, false);
        }
    }

    private static BucketReader Run(int seed) => new BucketRun((ulong)seed).RunWithReader();
}
