using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Raft;
using Google.Protobuf;
using static Chorus.Tests.Kafka.GroupWorld;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>The offsets of Kafka's groups as the consumers of topics.</summary>
public sealed class GroupOffsetTests
{
    private readonly GroupWorld _world = new();

    public GroupOffsetTests()
    {
        Native(new() { Kind = Kind.Create, Settings = new() { Partitions = 2, AgeMs = 0 } });
        var messages = new TopicMessages { Messages = { Enumerable.Repeat(new TopicMessage(), 10) } };
        for (uint partition = 0; partition < 2; partition++)
            Native(new() { Kind = Kind.Publish, Partition = partition, Messages = messages.ToByteString() });
    }

    private Consumer? Consumer => _world.Store.Topics.Find("t")!.Consumers.GetValueOrDefault("g");

    [Fact]
    public void A_commit_may_go_back_or_beyond_the_end_and_other_partitions_stay_without_an_offset()
    {
        Assert.Equal(-1, Fetch(0).Offset);
        Assert.Equal(Error.None, Commit("", 7, metadata: "note"));
        Assert.Equal((7, "note", -1), (Fetch(0).Offset, Fetch(0).Metadata.ToStringUtf8(), Fetch(1).Offset));
        Assert.Equal(3ul, Consumer!.LagOf(isArchived: false));
        Assert.Equal((Error.None, 0ul), (Commit("", 99), Consumer.LagOf(isArchived: false)));
        Assert.Equal((Error.None, 2), (Commit("", 2), Fetch(0).Offset));
        Assert.Equal(Error.UnknownTopicOrPartition, Commit("", 2, partition: 2));

        Commit("", 99);
        Native(new() { Kind = Kind.Set, Settings = new() { UntilConsumed = true } });
        Assert.Equal((10, Error.OffsetOutOfRange), (Fetch(0).Offset, Commit("", 11)));
        Commit("", 2);
        Assert.Equal(18ul, Consumer.LagOf(isArchived: false));
    }

    [Fact]
    public void Only_members_of_the_generation_commit_and_not_before_it_has_its_assignment()
    {
        Assert.Equal(Error.UnknownMemberId, Commit("a", 1));
        _world.Form("a");
        KafkaCaller before = _world.Caller("a");
        Assert.Equal(Error.UnknownMemberId, Commit("", 1));
        _ = _world.Join(Step(KafkaGroupStep.Types.Kind.Add, "b"));
        Assert.Equal(Error.None, Commit("a", 2));
        _ = _world.Join(Step(KafkaGroupStep.Types.Kind.Join, "a"));
        Assert.Equal(Error.RebalanceInProgress, Commit("a", 3));

        Done(_world.Sync("a"));
        var delayed = new KafkaCommit
        {
            Kind = KafkaCommit.Types.Kind.Store,
            Group = "g",
            Caller = before,
            Fence = _world.Index,
            Offsets = { new KafkaOffset { Offset = 4 } },
        };
        Assert.Equal(
            Error.IllegalGeneration,
            KafkaGroupRequests.ReplyOf(_world.Write(KafkaGroupCommand.Commit("t", delayed))).Error);
        Assert.Equal(2, Fetch(0).Offset);
    }

    [Fact]
    public void A_late_commit_for_a_deleted_topic_does_not_reach_its_successor()
    {
        var delayed = new KafkaCommit
        {
            Kind = KafkaCommit.Types.Kind.Store,
            Group = "g",
            Caller = new KafkaCaller { Generation = -1 },
            Files = _world.Store.Topics.Find("t")!.Files,
            Offsets = { new KafkaOffset { Offset = 4 } },
        };
        Native(new() { Kind = Kind.Delete });
        Native(new() { Kind = Kind.Create });

        Assert.Equal(
            Error.UnknownTopicOrPartition,
            KafkaGroupRequests.ReplyOf(_world.Write(KafkaGroupCommand.Commit("t", delayed))).Error);
        Assert.Equal(-1, Fetch(0).Offset);
        Assert.Equal((Error.None, 2), (Commit("", 2), Fetch(0).Offset));
    }

    [Fact]
    public void An_unchanged_commit_is_written_once_a_day()
    {
        _world.Form("a");
        Commit("a", 5);
        ulong index = _world.Index;
        Assert.Equal((Error.None, index), (Commit("a", 5), _world.Index));
        _world.NowMicros += KafkaGroupRules.DayMicros;
        Assert.Equal((Error.None, index + 1), (Commit("a", 5), _world.Index));
    }

