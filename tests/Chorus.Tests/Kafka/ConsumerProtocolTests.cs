using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.State;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using static Chorus.Tests.Kafka.GroupWorld;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using StepKind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>The rules of KIP-848, in simulated time. The members "a" and "b" want the two partitions of "t".</summary>
public sealed class ConsumerProtocolTests
{
    private const string ClassicSubscription = "\0\0\0\0\0\u0001\0\u0001t";
    private const int EpochMax = (1 << 24) - 1;

    private readonly GroupWorld _world = new();
    private readonly BeatingMember _a;
    private readonly BeatingMember _b;

    public ConsumerProtocolTests()
    {
        _a = new BeatingMember(_world, "a", "t");
        _b = new BeatingMember(_world, "b", "t");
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

        Settle(_a, _b);

        Assert.Equal((0, 1), (_a.Partitions.Single(), _b.Partitions.Single()));
    }

    [Theory]
    [InlineData(0, 250)]
    [InlineData(500, 2_000)]
    [InlineData(2_000, 3_000)]
    public void Only_a_quick_join_shortens_the_interval_which_is_also_a_timeout(int writeMs, int intervalMs)
    {
        Settle(_a);
        _world.AfterNextWrite = () => _world.NowMicros += writeMs * 1_000;

        ConsumerGroupHeartbeatResponse joined = _b.Send(_b.Next);

        Assert.Equal(intervalMs, joined.HeartbeatIntervalMs);
        Assert.Equal(3_000, _b.Send(_b.Bare with { MemberEpoch = joined.MemberEpoch }).HeartbeatIntervalMs);
    }

    [Fact]
    public void As_many_topics_as_a_cluster_has_are_looked_up_within_one_interval_over_a_slow_link()
    {
        string[] names = [.. Enumerable.Range(0, TopicLimits.TopicsMax).Select(number => $"t{number}")];
        _world.HasSlowReads = true;

        Task<ConsumerGroupHeartbeatResponse> join = _a.Connection.BeatAsync(
            "g", _a.Next with { SubscribedTopicNames = names }, () => new() { SessionMs = SessionMs });
        _world.Pass(3_000);

        Assert.Equal(KafkaError.None, Done(join).ErrorCode);
    }

    [Fact]
    public void The_first_byte_of_an_epoch_is_zero_however_long_the_log_is()
    {
        _world.Index = (1ul << 29) + (1ul << 24);
        Settle(_a);
        Assert.InRange(_a.Next.MemberEpoch, 1, EpochMax);
    }

