using Chorus.Common.Backup;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Recovery;

public sealed class LeaderConfirmationTests
{
    [Fact]
    public void A_leader_with_a_majority_confirms_its_last_index_once_that_is_committed()
    {
        ulong commit = 4;

        Assert.Equal(7ul, Find(() => [Node("a", "leader", 2, ++commit), Node("b", "follower", 2, 4)]));
        Assert.Equal(7ul, commit);
    }

    [Fact]
    public void A_replaced_leader_confirms_nothing()
    {
        int asked = 0;
        Status[] Ask() => ++asked < 3
            ? [Node("a", "leader", 2, 7), Node("b", "follower", 3, 9), Node("c", "follower", 2, 7)]
            : [];

        Assert.Null(Find(Ask));
    }

    [Fact]
    public void A_leader_that_answers_alone_must_outlast_an_election()
    {
        var cutOff = new Status(Node("a", "leader", 2, 7)) { ElectionTimeoutMs = 1_000_000 };
        int asked = 0;

        Assert.Null(Find(() => ++asked < 3 ? [cutOff] : []));
        Assert.Equal(7ul, Find(() => [Node("a", "leader", 2, 7)]));
    }

    private static ulong? Find(Func<Status[]> ask) => LeaderConfirmation.Find(ask, default)?.Index.Value;

    private static Status Node(string id, string role, ulong term, ulong commit)
    {
        var status = new Status { Id = id, Role = role, Term = term, CommitIndex = commit, LastIndex = 7 };
        foreach (string voter in (string[])["a", "b", "c"])
            status.Members.Add(new MemberStatus { Member = new Member { Id = voter, Kind = Member.Types.Kind.Voter } });
        return status;
    }
}
