using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.KafkaTransactionStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Tests.Kafka;

/// <summary>The rules of transactions that the simulator's clients do not reach.</summary>
public sealed class TransactionStateTests
{
    private readonly KvStateMachine _store = new();
    private readonly ProducerEpoch _producer;
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;

    public TransactionStateTests()
    {
        Apply(TopicCommand.Write(new TopicStep { Kind = TopicStep.Types.Kind.Create, Topic = "t" }));
        _producer = Init("id");
    }

    private TransactionalIdInfo Info => _store.Topics.Transactions.Find("id")!.Info;

    private Topic Topic => _store.Topics.Find("t")!;

    [Fact]
    public void After_an_abort_only_the_oldest_open_batch_may_have_any_sequence_which_then_wraps()
    {
        Take(Kind.Begin);
        Assert.Equal(Verdict.OutOfOrder, Stage(int.MaxValue, resumes: true).Verdict);
        Take(Kind.Abort, Kind.Begin);

        Assert.Equal(Verdict.OutOfOrder, Stage(int.MaxValue).Verdict);
        Assert.Equal(Verdict.Ok, Stage(int.MaxValue, resumes: true).Verdict);
        Assert.Equal(2ul, Stage(1).Offset);
        // It lies within the staged sequences, but repeats neither batch.
        Assert.Equal(Verdict.OutOfOrder, Stage(0).Verdict);
        Assert.Equal(Verdict.Ok, Stage(int.MaxValue).Verdict);
        Take(Kind.Commit);

        Assert.Equal(4ul, Topic.Partitions[0].End);
    }

    [Fact]
    public void An_end_may_be_repeated_but_not_reversed()
    {
        Assert.Equal(Verdict.NotOpen, Write(new() { Kind = Kind.Commit }));
        Take(Kind.Begin, Kind.Abort, Kind.Abort);
        Assert.Equal(Verdict.NotOpen, Write(new() { Kind = Kind.Commit }));
        Take(Kind.Begin, Kind.Commit, Kind.Commit);
        Assert.Equal(Verdict.NotOpen, Write(new() { Kind = Kind.Abort }));
        Assert.Equal(Verdict.Ok, Write(new() { Kind = Kind.Abort, AfterFailedBegin = true }));
    }

    [Fact]
    public void An_id_is_dropped_after_a_week_unless_its_transaction_is_open()
    {
        Take(Kind.Begin);
        Init("idle");
        _timeMicros += TransactionRules.IdleMicrosMax;

        Init("new");

        Assert.Null(_store.Topics.Transactions.Find("idle"));
        Take(Kind.Commit);
    }

    [Fact]
    public void The_time_in_which_the_log_is_stuck_does_not_count_towards_a_timeout()
    {
        Take(Kind.Begin);
        long nowMicros = 0;

        Assert.Empty(DueAfterAMinute(last: _index + 1));
        Assert.Single(DueAfterAMinute(last: _index));

        IReadOnlyList<byte[]> DueAfterAMinute(ulong last)
        {
            for (long until = nowMicros + 60_000_000; nowMicros < until; nowMicros += 100_000)
            {
                _store.Topics.Transactions.Timers.Advance(new(1), nowMicros, new(_index), new(last));
                _store.Due(_timeMicros);
            }
            return _store.Due(_timeMicros);
        }
    }

    [Fact]
    public void A_full_topic_refuses_batches_but_takes_a_commit()
    {
        Take(Kind.Begin);
        Stage(0);
        var settings = new TopicSettings { Bytes = 1, UntilConsumed = true };
        Apply(TopicCommand.Write(new TopicStep { Kind = TopicStep.Types.Kind.Set, Topic = "t", Settings = settings }));
        Apply(TopicCommand.Write(new TopicStep { Kind = TopicStep.Types.Kind.Publish, Topic = "t", Messages = Two() }));

        Assert.Equal((Verdict.Ok, Verdict.TopicFull), (Stage(0).Verdict, Stage(2).Verdict));
        Take(Kind.Commit);

        Assert.Equal(4ul, Topic.Partitions[0].End);
    }

