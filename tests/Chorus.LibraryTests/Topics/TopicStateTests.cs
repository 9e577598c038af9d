using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>What the simulator does not reach: malformed commands, limits, many members, and long times.</summary>
public sealed class TopicStateTests
{
    private readonly KvStateMachine _store = new();
    private readonly Random _random = new(1);
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;

    [Fact]
    public void Arbitrary_commands_leave_a_state_that_its_snapshot_restores()
    {
        int succeeded = 0;
        for (int i = 1; i <= 10_000; i++)
        {
            byte[] command = TopicCommand.Write([.. Enumerable.Range(0, 1 + (i % 5 / 4)).Select(_ => AnyStep())]);
            if (i % 3 == 0)
                command[_random.Next(command.Length)] = (byte)_random.Next(256);
            _timeMicros += _random.Next(50_000);
            _store.Validate(command, out _);
            _store.Query(command, new ArrayBufferWriter<byte>(), out _);
            succeeded += Apply(command, new ArrayBufferWriter<byte>()) == Code.Ok ? 1 : 0;
            if (i % 100 != 0)
                continue;
            var restored = new TopicState();
            Assert.All(_store.Topics.Encode(), record => Assert.True(restored.TryLoad(record)));
            Assert.Equal(Measure(_store.Topics), Measure(restored));
        }

        Assert.InRange(succeeded, 500, 9_000);
    }

    [Fact]
    public void A_batch_that_is_accepted_can_be_parsed()
    {
        byte[] valid = new TopicMessages
        {
            Messages =
            {
                new TopicMessage { Key = ByteString.CopyFromUtf8("k"), TimeMs = -1 },
                new TopicMessage { Headers = { new TopicHeader { Name = ByteString.CopyFromUtf8("n") } } },
            },
        }.ToByteArray();
        Assert.Equal(2, MessageBatch.Measure(valid).Count);
        for (int i = 0; i < valid.Length * 256; i++)
        {
            byte[] changed = [.. valid];
            changed[i / 256] = (byte)i;
            if (MessageBatch.Measure(changed) is var batch && batch.Length == changed.Length)
                Assert.Equal(batch.Count, TopicMessages.Parser.ParseFrom(changed).Messages.Count);
        }
    }

    [Fact]
    public void Partitions_and_members_are_limited()
    {
        Failure Create(int number) => Write(
            new() { Kind = Kind.Create, Topic = $"t{number}", Settings = new() { Partitions = 256 } }).Failure;
        for (int i = 0; i < TopicLimits.AllPartitionsMax / 256; i++)
            Assert.Equal(Failure.None, Create(i));
        Assert.Equal(Failure.Limit, Create(-1));
        Write(new() { Kind = Kind.Delete, Topic = "t0" });
        Assert.Equal(Failure.None, Write(Publish("", 1)).Failure);

        for (int i = 0; i < TopicLimits.MembersMax; i++)
            Assert.Equal(Failure.None, Write(Member(Kind.Join, i)).Failure);
        Assert.Equal(Failure.Limit, Write(Member(Kind.Join, -1)).Failure);
        Assert.Equal(Failure.None, Write(Member(Kind.Join, 0)).Failure);
    }

    [Fact]
    public void Members_share_the_partitions_evenly_and_few_of_them_move()
    {
        Write(new() { Kind = Kind.Create, Topic = "t", Settings = new() { Partitions = 11 } });
        Write(Member(Kind.Join, -1));
        ConsumerInfo consumer = _store.Topics.Find("t")!.Consumers["c"].Info;
        for (int i = 0; i < 300; i++)
        {
            ConsumerInfo before = consumer.Clone();
            TopicStep step = Member(_random.Next(2) == 0 ? Kind.Join : Kind.Leave, _random.Next(20));
            Write(step);

            int[] shares = [.. consumer.Members.Select(one => consumer.Positions.Count(at => at.Owner == one.Name))];
            Assert.Equal(11, shares.Sum());
            Assert.InRange(shares.Max() - shares.Min(), 0, 1);
            foreach ((ConsumerPosition old, ConsumerPosition now) in before.Positions.Zip(consumer.Positions))
            {
                Assert.Equal(old.Owner == now.Owner ? old.Generation : _index, now.Generation);
                Assert.True(old.Owner == now.Owner || old.Owner == step.Member || now.Owner == step.Member);
            }
        }
    }

