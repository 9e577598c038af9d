using Chorus.Common.Protocol;
using static Chorus.Tests.Replica.ResourceWorld;
using Action = Chorus.Common.Protocol.MemberChange.Types.Action;

namespace Chorus.Tests.Replica;

/// <summary>One request that promotes two demoted members.</summary>
public sealed class SeveralPromotionsTests : IDisposable
{
    private readonly ResourceWorld _world = new(0, 0, 0);
    private readonly Node[] _demoted;

    public SeveralPromotionsTests()
    {
        _demoted = _world.Followers;
        Assert.Equal([_world.Leader.Name], VotersAfter(Action.Demote));
        _world.Run(1_000);
    }

    public void Dispose() => _world.Dispose();

    [Fact]
    public void Members_that_have_caught_up_vote_when_the_request_ends() =>
        Assert.Equal(["n0", "n1", "n2"], VotersAfter(Action.Promote));

    [Fact]
    public void A_member_that_is_silent_votes_later_without_another_request()
    {
        Node late = _demoted[1];
        late.Stop();
        _world.Run(1_000);

        Assert.Equal(new[] { _world.Leader.Name, _demoted[0].Name }.Order(), VotersAfter(Action.Promote));

        late.Start();
        _world.Run(2_000);
        Assert.Equal(3, _world.Leader.Status().Members.Count(one => one.Member.Kind == Member.Types.Kind.Voter));
    }

    // The response lists the members, as in "n0 (voter), n1 (learner)".
    private string[] VotersAfter(Action action)
    {
        var request = new ChangeMembers
        {
            Changes = { _demoted.Select(node => new MemberChange { Action = action, Id = node.Name }) },
        };
        Response response = _world.Ask(new Request { ChangeMembers = request });
        Assert.True(response.Code == Code.Ok, response.Message);
        return
        [
            .. response.Payload.ToStringUtf8().Split(", ")
                .Where(member => member.EndsWith(" (voter)", StringComparison.Ordinal))
                .Select(member => member.Split(' ')[0]),
        ];
    }
}