    [Fact]
    public void Kafka_members_and_native_ones_keep_each_other_out()
    {
        _world.Form("a");
        Commit("a", 5);
        TopicStep join = new() { Kind = Kind.Join, Consumer = "g", Member = "m", LeaseMs = 60_000 };
        TopicStep reset = new() { Kind = Kind.Reset, Consumer = "g", Partition = 1, Offset = 4 };
        Assert.Equal((Failure.Fenced, Failure.Fenced), (Native(join), Native(reset)));

        _world.Pass(SessionMs + 200);
        Assert.Equal((Failure.None, 5, 4), (Native(reset), Fetch(0).Offset, Fetch(1).Offset));
        Assert.Equal((Failure.None, Error.UnknownMemberId), (Native(join), Commit("", 1)));
        _world.Form("b");
        Assert.Equal((Error.InconsistentGroupProtocol, 5), (Commit("b", 1), Fetch(0).Offset));
    }

    [Fact]
    public void Offsets_last_while_their_group_has_members_and_seven_days_longer()
    {
        _world.Form("a");
        Commit("a", 5);
        Sweep(days: 30);
        _world.Pass(SessionMs + 200);
        Sweep(days: 6);
        Assert.Equal(5, Fetch(0).Offset);
        Sweep(days: 2);
        Assert.Null(Consumer);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Offsets_that_were_created_natively_or_that_hold_messages_never_expire(bool isNative)
    {
        Native(isNative
            ? new() { Kind = Kind.Reset, Consumer = "g" }
            : new() { Kind = Kind.Set, Settings = new() { UntilConsumed = true } });
        Commit("", 5);
        Sweep(days: 30);
        Assert.Equal(5, Fetch(0).Offset);
    }

    [Fact]
    public void A_restore_removes_the_members_and_keeps_old_offsets()
    {
        _world.Form("a");
        Commit("a", 5);
        _world.NowMicros += 30 * KafkaGroupRules.DayMicros;
        _world.Store.BeginNewCluster(new LogIndex(_world.Index), _world.NowMicros);
        _world.Reload();
        Sweep(days: 1);

        Assert.Equal((Error.UnknownMemberId, 5), (_world.Heartbeat("a"), Fetch(0).Offset));
        Assert.Equal(0ul, Consumer!.Info.Positions[0].Kafka.Fence);
    }

    [Theory]
    [InlineData(nameof(Kind.Reset), 2)]
    [InlineData(nameof(Kind.Join), 0)]
    [InlineData(nameof(Kind.DeleteConsumer), 0)]
    [InlineData(nameof(Kind.Delete), 0)]
    public void Metadata_counts_against_its_limit_until_it_is_replaced_or_removed(string kind, long left)
    {
        Commit("", 1, metadata: "replaced");
        Commit("", 2, metadata: "four");
        Commit("", 2, partition: 1, metadata: "to");
        Assert.Equal(6, _world.Store.Topics.MetadataBytes);
        _world.Reload();
        Assert.Equal(6, _world.Store.Topics.MetadataBytes);

        Native(new() { Kind = Enum.Parse<Kind>(kind), Consumer = "g", Partition = 0, Member = "m", LeaseMs = 10_000 });

        Assert.Equal(left, _world.Store.Topics.MetadataBytes);
    }

    [Fact]
    public void At_the_limit_of_all_metadata_only_a_commit_that_adds_to_it_is_refused()
    {
        Commit("", 1, metadata: "four");
        _world.Store.Topics.MetadataBytes = KafkaGroupRules.AllMetadataBytesMax;

        Assert.Equal(Error.InvalidCommitOffsetSize, Commit("", 2, metadata: "longer"));
        Assert.Equal(Error.None, Commit("", 2, metadata: "same"));
    }

    private Failure Native(TopicStep step) => TopicReply.Parser
        .ParseFrom(_world.Write(TopicCommand.Write(new TopicStep(step) { Topic = "t" })).Payload.Span).Failure;

    private Error Commit(string member, long offset, uint partition = 0, string metadata = "")
    {
        var one = new KafkaPartition(
            "t", new() { Partition = partition, Offset = offset, Metadata = ByteString.CopyFromUtf8(metadata) });
        var session = new KafkaSession("g", _world.Caller(member));
        Assert.True(_world.Commits.CommitAsync(session, [one], default).IsCompletedSuccessfully);
        return one.Error;
    }

    private KafkaOffset Fetch(uint partition)
    {
        var one = new KafkaPartition("t", new() { Partition = partition, Offset = -1 });
        Assert.True(_world.Commits.FetchAsync("g", [one], default).IsCompletedSuccessfully);
        return one.Offset;
    }

    private void Sweep(int days)
    {
        for (int i = 0; i < 4 * days; i++)
        {
            _world.NowMicros += KafkaGroupRules.DayMicros / 4;
            _world.Pass(100, _world.Group?.Members.Select(member => member.Id).ToArray() ?? []);
            TopicInfo topic = _world.Store.Topics.Find("t")!.Describe(withConsumers: true);
            Assert.True(new IdleGroups(_world).SweepAsync([topic], default).IsCompletedSuccessfully);
        }
    }
}