    [Fact]
    public void A_repeated_batch_has_an_offset_only_if_it_was_published_in_one_piece()
    {
        Write(Publish("p", 1, 2));
        Write(Publish("other", 1));
        Write(Publish("p", 3, 4));

        Assert.Equal(3ul, Write(Publish("p", 3, 4)).Results[0].Offset);
        Assert.True(Write(Publish("p", 2, 3, 4)).Results[0] is { Skipped: 3, HasOffset: false });
    }

    [Theory]
    [InlineData(false, 9, 1)]
    [InlineData(false, 11, 0)]
    [InlineData(true, 6 * 24 * 60, 1)]
    [InlineData(true, 8 * 24 * 60, 0)]
    public void A_producer_is_remembered_for_ten_minutes_or_seven_days(bool isLasting, int minutes, int skipped)
    {
        var step = new TopicStep(Publish("p", 1)) { Lasting = isLasting };
        Write(step);
        _timeMicros += minutes * 60_000_000L;
        Write(Publish("other", 1));

        Assert.Equal((uint)skipped, Write(step).Results[0].Skipped);
    }

    [Fact]
    public void The_file_of_a_partition_that_is_still_to_come_is_not_trimmed()
    {
        var key = new ExtentKey(Write(Publish("", 1)).Results[0].TopicId, 1, 0);
        Assert.False(_store.Topics.IsTrimmed(key));

        Write(new TopicStep { Kind = Kind.Delete, Topic = "t" });
        Assert.True(_store.Topics.IsTrimmed(key));
    }

    [Fact]
    public void After_more_partitions_a_lower_sequence_is_no_duplicate()
    {
        Write(Publish("p", 8));
        Write(new TopicStep { Kind = Kind.Grow, Topic = "t", Settings = new() { Partitions = 2 } });

        TopicResult result = Write(new TopicStep(Publish("p", 7)) { Partition = 0 }).Results[0];

        Assert.Equal((0u, 1ul), (result.Skipped, result.Offset));
    }

    private static (ulong, int, int, int, long) Measure(TopicState state) => (
        state.Digest.Value, state.PartitionCount, state.PositionCount, state.MemberCount,
        state.Topics.Sum(topic => topic.Bytes));

    private static TopicStep Publish(string producer, params ulong[] sequences) => new()
    {
        Kind = Kind.Publish,
        Topic = "t",
        Producer = producer,
        Sequences = { producer.Length > 0 ? sequences : [] },
        Messages = new TopicMessages { Messages = { sequences.Select(_ => new TopicMessage()) } }.ToByteString(),
    };

    private static TopicStep Member(Kind kind, int number) =>
        new() { Kind = kind, Topic = "t", Consumer = "c", Member = $"m{number}", LeaseMs = 1_000 };

    private TopicStep AnyStep()
    {
        ulong Number() => _random.Next(10) switch { 0 => ulong.MaxValue, < 4 => (ulong)_random.Next(20), _ => 0 };
        ulong sequence = 1 + (ulong)_random.Next(50);
        TopicStep step = Publish(_random.Next(2) == 0 ? "" : "p", sequence, sequence + 1);
        step.MergeFrom(Member(_random.Next(4) == 0 ? Kind.Publish : (Kind)_random.Next(1, 17), _random.Next(3)));
        (step.Topic, step.Generation, step.From) = ($"t{_random.Next(3)}", Number(), Number());
        step.Settings = new() { AgeMs = Number() * 10, Bytes = Number() * 20, UntilConsumed = _random.Next(2) == 0 };
        if (step.Kind == Kind.Append)
            step.Batches.Add(new KafkaBatch { Count = 2, Producer = Number(), Sequence = (uint)Number() });
        if (step.Kind is Kind.Create or Kind.Grow)
            step.Settings.Partitions = (uint)Number();
        if (_random.Next(3) == 0)
            step.Partition = (uint)Number();
        if (_random.Next(2) == 0)
            step.Offset = Number();
        return step;
    }

    private TopicReply Write(TopicStep step)
    {
        var response = new ArrayBufferWriter<byte>();
        Assert.True(Apply(TopicCommand.Write(step), response) is Code.Ok or Code.ConditionFailed);
        return TopicReply.Parser.ParseFrom(response.WrittenSpan);
    }

    private Code Apply(byte[] command, ArrayBufferWriter<byte> response) =>
        _store.Apply(new LogIndex(++_index), _timeMicros, command, response);
}
