using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

/// <summary>A follower has missed that member <c>a</c> was replaced by a node on another machine.</summary>
public sealed class ReplacedLeaderTests : IDisposable
{
    private const ulong Successor = 9;

    private static readonly NodeId A = new("a");
    private static readonly NodeId B = new("b");

    private readonly CatchUpNode _node = new(entries: 200);

    public ReplacedLeaderTests()
    {
        _node.Hear(from: 1, until: 4, commit: 3);
        _node.Run(10);
        _node.Speaker = (Successor, "new");
    }

    public void Dispose() => _node.Dispose();

    [Fact]
    public void The_successor_gets_the_votes_that_it_asks_for()
    {
        _node.Hear(new PreVoteRequest(A, Successor, B, new Term(2), new LogIndex(9), new Term(1)));
        _node.Hear(new VoteRequest(A, Successor, B, new Term(2), new LogIndex(9), new Term(1)));
        _node.Work();

        Assert.Contains(_node.SentTo("new"), message => message is PreVoteResponse { Granted: true });
        Assert.Contains(_node.SentTo("new"), message => message is VoteResponse { Granted: true });
    }

    [Fact]
    public void The_successor_learns_what_the_follower_lacks_and_what_it_has_stored()
    {
        _node.Hear(from: 9, until: 10, commit: 8, term: 2);
        _node.Hear(from: 4, until: 10, commit: 8, term: 2);
        _node.Run(50);

        Assert.Contains(_node.SentTo("new"), message => message is AppendRejected);
        Assert.Contains(_node.SentTo("new"), message => message is AppendAccepted { Match.Value: 9 });
        Assert.Contains(_node.SentTo("new"), message => message is HeartbeatResponse);
    }

    [Fact]
    public void The_follower_stops_if_the_successor_leads_and_refuses_it_as_an_old_copy()
    {
        _node.Hear(from: 9, until: 10, commit: 8, term: 2);

        Assert.True(Assert.Throws<ReplicaStoppedException>(_node.HearRefusal).IsOfCopy);
    }

    [Fact]
    public void The_follower_catches_up_from_the_successor_if_nobody_else_runs()
    {
        _node.Add("new");

        _node.Hear(from: 200, until: 201, commit: 200, term: 2);

        _node.RunUntil(() => _node.Log.LastIndex.Value > 100, "it has fetched the entries");
    }

    [Fact]
    public void The_follower_asks_the_successor_for_a_transfer_address_that_it_cannot_guess()
    {
        _node.Add("elsewhere");
        var leader = new Common.Protocol.MemberStatus
        {
            Member = new() { Id = "a", PeerAddress = "new:12000", TransferAddress = "elsewhere:14000" },
        };

        _node.Hear(from: 200, until: 201, commit: 200, term: 2);

        _node.RunUntil(() => _node.TryRespond(new() { Members = { leader } }), "it asks");
        _node.RunUntil(() => _node.Log.LastIndex.Value > 100, "it has fetched the entries");
    }

    [Fact]
    public void A_late_heartbeat_of_the_replaced_member_does_not_bring_its_address_back()
    {
        _node.Hear(from: 4, until: 10, commit: 8, term: 2);

        _node.Speaker = (1, "a");
        _node.Hear(new HeartbeatRequest(A, 1, B, new Term(1), LogIndex.Zero, Round: 1));

        Assert.Equal("new:14000", _node.Replica.Context.Link.TransferAddressOf(A));
    }

    [Fact]
    public void A_process_that_only_uses_the_name_diverts_nothing()
    {
        _node.Hear(new PreVoteRequest(A, Successor, B, new Term(2), new LogIndex(1), new Term(1)));
        _node.Speaker = (1, "a");
        _node.Hear(from: 4, until: 10, commit: 8);
        _node.Run(2_000);

        Assert.Empty(_node.SentTo("new"));
        Assert.Contains(_node.SentTo("a"), message => message is AppendAccepted { Match.Value: 9 });
    }
}
