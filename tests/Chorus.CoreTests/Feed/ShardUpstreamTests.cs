using Chorus.Common.Feed;
using Chorus.Raft;

namespace Chorus.Tests.Feed;

/// <summary>Whom the <c>-upstream</c> of a Logger means in the further groups of a sharded store.</summary>
public sealed class ShardUpstreamTests
{
    [Theory]
    [InlineData("east", "east-3")]
    [InlineData("east-b", "east-b-2")]
    [InlineData("node0", "")]
    [InlineData("", "")]
    public void It_is_that_Logger_under_whichever_number_and_as_soon_as_it_joins(string named, string meant)
    {
        var options = new RecorderOptions
        {
            Id = new NodeId("west-2"),
            Incarnation = 1,
            Follow = new LogFollowerOptions { ClusterId = Guid.NewGuid(), Name = "west-2" },
            Upstream = named,
            IsShard = true,
        };
        var membership = new RecorderMembership(options, [], nowMicros: 0);
        Assert.Equal("", membership.Upstream);

        membership.Announce(
        [
            new Member(new NodeId("node0-1"), 1, MemberKind.Voter, "a:12000", ""),
            new Member(new NodeId("east-b-2"), 1, MemberKind.Observer, "b:12000", ""),
            new Member(new NodeId("east-3"), 1, MemberKind.Observer, "c:12000", ""),
        ]);

        Assert.Equal(meant, string.Concat(membership.Sources.Where(one => one.IsPreferred).Select(one => one.Id)));
    }
}
