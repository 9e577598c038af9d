using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using static Chorus.Tests.Kafka.GroupWorld;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>The rebalances of Kafka's groups, from a door to the state machine.</summary>
public sealed class GroupMembershipTests
{
    private readonly GroupWorld _world = new();

    private string Members => string.Join(' ', _world.Group!.Members.Select(member => member.Id));

    [Fact]
    public void The_first_members_are_given_ids_wait_for_each_other_and_choose_a_protocol()
    {
        var world = new GroupWorld(firstDelayMs: 3_000);
        Assert.Equal(Error.UnknownMemberId, Done(world.Join(Step(Kind.Join, "a"))).Error);
        Assert.Equal(Error.MemberIdRequired, Done(world.Join(Step(Kind.Invite, "a"))).Error);
        Task<KafkaGroupReply> first = world.Join(Step(Kind.Join, "a", protocols: "own,range,sticky"));
        world.Pass(2_500);
        Task<KafkaGroupReply> second = world.Join(Step(Kind.Add, "b", protocols: "sticky,range"));
        _ = world.Join(Step(Kind.Add, "c", protocols: "sticky,range"));
        Assert.Equal(Error.InconsistentGroupProtocol, Done(world.Join(Step(Kind.Add, "d", protocols: "own"))).Error);
        world.Pass(2_500);
        Assert.False(first.IsCompleted);
        world.Pass(700);

        Assert.True(Done(first).Groups is [{ Generation: 1, Leader: "a", Protocol: "sticky", Members.Count: 3 }]);
        Assert.True(Done(second).Groups is [{ Generation: 1, Leader: "a", Members.Count: 0 }]);
    }

    [Fact]
    public void An_idle_group_writes_nothing_and_a_new_leader_gives_its_members_a_whole_session()
    {
        _world.Form("a", "b");
        ulong index = _world.Index;
        _world.Pass(60_000, "a", "b");
        _world.Pass(9_000);
        _world.Term = new Term(2);
        _world.Pass(9_000);
        _world.Reload();
        _world.Pass(9_000);
        _world.NowMicros += 60_000_000;
        _world.Pass(100);
        Assert.Equal(index, _world.Index);

        _world.Pass(1_000, "b");
        Assert.Equal(("b", Error.RebalanceInProgress), (Members, _world.Heartbeat("b")));
        Assert.Equal(Error.UnknownMemberId, Done(_world.Join(Step(Kind.Join, "a"))).Error);
    }

    [Fact]
    public void A_rebalance_removes_latecomers_at_its_timeout_but_keeps_static_ones_for_their_session()
    {
        _world.Form("a", "s");
        Task<KafkaGroupReply> waiting = _world.Join(Step(Kind.Add, "b"));
        _world.Pass(RebalanceMs - 1_000, "a", "s");
        _ = _world.Join(Step(Kind.Add, "c"));
        _world.Pass(1_200, "a", "s");

        Assert.True(Done(waiting).Groups is [{ Leader: "b", Phase: KafkaPhase.Syncing }]);
        Assert.Equal("s b c", Members);
        _world.Pass(SessionMs + 200, "b", "c");
        Assert.Equal("b c", Members);
    }

    [Fact]
    public void A_leader_that_never_assigns_is_removed()
    {
        _world.Form("a", "b");
        _ = _world.Join(Step(Kind.Join, "a"));
        _ = _world.Join(Step(Kind.Join, "b"));
        Task<KafkaGroupReply> waiting = _world.Sync("b");
        _world.Pass(RebalanceMs + 200, "a");

        Assert.Equal((Error.RebalanceInProgress, "b"), (Done(waiting).Error, Members));
    }

    [Fact]
    public void A_follower_that_never_asks_for_its_assignment_is_removed_also_by_a_new_leader()
    {
        _world.Form("a", "b", "c");
        foreach (string id in (string[])["a", "b", "c"])
            _ = _world.Join(Step(Kind.Join, id));
        Done(_world.Sync("a"));
        Done(_world.Sync("c"));
        _world.Reload();
        _world.Pass(RebalanceMs - 1_000, "a", "b", "c");
        Assert.Equal("a b c", Members);
        _world.Pass(1_200, "a", "b", "c");

        Assert.Equal(("a c", Error.RebalanceInProgress), (Members, _world.Heartbeat("a")));
    }

    [Fact]
    public void A_follower_gets_its_assignment_although_the_next_rebalance_has_begun()
    {
        _world.Form("a", "b");
        int generation = _world.Group!.Generation;
        Assert.Equal(generation, Done(_world.Join(Step(Kind.Join, "b"))).Groups[0].Generation);
        _ = _world.Join(Step(Kind.Join, "b", metadata: "other"));
        _ = _world.Join(Step(Kind.Join, "a"));
        Task<KafkaGroupReply> waiting = _world.Sync("b");
        Done(_world.Sync("a"));
        _ = _world.Join(Step(Kind.Join, "a", metadata: "less"));
        _world.Pass(100);

        Assert.Equal("b", Done(waiting).Assignment.ToStringUtf8());
        Assert.Equal(Error.RebalanceInProgress, _world.Heartbeat("b"));
    }

