using Chorus.Common.Feed;
using Chorus.Raft;

namespace Chorus.Tests.Feed;

public sealed class SourceLagTests
{
    private const long Second = 1_000_000;

    [Fact]
    public void A_source_whose_lag_keeps_growing_is_not_left_in_the_middle_of_a_record()
    {
        var world = new SubscriberWorld(records: 1);
        var options = new LogFollowerOptions { ClusterId = FakeSource.Cluster, Name = "log0" };
        var source = new FeedSource(world.Add("far").Who, tie: 0, options);
        var lag = new SourceLag(new CommitProbe(world, FakeSource.Cluster), new FollowerCounters());
        bool ShouldLeave(ulong position, long second) => lag.ShouldLeave(
            source, isDelivering: true, new LogIndex(position), new LogIndex(10 + (ulong)second), second * Second);

        for (long second = 0; second < 120; second++)
            Assert.False(ShouldLeave(position: 1, second));

        Assert.True(ShouldLeave(position: 2, second: 120));
    }
}
