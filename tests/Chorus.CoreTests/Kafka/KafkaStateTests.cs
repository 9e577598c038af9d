using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Tests.Kafka;

/// <summary>What the simulator does not reach: older replicas and clients, restores, and sequences that wrap.</summary>
public sealed class KafkaStateTests
{
    private readonly KvStateMachine _store = new();
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;

    [Theory]
    [InlineData(nameof(Kind.Create), CommandVersions.Topics, nameof(Failure.None))]
    [InlineData(nameof(Kind.CreateWithPartitioner), CommandVersions.Kafka, nameof(Failure.OtherPartitioner))]
    public void Only_a_command_of_version_4_sets_a_partitioner_that_older_clients_must_know(
        string kind, byte version, string failure)
    {
        var create = new TopicStep
        {
            Kind = Enum.Parse<Kind>(kind),
            Topic = "t",
            Settings = new() { Partitions = 2, Partitioner = Partitioner.Murmur2 },
        };
        Assert.Equal(version, _store.VersionOf(TopicCommand.Write(create)));
        Write(create);
        var publish = new TopicStep { Kind = Kind.Publish, Partition = 1, Messages = Messages(2) };
        Assert.Equal(failure, Write(publish).Failure.ToString());
        Assert.Equal(Failure.None, Write(new TopicStep(publish) { KnowsPartitioner = true }).Failure);
    }

    [Fact]
    public void Only_a_producer_from_before_a_restore_may_go_on_at_any_sequence_which_then_wraps()
    {
        Write(new TopicStep { Kind = Kind.Create });
        ulong old = NewProducer();
        Assert.Equal(Verdict.OutOfOrder, Append(old, int.MaxValue));
        _store.BeginNewCluster(new LogIndex(_index), _timeMicros += 1_000_000);
        _timeMicros += 120_000_000;
        Write(new TopicStep { Kind = Kind.Grow, Settings = new() { Partitions = 2 } });

        Assert.Equal(Verdict.OutOfOrder, Append(NewProducer(), 7));
        Assert.Equal(
            [Verdict.Appended, Verdict.OutOfOrder, Verdict.Appended, Verdict.Repeated],
            ((uint[])[int.MaxValue, 0, 1, int.MaxValue]).Select(sequence => Append(old, sequence)).ToArray());
    }

    private static ByteString Messages(int count) => new TopicMessages
    {
        Messages = { Enumerable.Repeat(new TopicMessage { Key = ByteString.CopyFromUtf8("k") }, count) },
    }.ToByteString();

    private ulong NewProducer() => Write(new TopicStep { Kind = Kind.NewProducer }).Results[0].Producer;

    private Verdict Append(ulong producer, uint sequence) => Write(new TopicStep
    {
        Kind = Kind.Append,
        Messages = Messages(2),
        Batches = { new KafkaBatch { Producer = producer, Sequence = sequence, Count = 2 } },
    }).Results[0].Batches[0].Verdict;

    private TopicReply Write(TopicStep step)
    {
        var response = new ArrayBufferWriter<byte>();
        byte[] command = TopicCommand.Write(new TopicStep(step) { Topic = "t" });
        Assert.True(_store.Apply(new(++_index), _timeMicros, command, response) is Code.Ok or Code.ConditionFailed);
        return TopicReply.Parser.ParseFrom(response.WrittenSpan);
    }
}
