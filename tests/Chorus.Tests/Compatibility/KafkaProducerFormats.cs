using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica with Kafka's producers, its partitioner, and more partitions.</summary>
internal static class KafkaProducerFormats
{
    public const string Directory = "with-kafka-producers";

    // What the command at index 3 gives out: its time, and its index.
    private const ulong Producer = (1_790_000_003_000_000ul << 11) | 3;

    /// <summary>A batch from before the snapshot.</summary>
    public static TopicStep Repeat => Append("orders", partition: 0, epoch: 1, sequence: 1, "b");

    /// <summary>From index 3 on. The last two follow the snapshot.</summary>
    public static byte[][] Commands() => [.. Steps().Select(step => TopicCommand.Write(step))];

    private static TopicStep[] Steps() =>
    [
        new() { Kind = Kind.NewProducer, Topic = "kafka-producers" },
        new()
        {
            Kind = Kind.CreateWithPartitioner,
            Topic = "orders",
            Settings = new() { Partitions = 1, AgeMs = 0, Partitioner = Partitioner.Murmur2 },
        },
        Append("orders", partition: 0, epoch: 1, sequence: 0, "a", "b"),
        Append("orders", partition: 0, epoch: 0, sequence: 0, "of an older epoch"),
        Append("orders", partition: 0, epoch: 1, sequence: 3, "out of order"),
        // Its deletion forgets a producer, which may then go on at any sequence.
        new() { Kind = Kind.Create, Topic = "gone" },
        Append("gone", partition: 0, epoch: 1, sequence: 0, "deleted"),
        new() { Kind = Kind.Delete, Topic = "gone" },
        new() { Kind = Kind.Grow, Topic = "orders", Settings = new() { Partitions = 3 } },
        new() { Kind = Kind.Publish, Topic = "orders", Partition = 1, KnowsPartitioner = true, Messages = Of("c") },
        Append("orders", partition: 0, epoch: 1, sequence: 1, "b", "d"),
        Append("orders", partition: 2, epoch: 1, sequence: 7, "e"),
    ];

    // Each value is a batch.
    private static TopicStep Append(string topic, uint partition, uint epoch, uint sequence, params string[] values) =>
        new()
        {
            Kind = Kind.Append,
            Topic = topic,
            Partition = partition,
            Messages = Of(values),
            Batches =
            {
                values.Select((_, i) =>
                    new KafkaBatch { Producer = Producer, Epoch = epoch, Sequence = sequence + (uint)i, Count = 1 }),
            },
        };

    private static ByteString Of(params string[] values) => new TopicMessages
    {
        Messages =
        {
            values.Select(ByteString.CopyFromUtf8)
                .Select(value => new TopicMessage { Key = value, Value = value, TimeMs = 1234 }),
        },
    }.ToByteString();
}
