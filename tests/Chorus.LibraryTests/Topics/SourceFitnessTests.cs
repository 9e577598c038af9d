using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Topics;

public sealed class SourceFitnessTests
{
    private static readonly ArchiveSources Sources = new(["a", "replica"], []) { Upstream = "a", HearsReplica = true };

    private readonly StreamWorld _world = new();
    private readonly SourceFitness _fitness;

    public SourceFitnessTests() => _fitness = new SourceFitness(_world.Start("b").Archive, _world);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_upstream_without_messages_is_kept_only_while_its_log_lags_too(bool isLogBehind)
    {
        Stall(Sources with { IsUpstreamLogBehind = isLogBehind }, seconds: 8);

        Assert.Equal(isLogBehind, _fitness.IsUsable("a", isCutOff: true));
    }

    [Fact]
    public void Short_lags_of_its_log_do_not_excuse_an_upstream_without_messages()
    {
        for (int burst = 0; burst < 3; burst++)
        {
            Stall(Sources, seconds: 3);
            Stall(Sources with { IsUpstreamLogBehind = true }, seconds: 1);
        }

        Assert.False(_fitness.IsUsable("a", isCutOff: true));
    }

    [Fact]
    public void The_messages_return_to_an_upstream_only_when_it_has_caught_up()
    {
        Stall(Sources, seconds: 8);
        Stall(Sources with { IsUpstreamLogBehind = true }, seconds: 8);
        Assert.False(_fitness.IsUsable("a", isCutOff: true));

        _fitness.Note("a", new TopicCatalog());

        Assert.True(_fitness.IsUsable("a", isCutOff: false));
    }

    [Fact]
    public void A_replica_that_is_cut_off_is_kept_for_as_long_as_an_election_takes()
    {
        var replicas = new ArchiveSources(["a", "b"], []);

        Stall(replicas, seconds: 4);
        Assert.True(_fitness.IsUsable("a", isCutOff: true));
        Stall(replicas, seconds: 2);
        Assert.False(_fitness.IsUsable("a", isCutOff: true));
    }

    [Fact]
    public void The_messages_follow_the_log_to_a_source_that_has_failed_before()
    {
        Stall(Sources, seconds: 8);

        _fitness.Observe(new ArchiveSources(["replica"], ["a"]));
        _fitness.Observe(Sources);

        Assert.True(_fitness.IsUsable("a", isCutOff: true));
    }

    private void Stall(ArchiveSources sources, int seconds)
    {
        for (int second = 0; second < seconds; second++)
        {
            _fitness.Observe(sources);
            _fitness.Note("a", new TopicCatalog { IsCutOff = true });
            _world.Run(1_000);
        }
    }
}
