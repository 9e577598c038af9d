using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Wire;
using static Chorus.Tests.Kafka.GroupWorld;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using StepKind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>The rules of KIP-848, in simulated time. The members "a" and "b" want the two partitions of "t".</summary>
public sealed class ConsumerProtocolTests
{
    private const string ClassicSubscription = "\0\0\0\0\0\u0001\0\u0001t";

    private readonly GroupWorld _world = new();
    private readonly BeatingMember _a;
    private readonly BeatingMember _b;

    public ConsumerProtocolTests()
    {
        _a = new BeatingMember(_world, "a", "t");
        _b = new BeatingMember(_world, "b", "t");
        _world.Write(CommandVersions.Enable(CommandVersions.ConsumerProtocol));
        Change(Kind.Create, "t");
    }

    [Fact]
    public void A_partition_moves_only_after_its_owner_has_left_it_out_of_a_list()
    {
        Settle(_a);
        Settle(_b);
        Assert.Equal([0], _a.Send(_a.Bare).Assignment!.TopicPartitions.Single().Partitions);
        Assert.Null(_a.Send(_a.Bare).Assignment);
        Settle(_b);
        Assert.Empty(_b.Partitions);
        Assert.Equal(250, _b.Send(_b.Bare).HeartbeatIntervalMs);

        Settle(_a, _b);

        Assert.Equal((0, 1), (_a.Partitions.Single(), _b.Partitions.Single()));
        Assert.Equal(3_000, _b.Send(_b.Bare).HeartbeatIntervalMs);
    }

    [Fact]
    public void An_idle_group_writes_nothing_even_across_a_snapshot_and_a_new_leader()
    {
        Settle(_a, _b);
        ulong index = _world.Index;
        _world.Reload();
        _world.Term = new(2);

        for (int i = 0; i < 10; i++)
            Settle(_a, _b);

        Assert.Equal(index, _world.Index);
    }

    [Fact]
    public void An_earlier_epoch_commits_only_what_the_member_has_kept_since()
    {
        Settle(_a);
        int earlier = _a.Next.MemberEpoch;
        Settle(_a, _b);
        Assert.Equal(Error.None, _b.Commit(1));
        _b.Send(_b.Bare with { MemberEpoch = -1 });
        Settle(_a);

        Assert.Equal(
            [Error.None, Error.StaleMemberEpoch, Error.None, Error.UnknownMemberId],
            [_a.Commit(0, earlier), _a.Commit(1, earlier), _a.Commit(1), _b.Commit(1)]);
    }

    [Fact]
    public void A_grant_whose_response_was_lost_needs_no_release()
    {
        _a.Beat();
        _world.Pass(100);
        _a.Send(_a.Bare);
        Settle(_b);

        Assert.Equal(KafkaError.None, _a.Send(_a.Bare).ErrorCode);

        Settle(_b);
        Assert.Single(_b.Partitions);
    }

    [Fact]
    public void A_member_that_releases_nothing_is_removed_after_its_rebalance_timeout()
    {
        Settle(_a);
        long startMicros = _world.NowMicros;

        for (int i = 0; i < 20 && _a.Send(_a.Next).ErrorCode == KafkaError.None; i++)
            Settle(_b);

        Assert.InRange((_world.NowMicros - startMicros) / 1_000, RebalanceMs, RebalanceMs + 7_000);
        Settle(_b);
        Assert.Equal([0, 1], _b.Partitions);
    }

