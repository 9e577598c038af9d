using Chorus.Common.Feed;

namespace Chorus.Tests.Feed;

/// <summary>A Logger waits for its upstream. A subscriber does not wait for the source that it prefers.</summary>
public sealed class PreferredSourceTests
{
    private const long Second = 1_000_000;

    [Theory]
    [InlineData(false, 0ul, "other")]
    [InlineData(false, 1ul, "other")]
    [InlineData(true, 0ul, "preferred")]
    [InlineData(true, 1ul, "preferred")]
    public void Only_a_logger_stays_with_a_preferred_source_that_is_behind(bool isLogger, ulong step, string expected)
    {
        (SubscriberWorld world, FakeSource preferred, FakeSource other) = Start(isLogger, commit: 5);
        world.Pass(Second);
        Assert.Equal("preferred", world.Follower.Source);
        world.Commit(100, other);
        for (int i = 0; i < 9; i++)
        {
            if (step > 0)
                world.Commit(preferred.Commit + step, preferred);
            world.Pass(Second / 4);
        }
        Assert.Equal(expected, world.Follower.Source);
    }

    [Fact]
    public void A_subscriber_returns_to_its_preferred_source_when_that_has_caught_up()
    {
        (SubscriberWorld world, FakeSource preferred, FakeSource other) = Start(isLogger: false, commit: 5);
        world.Pass(Second);
        world.Commit(100, other);
        world.Pass(3 * Second);
        Assert.Equal(("other", 100ul), (world.Follower.Source, world.Last));
        world.Commit(100, preferred);
        world.Pass(6 * Second);
        Assert.Equal("preferred", world.Follower.Source);
    }

    [Fact]
    public void A_fetch_from_another_source_goes_on_while_an_upstream_that_refused_is_paused()
    {
        (SubscriberWorld world, FakeSource upstream, FakeSource other) = Start(isLogger: true, commit: 100);
        upstream.FirstKept = 10;
        other.ChunkMicros = Second / 20;
        world.Pass(4 * Second);
        Assert.Equal(("preferred", 100ul), (world.Follower.Source, world.Last));
        Assert.Empty(world.Disconnected);
    }

    [Fact]
    public void A_source_is_not_blamed_for_the_time_in_which_the_one_before_it_has_sent_nothing()
    {
        (SubscriberWorld world, FakeSource preferred, FakeSource other) = Start(isLogger: false, commit: 100);
        preferred.Serves = other.Serves = false;
        long stallMicros = new LogFollowerOptions { ClusterId = FakeSource.Cluster, Name = "log0" }.StallMicros;
        world.Pass(stallMicros - (Second / 2));

        world.Follower.Use([other.Who]);
        world.Pass(Second);

        Assert.Equal("other", world.Follower.Source);
    }

    private static (SubscriberWorld World, FakeSource Preferred, FakeSource Other) Start(bool isLogger, ulong commit)
    {
        var options = new LogFollowerOptions
        {
            ClusterId = FakeSource.Cluster,
            Name = "log0",
            WaitsForUpstream = isLogger,
        };
        var world = new SubscriberWorld(100, options);
        FakeSource preferred = world.Add("preferred", commit: commit);
        FakeSource other = world.Add("other", commit: commit);
        world.Follower.Use([preferred.Who with { IsPreferred = true }, other.Who]);
        return (world, preferred, other);
    }
}
