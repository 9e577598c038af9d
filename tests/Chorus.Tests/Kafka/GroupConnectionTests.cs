using System.Buffers.Binary;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Google.Protobuf;
using static Chorus.Tests.Kafka.GroupWorld;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using JoinKind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>What a connection does for member "a" of group "g", which subscribes to topics "t" and "u".</summary>
public sealed class GroupConnectionTests : IDisposable
{
    private const string Subscription = "\0\0\0\0\0\u0002\0\u0001t\0\u0001u";

    private readonly GroupWorld _world = new();
    private readonly CancellationTokenSource _closed = new();
    private readonly GroupConnection _connection;

    public GroupConnectionTests()
    {
        _connection = new GroupConnection(_world, 0, _closed.Token, default);
        Create("t");
    }

    public void Dispose() => _closed.Dispose();

    [Fact]
    public void A_late_commit_of_an_earlier_connection_does_not_set_the_offset_back()
    {
        Form();
        Assert.Equal(Error.None, Commit(_connection, 1));
        Assert.Equal(Error.None, Commit(Connect(), 9));

        Assert.Equal(Error.CoordinatorLoadInProgress, Commit(_connection, 5));

        Assert.Equal((9, true), (OffsetOf("g"), _connection.IsBroken));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_same_holds_if_nothing_was_written_between_the_two_connections(bool beatsFirst)
    {
        Form();
        GroupConnection earlier = Connect();
        GroupConnection later = Connect();
        Done(earlier.HeartbeatAsync("g", _world.Caller("a")));
        if (beatsFirst)
            Done(later.HeartbeatAsync("g", _world.Caller("a")));
        Assert.Equal(Error.None, Commit(later, 9));

        Assert.Equal(Error.CoordinatorLoadInProgress, Commit(earlier, 5));

        Assert.Equal(9, OffsetOf("g"));
    }

    [Fact]
    public void After_its_client_has_gone_a_commit_still_advances_but_does_not_go_back()
    {
        Form();
        Commit(_connection, 5);
        _closed.Cancel();

        Assert.Equal(Error.None, Commit(_connection, 7));
        Assert.Equal(Error.CoordinatorNotAvailable, Commit(_connection, 2));

        Assert.Equal(7, OffsetOf("g"));
    }

    [Fact]
    public void A_commit_that_is_first_checked_after_its_client_has_gone_does_not_fence_the_next_connection()
    {
        Form();
        GroupConnection next = Connect();
        Commit(next, 5);
        _closed.Cancel();

        Assert.Equal(Error.CoordinatorLoadInProgress, Commit(_connection, 7));

        Assert.Equal((Error.None, 9), (Commit(next, 9), OffsetOf("g")));
    }

    [Fact]
    public async Task The_commits_of_two_connections_that_their_client_has_left_do_not_swap()
    {
        Form();
        GroupConnection earlier = new(_world, 0, _closed.Token, default);
        GroupConnection later = new(_world, 0, _closed.Token, default);
        await _closed.CancelAsync();
        var gate = new TaskCompletionSource<bool>();
        _world.AfterNextWrite = () => _world.NextWriteSucceeds = gate.Task;
        Task pending = earlier.CommitAsync("g", _world.Caller("a"), [PartitionAt(2)]);
        _world.NextWriteSucceeds = Task.FromResult(true);
        Commit(later, 4);
        long before = OffsetOf("g");

        gate.SetResult(true);
        await pending;

        Assert.Equal(before, OffsetOf("g"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_slow_first_commit_does_not_set_the_offset_back_while_the_close_is_unread(bool isMember)
    {
        if (isMember)
            Form();
        string member = isMember ? "a" : "";
        bool isClosed = false;
        GroupConnection earlier = new(_world, 0, default, default) { IsSocketClosed = () => isClosed };
        var gate = new TaskCompletionSource<bool>();
        _world.NextWriteSucceeds = gate.Task;
        Task pending = earlier.CommitAsync("g", _world.Caller(member), [PartitionAt(2)]);
        isClosed = true;
        Assert.Equal(Error.None, Commit(Connect(), 4, member));

        gate.SetResult(true);
        await pending;

        Assert.Equal(4, OffsetOf("g"));
    }

    [Theory]
    [InlineData(true, 5)]
    [InlineData(true, 9)]
    [InlineData(false, 5)]
    [InlineData(false, 9)]
    public async Task A_commit_under_way_does_not_replace_that_of_the_next_connection_even_if_that_changes_nothing(
        bool isMember, long offset)
    {
        if (isMember)
            Form();
        string member = isMember ? "a" : "";
        Commit(_connection, 5, member);
        var gate = new TaskCompletionSource<bool>();
        _world.NextWriteSucceeds = gate.Task;
        Task pending = _connection.CommitAsync("g", _world.Caller(member), [PartitionAt(7)]);
        GroupConnection next = Connect();
        Assert.Equal(Error.None, Commit(next, offset, member));
        ulong written = _world.Index;
        Assert.Equal((Error.None, written), (Commit(next, offset, member), _world.Index));

        gate.SetResult(true);
        await pending;

        Assert.Equal(offset, OffsetOf("g"));
    }

    [Fact]
    public void The_last_commit_of_a_member_is_stored_if_it_has_left_before_its_first_heartbeat()
    {
        Form();
        _closed.Cancel();

        Assert.Equal((Error.None, 7), (Commit(_connection, 7), OffsetOf("g")));
    }

    [Fact]
    public async Task A_group_is_not_evicted_if_it_has_got_a_member_since_it_was_chosen()
    {
        Commit(_connection, 7, member: "");
        var gate = new TaskCompletionSource<bool>();
        _world.NextWriteSucceeds = gate.Task;
        Task pending = new IdleGroups(_world).TryMakeRoomAsync("t", new KafkaCommit(), default);
        Form();

        gate.SetResult(true);
        await pending;

        Assert.Equal(7, OffsetOf("g"));
    }

    [Fact]
    public void A_member_may_go_back_on_its_connection_and_on_a_new_one()
    {
        Form();
        Assert.Equal([Error.None, Error.None], new[] { Commit(_connection, 5), Commit(_connection, 3) });
        Assert.Equal((Error.None, 1), (Commit(Connect(), 1), OffsetOf("g")));
    }

    [Fact]
    public async Task Commits_that_wait_share_one_record()
    {
        Form();
        ulong before = _world.Index;
        var gate = new TaskCompletionSource<bool>();
        _world.NextWriteSucceeds = gate.Task;
        KafkaPartition[] commits = [.. Enumerable.Range(1, 100).Select(offset => PartitionAt(offset))];
        Task[] pending = [.. commits.Select(one => _connection.CommitAsync("g", _world.Caller("a"), [one]))];

        gate.SetResult(true);
        await Task.WhenAll(pending);

        Assert.All(commits, one => Assert.Equal(Error.None, one.Error));
        Assert.Equal((100, before + 2), (OffsetOf("g"), _world.Index));
    }

    [Fact]
    public void No_commit_follows_one_whose_outcome_is_unknown()
    {
        Form();
        _world.NextWriteSucceeds = Task.FromResult(false);

        Assert.Equal(Error.CoordinatorNotAvailable, Commit(_connection, 1));
        Assert.Equal(Error.CoordinatorNotAvailable, Commit(_connection, 2));

        Assert.Equal((-1, true), (OffsetOf("g"), _connection.IsBroken));
    }

    [Theory]
    [InlineData("commit", false)]
    [InlineData("commit", true)]
    [InlineData("heartbeat", false)]
    [InlineData("heartbeat", true)]
    [InlineData("join", false)]
    [InlineData("join", true)]
    public void A_member_of_a_topic_that_was_created_again_is_removed_and_its_group_begins_at_the_first_message(
        string request, bool reconnects)
    {
        Form();
        Commit(_connection, 7);
        KafkaCaller caller = _world.Caller("a");
        Native(new() { Kind = Kind.Delete, Topic = "t" });
        Create("t");
        GroupConnection connection = reconnects ? Connect() : _connection;

        if (request == "heartbeat")
            Done(connection.HeartbeatAsync("g", caller));
        Error error = request switch
        {
            "commit" => Commit(connection, 7),
            "heartbeat" => Done(connection.HeartbeatAsync("g", caller)),
            _ => Join(connection, JoinKind.Join),
        };

        Assert.Equal((Error.UnknownMemberId, 0), (error, OffsetOf("g")));
        Assert.Empty(_world.Group!.Members);
    }

    [Theory]
    [InlineData(Subscription)]
    [InlineData("\0\0\0\0\0\u0001\0\u0001u")]
    public void The_same_holds_if_it_has_joined_again_while_the_topic_was_gone(string subscriptionMeanwhile)
    {
        Form();
        Native(new() { Kind = Kind.Delete, Topic = "t" });
        Assert.Equal(Error.None, Join(Connect(), JoinKind.Join, subscriptionMeanwhile));
        Assert.Equal(Error.None, Join(Connect(), JoinKind.Join, subscriptionMeanwhile));
        Create("t");

        Assert.Equal((Error.UnknownMemberId, 0), (Join(Connect(), JoinKind.Join), OffsetOf("g")));
    }

    [Fact]
    public async Task A_commit_that_reaches_the_successor_of_its_topic_is_refused()
    {
        Form();
        var gate = new TaskCompletionSource<bool>();
        _world.NextWriteSucceeds = gate.Task;
        KafkaPartition partition = PartitionAt(7);
        Task pending = _connection.CommitAsync("g", _world.Caller("a"), [partition]);
        Native(new() { Kind = Kind.Delete, Topic = "t" });
        Create("t");

        gate.SetResult(true);
        await pending;

        Assert.Equal((Error.UnknownTopicOrPartition, -1), (partition.Error, OffsetOf("g")));
        // The first commit may still hold the connection's turn on another thread.
        KafkaPartition next = PartitionAt(7);
        await _connection.CommitAsync("g", _world.Caller("a"), [next]);
        Assert.Equal((Error.UnknownMemberId, 0), (next.Error, OffsetOf("g")));
    }

    // In a sharded store, the ports of 0.11.0 have stored a member's topics as a protocol.
    [Theory]
    [InlineData(false, 7)]
    [InlineData(true, 0)]
    public void A_member_with_a_note_instead_of_a_subscription_is_checked_too(bool isCreatedAgain, long offset)
    {
        KafkaGroupStep join = Step(JoinKind.Add, "a", metadata: "\0\0\0\0\0\u0001\0\u0001t");
        byte[] note = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        BinaryPrimitives.WriteUInt32BigEndian(note.AsSpan(^4), (uint)_world.Store.Topics.Find("t")!.Files);
        join.Member.Protocols.Add(new KafkaProtocol { Name = "chorus.topics:a", Metadata = ByteString.CopyFrom(note) });
        Done(_world.Join(join));
        Done(_world.Sync("a"));
        if (isCreatedAgain)
        {
            Native(new() { Kind = Kind.Delete, Topic = "t" });
            Create("t");
        }

        Error error = Commit(_connection, 7);

        Assert.Equal((isCreatedAgain ? Error.UnknownMemberId : Error.None, offset), (error, OffsetOf("g")));
    }

    [Fact]
    public void A_member_stays_until_all_its_topics_have_been_checked()
    {
        Create("u");
        Form();
        foreach (string topic in new[] { "t", "u" })
        {
            Native(new() { Kind = Kind.Delete, Topic = topic });
            Create(topic);
        }

        _world.UnreachableTopic = "t";
        Assert.Equal(Error.CoordinatorNotAvailable, Join(_connection, JoinKind.Join));
        _world.UnreachableTopic = null;

        Assert.Equal((Error.UnknownMemberId, 0), (Join(_connection, JoinKind.Join), OffsetOf("g")));
    }

    [Fact]
    public void A_member_joins_again_to_note_a_topic_that_was_unreachable_at_its_join()
    {
        _world.UnreachableTopic = "t";
        Form();
        Assert.Equal([Error.None, Error.None], new[] { Beat(), Beat() });
        _world.UnreachableTopic = null;

        Assert.Equal([Error.None, Error.RebalanceInProgress], new[] { Beat(), Beat() });
        Assert.Equal(Error.None, Join(_connection, JoinKind.Join));
        Done(_world.Sync("a"));
        Assert.Equal([Error.None, Error.None], new[] { Beat(), Beat() });

        Native(new() { Kind = Kind.Delete, Topic = "t" });
        Create("t");
        Assert.Equal((Error.UnknownMemberId, 0), (Commit(_connection, 7), OffsetOf("g")));
    }

    [Fact]
    public void A_member_gets_no_assignment_before_it_has_noted_a_topic_that_was_created_during_its_join()
    {
        Join(_connection, JoinKind.Add);
        Create("u");
        Error Sync() => Done(_connection.SyncAsync("g", _world.Caller("a"), [])).Error;

        Assert.Equal(Error.RebalanceInProgress, Sync());
        Assert.Equal([Error.None, Error.None], new[] { Join(_connection, JoinKind.Join), Sync() });
    }

    [Fact]
    public void A_group_gets_no_offsets_in_a_topic_for_which_its_client_has_no_rights()
    {
        var connection = new GroupConnection(_world, 0, default, default) { MayUse = topic => topic != "t" };
        Join(connection, JoinKind.Add);
        Native(new() { Kind = Kind.Delete, Topic = "t" });
        Create("t");

        Assert.Equal((Error.None, -1), (Join(connection, JoinKind.Join), OffsetOf("g")));
    }

    [Fact]
    public void A_member_stays_when_its_topics_grow_or_appear()
    {
        Form();
        Native(new() { Kind = Kind.Grow, Topic = "t", Settings = new() { Partitions = 3 } });
        Create("u");

        Done(_connection.HeartbeatAsync("g", _world.Caller("a")));

        Assert.Equal(Error.None, Commit(_connection, 7));
        Assert.Equal(Error.None, Join(_connection, JoinKind.Join));
    }

    [Fact]
    public void A_group_cannot_join_beside_members_of_Chorus_own_client()
    {
        Native(new() { Kind = Kind.Join, Topic = "t", Consumer = "g", Member = "m", LeaseMs = 10_000 });

        KafkaGroupReply reply = Done(_connection.JoinAsync("g", Step(JoinKind.Add, "a", metadata: Subscription)));

        Assert.Equal(Error.InconsistentGroupProtocol, reply.Error);
        Assert.Contains("consumer g of topic t", Assert.Single(_world.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public void The_offset_minus_2_means_the_first_message()
    {
        Native(new() { Kind = Kind.Trim, Topic = "t", Partition = 0, Offset = 3 });

        Assert.Equal((Error.None, 3), (Commit(_connection, -2, member: ""), OffsetOf("g")));
    }

    [Fact]
    public void In_a_full_topic_a_new_group_displaces_the_oldest_that_has_no_members()
    {
        Form();
        Commit(_connection, 1);
        for (int i = 1; i <= TopicLimits.ConsumersMax; i++)
        {
            _world.NowMicros++;
            Assert.Equal(Error.None, Commit(_connection, 2, member: "", group: $"run{i}"));
        }

        Assert.Equal([1, -1, 2, 2], new[] { "g", "run1", "run2", $"run{TopicLimits.ConsumersMax}" }.Select(OffsetOf));
        Assert.Contains("idle group run1 ", Assert.Single(_world.Warnings), StringComparison.Ordinal);
    }

    private static KafkaPartition PartitionAt(long offset) => new("t", new() { Offset = offset });

    private static Error Join(GroupConnection connection, JoinKind kind, string subscription = Subscription) =>
        Done(connection.JoinAsync("g", Step(kind, "a", metadata: subscription))).Error;

    private GroupConnection Connect() => new(_world, 0, default, default);

    private Error Beat() => Done(_connection.HeartbeatAsync("g", _world.Caller("a")));

    private void Create(string topic)
    {
        _world.NowMicros++;
        Native(new() { Kind = Kind.Create, Topic = topic, Settings = new() { Partitions = 2 } });
        var messages = new TopicMessages { Messages = { Enumerable.Repeat(new TopicMessage(), 10) } };
        Native(new() { Kind = Kind.Publish, Topic = topic, Partition = 0, Messages = messages.ToByteString() });
    }

    private void Native(TopicStep step) => Assert.True(_world.Write(TopicCommand.Write(step)).IsOk);

    private void Form()
    {
        KafkaGroupReply joined = Done(_connection.JoinAsync("g", Step(JoinKind.Add, "a", metadata: Subscription)));
        Assert.Equal("range", joined.Groups[0].Protocol);
        Assert.Equal(Error.None, Done(_world.Sync("a")).Error);
    }

    private Error Commit(GroupConnection connection, long offset, string member = "a", string group = "g")
    {
        KafkaPartition partition = PartitionAt(offset);
        Assert.True(connection.CommitAsync(group, _world.Caller(member), [partition]).IsCompletedSuccessfully);
        return partition.Error;
    }

    private long OffsetOf(string group)
    {
        KafkaPartition partition = PartitionAt(-1);
        Assert.True(_world.Commits.FetchAsync(group, [partition], default).IsCompletedSuccessfully);
        return partition.Offset.Offset;
    }
}