    [Fact]
    public void A_static_member_returns_without_a_rebalance_and_fences_its_old_id()
    {
        _world.Form("s", "b");
        int generation = _world.Group!.Generation;

        KafkaGroupInfo joined = Done(_world.Join(Step(Kind.Add, "new", "s-instance"))).Groups[0];

        Assert.Equal((generation, "new", true), (joined.Generation, joined.Leader, joined.Assigned));
        Assert.Equal("s", Done(_world.Sync("new")).Assignment.ToStringUtf8());
        Assert.Equal(Error.FencedInstanceId, _world.Heartbeat("s", "s-instance"));
        byte[] delayed = KafkaGroupCommand.Write("g", new(Step(Kind.Add, "late", "s-instance")) { Replaces = "s" });
        Assert.False(_world.Write(delayed).IsOk);
        KafkaMember[] leaving = [new() { Id = "s", Instance = "s-instance" }, new() { Instance = "s-instance" }, new()];
        Assert.Equal(
            [Error.FencedInstanceId, Error.None, Error.UnknownMemberId],
            Done(_world.Membership.LeaveAsync("g", leaving, default).AsTask()).Errors);
        Assert.Equal("b", Members);
    }

    [Fact]
    public void A_static_member_that_has_dropped_its_id_is_told_to_join_again()
    {
        _world.Form("s");

        Assert.Equal(Error.UnknownMemberId, _world.Heartbeat("", "s-instance"));
        Assert.Equal(Error.FencedInstanceId, _world.Heartbeat("older", "s-instance"));
    }

    [Fact]
    public void A_group_is_bounded_and_leaves_no_trace_a_day_after_its_last_member()
    {
        ulong emptyDigest = _world.Store.Digest;
        string large = new('x', KafkaGroupRules.GroupBytesMax / 3);
        _ = _world.Join(Step(Kind.Add, "a", metadata: large));
        _ = _world.Join(Step(Kind.Add, "b", metadata: large));
        Assert.Equal(Error.GroupMaxSizeReached, Done(_world.Join(Step(Kind.Add, "c", metadata: large))).Error);
        for (int i = 2; i < KafkaGroupRules.MembersMax; i++)
            Assert.Equal(Error.MemberIdRequired, Done(_world.Join(Step(Kind.Invite, $"m{i}"))).Error);
        Assert.Equal(Error.GroupMaxSizeReached, Done(_world.Join(Step(Kind.Invite, "c"))).Error);

        _world.Pass(3 * SessionMs);
        Assert.True(_world.Group is { Phase: KafkaPhase.Empty, Members.Count: 0, Invited.Count: 0 });
        _world.NowMicros += KafkaGroupRules.DayMicros;
        _world.Pass(100);
        Assert.Equal(emptyDigest, _world.Store.Digest);
    }

    [Fact]
    public void Arbitrary_commands_leave_a_state_that_its_snapshot_restores()
    {
        var random = new Random(1);
        T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];
        string Id() => $"m{random.Next(5)}";
        HashSet<KafkaPhase> phases = [];
        _world.Write(TopicCommand.Write(new TopicStep { Kind = TopicStep.Types.Kind.Create, Topic = "t" }));
        for (int i = 1; i <= 10_000; i++)
        {
            KafkaGroupStep step = Step(
                (Kind)random.Next(1, 8), Id(), Pick("", "", "i", "j"), Pick("t", "u"), Pick("a", "a,b", "b,a", "b"));
            (step.Caller, step.Replaces, step.DelayMs) = (_world.Caller(Id()), Id(), Pick(0u, 100u));
            step.PhaseVersion = Pick(0ul, _world.Group?.PhaseVersion ?? 0);
            step.Members.Add(new KafkaMember { Id = Pick(Id(), "", "x"), Assignment = ByteString.CopyFromUtf8("p") });
            var commit = new KafkaCommit
            {
                Kind = (KafkaCommit.Types.Kind)random.Next(5),
                Group = "g",
                Caller = step.Caller,
                Offsets = { new KafkaOffset { Partition = Pick(0u, 0u, 1u), Offset = Pick(-1, 0, long.MaxValue) } },
            };
            byte[] command = Pick(
                KafkaGroupCommand.Write("g", step), KafkaGroupCommand.Write("g", step),
                KafkaGroupCommand.Commit("t", commit),
                KafkaGroupCommand.Heartbeat("g", (KafkaHeartbeat.Types.Kind)random.Next(5), step.Caller));
            if (i % 3 == 0)
                command[random.Next(command.Length)] = (byte)random.Next(256);
            _world.Read(command);
            _world.Write(command);
            _world.Pass(100);
            phases.Add(_world.Group?.Phase ?? KafkaPhase.Empty);
            if (i % 100 == 0)
                _world.Reload();
        }

        Assert.Equal(4, phases.Count);
    }
}
