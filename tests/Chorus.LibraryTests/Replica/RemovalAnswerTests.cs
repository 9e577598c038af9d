using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Raft;
using Microsoft.Extensions.Logging.Abstractions;
using Action = Chorus.Common.Protocol.MemberChange.Types.Action;

namespace Chorus.Tests.Replica;

/// <summary>Two voters are to go, and the operator asks twice. Nobody may call them gone while they count.</summary>
public sealed class RemovalAnswerTests
{
    private readonly TestCluster _cluster = new(4);
    private readonly PendingChanges _changes = new();
    private readonly List<Code> _answers = [];
    private readonly MembershipChangeHandler _membership;
    private readonly TestNode _leader;

    public RemovalAnswerTests()
    {
        _leader = _cluster.Elect("a");
        var options = new ReplicaOptions
        {
            Id = _leader.Id,
            Incarnation = _leader.Incarnation,
            ClusterId = Guid.Empty,
            PeerAddress = "a:1",
            ClientAddress = "a:2",
        };
        _membership = new MembershipChangeHandler(options, _leader.Node, _changes, _ => "", NullLogger.Instance);
        MemberChange[] two = [new() { Action = Action.Remove, Id = "c" }, new() { Action = Action.Remove, Id = "d" }];
        _membership.Change(two, answer => _answers.Add(answer.Code));
        _leader.Take();
        _membership.Change(two, answer => _answers.Add(answer.Code));
        _changes.Applied(_leader.Node.ConfigurationIndex, _leader.Node.Term);
        _membership.Work();
    }

    [Fact]
    public void Both_answers_wait_for_the_end_of_the_joint_configuration()
    {
        Assert.Empty(_answers);

        _cluster.TickUntil(() => !_leader.Node.Configuration.IsJoint && _cluster["b"].Node.Commit == Last, "its end");
        _membership.Work();

        Assert.Equal([Code.Ok, Code.NotFound], _answers.Order());
    }

    [Fact]
    public void A_leader_that_steps_down_before_it_does_not_know()
    {
        _cluster.Drops = _ => true;
        _cluster.TickUntil(() => _leader.Node.Role != Role.Leader, "the leader steps down");
        _membership.Work();

        Assert.Equal([Code.OutcomeUnknown, Code.OutcomeUnknown], _answers);
    }

    private LogIndex Last => _leader.Node.LastIndex;
}