    [Fact]
    public void A_transaction_cannot_outgrow_a_topic_whose_limit_would_remove_a_part_of_it()
    {
        var settings = new TopicSettings { Bytes = 100 };
        Apply(TopicCommand.Write(new TopicStep { Kind = TopicStep.Types.Kind.Set, Topic = "t", Settings = settings }));
        Take(Kind.Begin);

        Assert.Equal((Verdict.Ok, Verdict.Ok), (Stage(0).Verdict, Stage(2).Verdict));
        Assert.Equal(Verdict.ExceedsTopic, Stage(4).Verdict);
    }

    [Fact]
    public void Held_offsets_count_against_the_limit_of_all_metadata()
    {
        var offset = new KafkaOffset { Metadata = ByteString.CopyFrom(new byte[KafkaGroupRules.MetadataBytesMax]) };
        Take(Kind.Begin);
        for (int i = 0; i < KafkaGroupRules.AllMetadataBytesMax / KafkaGroupRules.MetadataBytesMax; i++)
            Assert.Equal(Verdict.Ok, Hold(offset));

        Assert.Equal(Verdict.OffsetsRefused, Hold(offset));
        Take(Kind.Abort, Kind.Begin);
        Assert.Equal(Verdict.Ok, Hold(offset));
    }

    [Fact]
    public void A_late_rewind_does_not_undo_the_offsets_of_a_transaction()
    {
        var rewind = new KafkaCommit { Kind = KafkaCommit.Types.Kind.Forget, Group = "g", Fence = _index };
        rewind.Offsets.Add(new KafkaOffset());
        Take(Kind.Begin);
        Hold(new KafkaOffset { Offset = 7 });
        Take(Kind.Commit);

        Apply(KafkaGroupCommand.Commit("t", rewind));

        Assert.Equal(7ul, Topic.Consumers["g"].Info.Positions[0].Offset);
    }

    [Fact]
    public void A_step_that_lacks_its_fields_is_refused_and_changes_nothing()
    {
        ulong digest = _store.Digest;
        Kind[] kinds = [Kind.Unknown, Kind.Init, Kind.Raise, Kind.Begin, Kind.Offsets, Kind.Commit, (Kind)99];
        var stage = new TopicStep { Kind = TopicStep.Types.Kind.Stage, Topic = "t", Messages = Two() };
        stage.Batches.Add(new KafkaBatch { Count = 2 });

        Assert.All(
            kinds.Select(kind => TransactionRules.Write("id", new() { Kind = kind })).Append(TopicCommand.Write(stage)),
            command => Assert.Equal((Code.BadRequest, 0), (_store.Validate(command, out _), Apply(command).Length)));

        Assert.Equal(digest, _store.Digest);
    }

    [Fact]
    public void Only_version_8_compares_a_repeat_and_tells_a_batch_the_control_index()
    {
        Take(Kind.Begin);
        Assert.Equal(0ul, Stage(0, fingerprint: 1).ControlIndex);
        Assert.Equal(Verdict.Ok, Stage(0, fingerprint: 2).Verdict);
        SwitchToVersion8();

        Assert.Equal(Info.ControlIndex, Stage(2, fingerprint: 1).ControlIndex);
        Assert.Equal(new() { Verdict = Verdict.RepeatDiffers, Transaction = Info.BeginIndex }, Stage(2, false, 2));
        Assert.Equal(Verdict.Ok, Stage(2, fingerprint: 1).Verdict);
    }

    [Theory]
    [InlineData(true, 1, false)]
    [InlineData(true, 2, true)]
    [InlineData(false, 1, true)]
    public void An_abort_keeps_the_offsets_index_only_if_none_can_be_under_way(bool hasVersion8, int begins, bool moves)
    {
        if (hasVersion8)
            SwitchToVersion8();
        Take([.. Enumerable.Repeat(Kind.Begin, begins)]);

        Assert.Equal(Verdict.Ok, Write(new() { Kind = Kind.Abort, WithoutOffsets = true }));

        Assert.Equal(moves ? _index : 0, Info.OffsetsIndex);
    }