    [Fact]
    public void A_partition_keeps_one_owner_when_the_epochs_wrap()
    {
        _a.Beat();
        SetLastEpoch(EpochMax - 10);
        Settle(_a);
        SetLastEpoch(EpochMax);
        _a.Next = _a.Next with { RebalanceTimeoutMs = 40_000 };
        _a.Beat();
        Settle(_a);
        Assert.InRange(_a.Next.MemberEpoch, 1, 1 << 23);
        Settle(_b);

        // A step that releases nothing.
        _a.Next = _a.Next with { RebalanceTimeoutMs = 50_000 };
        _a.Beat();
        Settle(_b);

        Assert.Empty(_b.Partitions);
        Settle(_a, _b);
        Assert.Single(_b.Partitions);

        void SetLastEpoch(int epoch)
        {
            var group = new KafkaGroupInfo(_world.Group!) { MemberEpoch = epoch };
            KafkaGroupMachine groups = _world.Store.Find<KafkaGroupMachine>()!;
            groups.Clear();
            Assert.True(groups.TryLoad(group.ToByteArray()));
        }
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
    public void A_grant_that_is_revoked_before_its_response_needs_no_release()
    {
        _a.Beat();
        _world.Pass(100);
        _b.Beat();
        _world.AfterNextWrite = () => _world.Pass(100);

        _a.Send(_a.Bare);

        Settle(_b);
        Assert.Single(_b.Partitions);
    }

    [Fact]
    public void A_member_that_sends_no_list_is_asked_for_one_shortly_before_it_would_be_removed()
    {
        _a.Next = _a.Next with { RebalanceTimeoutMs = 60_000 };
        Settle(_a);
        int beats = 0;

        for (; beats < 20 && _a.Send(_a.Bare).ErrorCode == KafkaError.None; beats++)
            Settle(_b);

        Assert.Equal(17, beats);
        Settle(_a, _b);
        Assert.Single(_b.Partitions);
    }

    [Fact]
    public void A_delayed_step_does_not_fence_a_member_that_has_learned_its_epoch_since()
    {
        _a.Beat();
        _world.Pass(100);
        _a.Send(_a.Bare);
        _a.Connection = new(_world, 0, default, default);
        Change(Kind.Grow, "t", partitions: 3);
        _world.AfterNextWrite = () => _world.NextWriteSucceeds = Task.FromResult(false);
        Assert.Equal(KafkaError.CoordinatorNotAvailable, _a.Beat());
        _world.UnreachableTopic = "t";
        Assert.Equal(KafkaError.None, _a.Beat());

        _world.Write(_world.LostWrite);

        Assert.Equal(KafkaError.None, _a.Beat());
    }

    [Fact]
    public void A_commit_of_the_former_epoch_does_not_outrank_the_next_one()
    {
        Settle(_a);
        int former = _a.Next.MemberEpoch;
        _a.Connection = new(_world, 0, default, default);
        _a.Next = _a.Next with { ServerAssignor = "range" };
        Settle(_a);

        Assert.Equal([Error.None, Error.None], [_a.Commit(0, former), _a.Commit(0, offset: 2)]);
    }

    [Fact]
    public async Task A_stale_commit_does_not_fail_those_that_wait_with_it()
    {
        Settle(_a);
        var former = new KafkaCaller { Id = "a", Generation = _a.Next.MemberEpoch };
        Settle(_a, _b);
        var written = new TaskCompletionSource<bool>();
        _world.NextWriteSucceeds = written.Task;
        KafkaPartition[] offsets = [new("t", new()), new("t", new() { Partition = 1 }), new("t", new() { Offset = 1 })];

        Task[] commits = Array.ConvertAll(offsets, one => _a.Connection.CommitAsync("g", former, [one]));
        written.SetResult(true);
        await Task.WhenAll(commits);

        Assert.Equal([Error.None, Error.StaleMemberEpoch, Error.None], offsets.Select(one => one.Error));
    }

    [Fact]
    public void A_member_whose_instance_a_classic_one_has_taken_gets_an_error_that_ends_it()
    {
        _a.Next = _a.Next with { InstanceId = "till" };
        Settle(_a);

        var joined = Done(_b.Connection.JoinAsync("g", Step(StepKind.Add, "c", "till", ClassicSubscription)));

        Assert.Equal("c", joined.Groups[0].Leader);
        Assert.Equal(KafkaError.UnreleasedInstanceId, _a.Send(_a.Bare).ErrorCode);
        _a.Connection = new(_world, 0, default, default);
        Assert.Equal(KafkaError.CoordinatorNotAvailable, _a.Send(_a.Bare).ErrorCode);
        Assert.Equal(KafkaError.UnreleasedInstanceId, _a.Beat());
    }

    [Fact]
    public void New_partitions_for_which_the_group_has_no_room_do_not_end_its_member()
    {
        Settle(_a);
        _b.Next = _b.Next with { SubscribedTopicNames = [], InstanceId = Filler() };
        Settle(_a, _b);
        Change(Kind.Grow, "t", partitions: 256);

        Settle(_a);

        Assert.Equal(2, _a.Partitions.Length);
        Assert.Contains("new topics or partitions", Assert.Single(_world.Warnings), StringComparison.Ordinal);
        _b.Send(_b.Bare with { MemberEpoch = -1 });
        for (int i = 0; i < 3; i++)
            Settle(_a);
        Assert.Equal(256, _a.Partitions.Length);
    }

    [Fact]
    public void A_classic_group_without_room_for_a_table_refuses_the_newcomer()
    {
        KafkaGroupStep join = Step(StepKind.Add, "c", Filler(), ClassicSubscription);
        Assert.Equal(Error.None, Done(_world.Join(join)).Error);

        Assert.Equal(KafkaError.GroupMaxSizeReached, _a.Beat());
    }

    [Fact]
    public void A_group_whose_assignor_sends_data_of_its_own_does_not_migrate()
    {
        Done(_world.Join(Step(StepKind.Add, "c", metadata: ClassicSubscription)));
        var assigned = new KafkaMember { Id = "c", Assignment = ByteString.CopyFrom(0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 9) };
        Done(_world.Membership.SyncAsync("g", _world.Caller("c"), [assigned], default));

        Assert.Equal(KafkaError.GroupIdNotFound, _a.Beat());
    }

    [Fact]
    public void A_heartbeat_does_not_look_up_many_topics_one_by_one()
    {
        _a.Next = _a.Next with { SubscribedTopicNames = [.. Enumerable.Range(0, 100).Select(one => $"t{one}")] };
        Settle(_a);
        _world.Pass(3_000);
        int reads = _world.Reads;

        _a.Beat();

        Assert.Equal(2, _world.Reads - reads);
    }

    [Fact]
    public void A_pattern_loses_the_topics_that_a_new_token_does_not_cover()
    {
        _a.Next = _a.Next with { SubscribedTopicNames = [], SubscribedTopicRegex = "t" };
        Settle(_a, _b);

        _a.Connection = new(_world, 0, default, default) { MayUse = _ => false };
        Settle(_a, _b);

        Assert.Equal([0, 1], _b.Partitions);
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
        Assert.Equal([KafkaError.FencedMemberEpoch, KafkaError.UnreleasedInstanceId], [_a.Beat(), _a.Beat()]);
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
    public void A_client_that_retries_a_refused_pattern_gets_an_error_that_ends_it()
    {
        _a.Next = _a.Next with { SubscribedTopicRegex = "(" };

        Assert.Equal([KafkaError.InvalidRegularExpression, KafkaError.InvalidRequest], [_a.Beat(), _a.Beat()]);
    }

    [Fact]
    public void A_pattern_that_matches_only_the_beginning_of_names_is_logged()
    {
        Change(Kind.Create, "p-1");
        _a.Next = _a.Next with { SubscribedTopicRegex = "^p-" };

        Settle(_a);

        Assert.Contains("must match a whole name", Assert.Single(_world.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public void A_malformed_heartbeat_or_one_for_a_dropped_group_changes_nothing()
    {
        Assert.Equal(KafkaError.InvalidRequest, _a.Send(_a.Bare).ErrorCode);
        Assert.Equal(KafkaError.InvalidRequest, _a.Send(_a.Next with { MemberEpoch = -3 }).ErrorCode);
        Assert.Equal(KafkaError.UnsupportedAssignor, _a.Send(_a.Next with { ServerAssignor = "sticky" }).ErrorCode);
        Assert.Equal(KafkaError.FencedMemberEpoch, _a.Send(_a.Next with { MemberEpoch = 5 }).ErrorCode);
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
    public void A_classic_member_without_a_stored_subscription_joins_again_before_anything_is_granted()
    {
        var classic = new GroupConnection(_world, 0, default, default);
        Done(_world.Join(Step(StepKind.Add, "c", metadata: ClassicSubscription)));
        Done(classic.SyncAsync("g", _world.Caller("c"), []));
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

    // A grant names its topic only by name, so the new process would read the new topic beside that topic's owner.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_static_classic_member_inherits_its_grant_unless_the_topic_was_created_again(bool isCreatedAgain)
    {
        int[] JoinAndSync(StepKind kind, string id)
        {
            var classic = new GroupConnection(_world, 0, default, default);
            Assert.Equal(Error.None, Done(classic.JoinAsync("g", Step(kind, id, "till", ClassicSubscription))).Error);
            KafkaGroupReply synced = Done(classic.SyncAsync("g", _world.Caller(id, "till"), []));
            Assert.Equal(Error.None, synced.Error);
            return [.. synced.Granted?.Topics.SelectMany(topic => topic.Partitions) ?? []];
        }

        Settle(_a);
        JoinAndSync(StepKind.Add, "old");
        Settle(_a);
        Assert.Equal([1], JoinAndSync(StepKind.Join, "old"));
        Assert.Equal(KafkaPhase.Stable, _world.Group!.Phase);
        if (isCreatedAgain)
        {
            Change(Kind.Delete, "t");
            Change(Kind.Create, "t");
        }

        int[] inherited = JoinAndSync(StepKind.Add, "new");

        Assert.Equal(isCreatedAgain ? [] : [1], inherited);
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

    // Nearly fills a group.
    private static string Filler() => new('x', KafkaGroupRules.GroupBytesMax - 1_000);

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