    [Fact]
    public void A_static_member_hands_its_partitions_to_its_next_process_or_loses_them_after_a_session()
    {
        var next = new BeatingMember(_world, "next", "t");
        _a.Next = _a.Next with { InstanceId = "till" };
        next.Next = next.Next with { InstanceId = "till" };
        Settle(_a, _b);
        Assert.Equal(KafkaError.UnreleasedInstanceId, next.Beat());
        _a.Send(_a.Bare with { MemberEpoch = -2 });
        Settle(_b);

        Assert.Equal(KafkaError.None, next.Beat());

        Assert.Equal(_a.Partitions.Single(), next.Partitions.Single());
        Assert.Equal(KafkaError.FencedInstanceId, _a.Send(_a.Bare).ErrorCode);
        next.Send(next.Bare with { MemberEpoch = -2 });
        for (int i = 0; i < 4; i++)
            Settle(_b);
        Assert.Equal([0, 1], _b.Partitions);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_topic_that_is_created_again_rewinds_the_group_and_fences_the_member(bool commitsFirst)
    {
        Settle(_a);
        Change(Kind.Delete, "t");
        Change(Kind.Create, "t");
        _world.Pass(3_000);

        if (commitsFirst)
            Assert.Equal(Error.UnknownMemberId, _a.Commit(0, offset: 7));

        Assert.Equal(KafkaError.FencedMemberEpoch, _a.Beat());
        Assert.Equal(0, OffsetOf("t"));
        Settle(_a);
        Assert.Equal([0, 1], _a.Partitions);
    }

    [Fact]
    public void The_topic_of_a_shard_that_is_down_stays_assigned()
    {
        Change(Kind.Create, "u");
        Settle(_a);
        _world.UnreachableTopic = "t";
        _a.Next = _a.Next with { SubscribedTopicNames = ["t", "u"] };

        Settle(_a);

        Assert.Equal([0, 1, 0, 1], _a.Partitions);
    }

    [Fact]
    public void A_pattern_follows_the_topics_that_its_member_may_use()
    {
        _a.Connection = new(_world, 0, default, default) { MayUse = topic => topic != "t2" };
        _a.Next = _a.Next with { SubscribedTopicNames = [], SubscribedTopicRegex = "t[0-9]?" };
        Settle(_a);
        foreach (string topic in (string[])["t1", "t2", "t3", "t11"])
            Change(Kind.Create, topic, partitions: 1);
        _world.Write(TopicCommand.Write(new TopicStep { Kind = Kind.Share, Topic = "t3", Consumer = "g" }));
        Change(Kind.Grow, "t", partitions: 3);

        Settle(_a);
        Assert.Equal([0, 1, 2, 0], _a.Partitions);
        Change(Kind.Delete, "t");
        Settle(_a);
        Assert.Equal([0], _a.Partitions);
    }

    [Theory]
    [InlineData("t(", 1, "not a valid")]
    [InlineData("t)|(u", 1, "not a valid")]
    [InlineData("[[:alpha:]]+", 1, "class within a class")]
    [InlineData(@"(t)\1", 1, "linear time")]
    [InlineData("(t{999}){999}", 1, "linear time")]
    [InlineData("t", TopicPattern.LengthMax + 1, "shorten it")]
    public void A_pattern_that_cannot_be_matched_safely_is_refused(string part, int count, string cause)
    {
        var response = _a.Send(_a.Next with { SubscribedTopicRegex = string.Concat(Enumerable.Repeat(part, count)) });

        Assert.Equal(KafkaError.InvalidRegularExpression, response.ErrorCode);
        Assert.Contains(cause, response.ErrorMessage, StringComparison.Ordinal);
        Assert.Null(_world.Group);
    }

    [Fact]
    public void A_malformed_heartbeat_or_one_for_a_dropped_group_changes_nothing()
    {
        Assert.Equal(KafkaError.InvalidRequest, _a.Send(_a.Bare).ErrorCode);
        Assert.Equal(KafkaError.InvalidRequest, _a.Send(_a.Next with { MemberEpoch = -3 }).ErrorCode);
        Assert.Equal(KafkaError.UnsupportedAssignor, _a.Send(_a.Next with { ServerAssignor = "sticky" }).ErrorCode);
        Assert.Equal(KafkaError.FencedMemberEpoch, _a.Send(_a.Bare with { MemberEpoch = 5 }).ErrorCode);
        Assert.Null(_world.Group);
    }

    [Theory]
    [InlineData("connect", "sessioned")]
    [InlineData("consumer", "stream")]
    public void Connect_and_Streams_share_no_group_with_these_members(string type, string protocol)
    {
        KafkaGroupStep join = new(Step(StepKind.Add, "c", protocols: protocol)) { ProtocolType = type };
        Settle(_a);
        Assert.Equal(Error.InconsistentGroupProtocol, Done(_world.Join(join)).Error);
        _a.Send(_a.Bare with { MemberEpoch = -1 });

        Assert.Equal(Error.None, Done(_world.Join(join)).Error);
        Assert.Equal(KafkaError.GroupIdNotFound, _b.Beat());
    }

    [Fact]
    public void A_classic_member_from_before_the_switch_joins_again_before_anything_is_granted()
    {
        var classic = new GroupConnection(_world, 0, default, default);
        Done(classic.JoinAsync("g", Step(StepKind.Add, "c", metadata: ClassicSubscription)));
        Done(_world.Sync("c"));
        Assert.Empty(_world.Group!.Subscriptions);
        Settle(_a);
        Assert.Empty(_a.Partitions);

        for (int i = 0; i < 4 && _world.Heartbeat("c") == Error.RebalanceInProgress; i++)
        {
            var joined = Done(classic.JoinAsync("g", Step(StepKind.Join, "c", metadata: ClassicSubscription)));
            Assert.Empty(joined.Groups[0].Leader);
            Done(classic.SyncAsync("g", _world.Caller("c"), []));
            Settle(_a);
        }

        KafkaAssignment granted = Done(classic.SyncAsync("g", _world.Caller("c"), [])).Granted;
        Assert.Equal((0, 1), (_a.Partitions.Single(), granted.Topics.Single().Partitions.Single()));
    }

    [Fact]
    public void A_full_group_refuses_another_member_and_stores_equal_subscriptions_once()
    {
        for (int i = 0; i < KafkaGroupRules.MembersMax; i++)
            Assert.Equal(KafkaError.None, new BeatingMember(_world, $"{i}", "t").Beat());

        Assert.Equal(KafkaError.GroupMaxSizeReached, _a.Beat());
        Assert.Single(_world.Group!.Subscriptions);
    }

    [Fact]
    public void Old_lag_monitors_see_the_members_and_their_partitions()
    {
        Settle(_a);

        DescribeGroupsResponse.Group group = GroupDescriptions.AsClassic("g", _world.Group!, default);

        Assert.Equal(("Stable", "consumer"), (group.GroupState, group.ProtocolType));
        Assert.Equal(
            "\0\0\0\0\0\u0001\0\u0001t\0\0\0\u0002\0\0\0\0\0\0\0\u0001\0\0\0\0"u8,
            group.Members.Single().MemberAssignment.Span);
    }

    [Fact]
    public void Only_the_new_steps_and_joins_with_subscriptions_need_version_7()
    {
        KafkaGroupStep join = Step(StepKind.Add, "c");
        KafkaGroupStep[] steps =
        [
            join, new() { Kind = StepKind.Delete }, new(join) { Subscription = new() }, new() { Kind = StepKind.Beat },
            new() { Kind = StepKind.Assign }, new() { Kind = StepKind.Depart },
        ];

        Assert.Equal(
            [4, 4, 7, 7, 7, 7], steps.Select(one => _world.Store.VersionOf(KafkaGroupCommand.Write("g", one))));
    }

    private void Change(Kind kind, string topic, uint partitions = 2)
    {
        _world.NowMicros++;
        var step = new TopicStep { Kind = kind, Topic = topic };
        if (kind != Kind.Delete)
            step.Settings = new() { Partitions = partitions };
        Assert.True(_world.Write(TopicCommand.Write(step)).IsOk);
    }

    // Three seconds pass.
    private void Settle(params BeatingMember[] members)
    {
        for (int round = 0; round < 10; round++)
        {
            Assert.All(members, member => Assert.Equal(KafkaError.None, member.Beat()));
            _world.Pass(300);
        }
    }

    private long OffsetOf(string topic)
    {
        var partition = new KafkaPartition(topic, new() { Offset = -1 });
        Assert.True(_world.Commits.FetchAsync("g", [partition], default).IsCompletedSuccessfully);
        return partition.Offset.Offset;
    }
}