    [Fact]
    public void From_version_8_on_an_application_with_ever_new_ids_displaces_only_its_own()
    {
        TransactionTable table = _store.Topics.Transactions;
        Init("nightly-1");
        for (int i = 1; i < TransactionRules.IdsMax; i++)
            Init($"flink-{i % 32}-{i / 32}");
        Assert.Null(table.Find("id"));
        SwitchToVersion8();

        Init("flink-0-9999");
        Init("newcomer");

        Assert.Equal(["newcomer", "nightly-1"], List("n", "").Transactions.Select(id => id.TransactionalId));
        Assert.Null(table.Find("flink-2-0"));
        Assert.Equal(TransactionRules.IdsMax, table.Count);
        Assert.Equal((true, false), (List("", "").HasMore, List("", "flink-9").HasMore));

        TransactionList List(string prefix, string after) =>
            TransactionViews.List(table, prefix, new() { WithIdle = true, After = after });
    }

    // No cluster writes at version 7 any more, but its log must still replay to the same state.
    [Fact]
    public void Only_before_version_8_is_a_transaction_limited_to_64_MiB()
    {
        Take(Kind.Begin);
        for (uint batch = 0; batch < 127; batch++)
            Assert.Equal(Verdict.Ok, Stage(2 * batch, valueBytes: 512 << 10).Verdict);

        Assert.Equal(Verdict.TooLarge, Stage(254, valueBytes: 512 << 10).Verdict);
        SwitchToVersion8();
        Take(Kind.Abort, Kind.Begin);

        for (uint batch = 0; batch < 130; batch++)
            Assert.Equal(Verdict.Ok, Stage(2 * batch, resumes: batch == 0, valueBytes: 512 << 10).Verdict);
    }

    private static ByteString Two(int valueBytes = 0) => new TopicMessages
    {
        Messages = { new TopicMessage { Value = ByteString.CopyFrom(new byte[valueBytes]) }, new TopicMessage() },
    }.ToByteString();

    private void SwitchToVersion8() => Apply(CommandVersions.Enable(CommandVersions.LargeTransactions));

    private ProducerEpoch Init(string id) => TransactionReply.Parser.ParseFrom(
        Apply(TransactionRules.Write(id, new() { Kind = Kind.Init, Producer = new(), TimeoutMs = 9_000 }))).Producer;

    private void Take(params Kind[] kinds) =>
        Assert.All(kinds, kind => Assert.Equal(Verdict.Ok, Write(new() { Kind = kind })));

    private Verdict Write(KafkaTransactionStep step)
    {
        step.Producer = _producer;
        step.Index = step.Kind == Kind.Offsets ? Info.OffsetsIndex : Info.ControlIndex;
        return TransactionReply.Parser.ParseFrom(Apply(TransactionRules.Write("id", step))).Verdict;
    }

    private Verdict Hold(KafkaOffset offset)
    {
        var held = new GroupOffsets.Types.Topic { Files = Topic.Files, Offsets = { offset } };
        var offsets = new GroupOffsets { Group = "g", Caller = new() { Generation = -1 }, Topics = { held } };
        return Write(new() { Kind = Kind.Offsets, Offsets = offsets });
    }

    private TransactionReply Stage(uint sequence, bool resumes = false, uint fingerprint = 0, int valueBytes = 0)
    {
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Stage,
            Topic = "t",
            Messages = Two(valueBytes),
            Batches = { new KafkaBatch { Producer = _producer.Id, Sequence = sequence, Count = 2 } },
            Stage = new StageTarget { TransactionalId = "id", Index = Info.SequencesIndex, Resumes = resumes },
        };
        step.Stage.Fingerprint = fingerprint;
        return TopicReply.Parser.ParseFrom(Apply(TopicCommand.Write(step))).Results[0].Staged;
    }

    private byte[] Apply(byte[] command)
    {
        var response = new ArrayBufferWriter<byte>();
        _store.Apply(new(++_index), _timeMicros, command, response);
        return response.WrittenSpan.ToArray();
    }
}
