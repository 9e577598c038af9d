using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Raft;

namespace Chorus.Tests.Replica;

/// <summary>Whose snapshot is fetched where nobody has the log any more.</summary>
public sealed class CatchUpSourcesTests : IDisposable
{
    private const long SilenceMicros = 2_000_000;

    private readonly CatchUpSources _sources = new(CatchUpNode.Options, node: null!, link: null!);
    private readonly CatchUpNode _follower = new(entries: 1);

    public void Dispose() => _follower.Dispose();

    [Fact]
    public void The_newest_of_the_snapshots_that_were_offered_is_taken_once()
    {
        Assert.Equal("", _sources.TakeNewest());
        _sources.Offered("c:14000", new LogIndex(70));
        _sources.Offered("d:14000", new LogIndex(90));
        _sources.Offered("o:14000", new LogIndex(80));
        Assert.Equal("d:14000", _sources.TakeNewest());
        Assert.Equal("", _sources.TakeNewest());
    }

    [Fact]
    public void Offers_count_for_nothing_once_somebody_brings_records()
    {
        _sources.Offered("c:14000", new LogIndex(70));
        _sources.Succeeded("d:14000");
        Assert.Equal("", _sources.TakeNewest());
    }

    [Fact]
    public void An_observer_with_the_whole_log_is_not_asked_while_others_offer_snapshots()
    {
        var cluster = new TestCluster(3);
        Member observer = TestCluster.MemberOf("o", 7, MemberKind.Observer);
        TestNode node = cluster.Add("a", 100, [new TestEntry(new Term(1), 0, cluster.Start.With(observer))]);
        var sources = new CatchUpSources(CatchUpNode.Options with { Id = node.Id }, node.Node, link: null!);
        HashSet<string> asked = [];
        for (string address = sources.Next(0); address.Length > 0; address = sources.Next(0))
        {
            asked.Add(address);
            sources.Offered(address, new LogIndex((ulong)asked.Count));
        }
        Assert.Equal(2, asked.Count);
        Assert.DoesNotContain(asked, address => address.StartsWith('o'));
        Assert.NotEqual("", sources.TakeNewest());
        foreach (string address in asked)
            sources.Failed(address, 0);
        Assert.StartsWith("o", sources.Next(0), StringComparison.Ordinal);
    }

    [Fact]
    public void Nobody_is_asked_twice_before_everybody_was_asked()
    {
        CatchUpSources sources = Among(observers: 9, out _);
        HashSet<string> asked = [];
        for (string address = sources.Next(0); address.Length > 0; address = sources.Next(0))
        {
            Assert.True(asked.Add(address), $"{address} is asked again after {asked.Count}");
            sources.Failed(address, 0);
        }
        Assert.Equal(11, asked.Count);
        Assert.Contains(sources.Next(1_000_000), asked);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    [InlineData(30)]
    public void The_leader_is_asked_within_seconds_again_and_again_however_many_others_are_dead(int observers)
    {
        CatchUpSources sources = Among(observers, out string leader);
        long askedAt = 0;
        for (long now = 0; now < 300_000_000;)
        {
            string address = sources.Next(now);
            if (address == leader)
                askedAt = now;
            Assert.InRange(now - askedAt, 0, CatchUpSources.LeaderWaitMicros + 2 * SilenceMicros);
            if (address.Length > 0)
                sources.Failed(address, now += SilenceMicros);
            else
                now += 50_000;
        }
    }

    [Fact]
    public void An_observer_is_asked_after_the_leaders_snapshot_has_failed_however_long_that_took()
    {
        CatchUpSources sources = Among(observers: 1, out string leader);
        sources.Failed(sources.Next(0), 0);
        Assert.Equal(leader, sources.Next(0));
        sources.Offered(leader, new LogIndex(70));
        Assert.Equal(("", leader), (sources.Next(0), sources.TakeNewest()));

        sources.Failed(leader, 60_000_000);

        Assert.StartsWith("o", sources.Next(60_050_000), StringComparison.Ordinal);
    }

    [Fact]
    public void Who_failed_long_ago_is_asked_before_the_leader_again()
    {
        CatchUpSources sources = Among(observers: 0, out string leader);
        string follower = sources.Next(0);
        Assert.NotEqual(leader, follower);
        sources.Failed(follower, 0);
        Assert.Equal(leader, sources.Next(0));
        sources.Succeeded(leader);
        Assert.Equal(leader, sources.Next(1_000_000));
        Assert.Equal(follower, sources.Next(60_000_000));
    }

    /// <summary>The sources of a follower in a cluster of three voters and some observers.</summary>
    private CatchUpSources Among(int observers, out string leader)
    {
        var cluster = new TestCluster(3);
        Configuration members = cluster.Start;
        for (int i = 0; i < observers; i++)
            members = members.With(TestCluster.MemberOf($"o{i}", 1_000 + (ulong)i, MemberKind.Observer));
        TestNode node = cluster.Add("b", TestCluster.Pin(1), [new TestEntry(new Term(1), 0, members)]);
        TestNode first = cluster["a"];
        node.Receive(
            new HeartbeatRequest(first.Id, TestCluster.Pin(0), node.Id, new Term(1), LogIndex.Zero, 1), []);
        Assert.Equal(first.Id, node.Node.Leader);
        leader = MemberAddresses.TransferOf(members.Find(first.Id)!);
        PeerLink link = _follower.Replica.Context.Link;
        link.Use(members);
        return new CatchUpSources(CatchUpNode.Options with { Id = node.Id }, node.Node, link);
    }
}
