using Chorus.Raft;

namespace Chorus.Tests.Raft;

/// <summary>No message leaves a cluster without a term to elect anybody in.</summary>
public sealed class FarTermTests
{
    private const ulong Last = long.MaxValue;

    public static IEnumerable<object[]> Messages() => new TheoryData<Message>
    {
        Say.Vote("b", "a", Last, 1, 1),
        Say.Vote("b", "a", Last, 1, 1) with { ByTransfer = true },
        Say.Beat("b", "a", Last, 1),
        Say.Accepted("b", "a", Last, 1),
        new VoteResponse(Say.Node("b"), 101, Say.Node("a"), Say.In(Last), false),
        new PreVoteResponse(Say.Node("b"), 101, Say.Node("a"), Say.In(Last), false),
        new HeartbeatResponse(Say.Node("b"), 101, Say.Node("a"), Say.In(Last), 1, Say.At(1)),
    };

    [Theory]
    [MemberData(nameof(Messages))]
    internal void A_cluster_elects_and_commits_after_a_message_of_the_last_term(Message message)
    {
        var cluster = new TestCluster(3);
        cluster.Elect("a");
        TestNode a = cluster["a"];
        Term term = a.Node.Term;
        a.Receive(message);
        Assert.Equal(term, a.Node.Term);
        Assert.Equal(1, a.Node.RefusedMessagesTotal);
        Assert.Contains(
            a.Events, e => e is { Kind: RaftEventKind.TermTooFar, Term.Value: Last } && e.Node == message.From);
        cluster.Tick(5);
        a.Crash();
        Assert.True(cluster.Elect().Propose(7));
        a.Start();
        cluster.TickUntil(cluster.HasConverged, "all have applied everything");
        Assert.All(cluster.Nodes, node => Assert.Contains(node.Applied, entry => entry.Value == 7));
    }

    [Fact]
    public void A_commit_index_that_no_log_reaches_is_forgotten_with_the_next_heartbeat()
    {
        var cluster = new TestCluster(3);
        TestNode leader = cluster.Elect("a");
        TestNode b = cluster["b"];
        b.Receive(Say.Beat("a", "b", leader.Node.Term.Value, Last, 1));
        b.Receive(new SnapshotRequired(
            leader.Id, leader.Incarnation, b.Id, leader.Node.Term, Say.At(Last), Say.At(Last)));
        Assert.Equal(Last, b.Node.LeaderCommit.Value);
        Assert.True(b.Node.NeedsSnapshot);
        Assert.True(leader.Propose(7));
        cluster.Tick(20);
        Assert.Equal(leader.Node.Commit, b.Node.LeaderCommit);
        Assert.False(b.Node.NeedsSnapshot);
    }

    [Fact]
    public void It_is_told_once_in_a_while()
    {
        TestNode a = new TestCluster(3)["a"];
        for (int i = 0; i < 5; i++)
            a.Receive(Say.Vote("b", "a", Last, 1, 1));
        Assert.Equal(5, a.Node.RefusedMessagesTotal);
        Assert.Single(a.EventKinds, RaftEventKind.TermTooFar);
    }

    [Fact]
    public void Whoever_was_away_for_a_hundred_years_of_elections_comes_back()
    {
        TestNode a = new TestCluster(3)["a"];
        ulong far = a.Node.Term.Value + FarTermGate.AheadMax;
        a.Receive(Say.Beat("b", "a", far, 1));
        Assert.Equal(far, a.Node.Term.Value);
    }

    [Fact]
    public void A_node_with_an_empty_log_joins_a_cluster_of_any_term()
    {
        var cluster = new TestCluster(3);
        TestNode d = cluster.Add("d", 200, []);
        d.Receive(Say.Beat("b", "d", 1UL << 50, 0));
        Assert.Equal(1UL << 50, d.Node.Term.Value);
    }
}
