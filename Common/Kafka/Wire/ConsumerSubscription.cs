using Chorus.Common.Protocol;
using Chorus.Common.Storage;

namespace Chorus.Kafka.Wire;

/// <summary>The metadata with which classic consumers join a group, and the assignments that they get.</summary>
internal static class ConsumerSubscription
{
    /// <summary>The protocol type of their groups.</summary>
    public const string ProtocolType = KafkaGroupRules.ConsumerType;

    /// <summary>Encodes a whole subscription, with empty user data.</summary>
    public static byte[] EncodeWhole(IReadOnlyList<string> topics) =>
        EncodeVersion0(writer => writer.Array(topics, topic => writer.String(topic)).Bytes([]));

    /// <summary>Encodes an assignment, with empty user data.</summary>
    public static byte[] EncodeAssignment(KafkaAssignment assignment) => EncodeVersion0(writer => writer
        .Array(assignment.Topics, set => writer.String(set.Topic).Array(set.Partitions, one => writer.Int32(one)))
        .Bytes([]));

    /// <summary>Whether an assignment has the usual form, and no user data.</summary>
    public static bool IsPlainAssignment(ReadOnlyMemory<byte> assignment)
    {
        try
        {
            var reader = new KafkaReader(assignment, isFlexible: false);
            reader.Int16();
            reader.Array(() => (reader.String(), reader.Array(reader.Int32)));
            return reader.Rest.IsEmpty || reader.Bytes().IsEmpty;
        }
        catch (InvalidDataException)
        {
            return false;
        }
    }

    /// <summary>The partitions that a cooperative member keeps while it joins.</summary>
    public static KafkaPartitionSet[] OwnedOf(ReadOnlyMemory<byte> metadata)
    {
        try
        {
            var reader = new KafkaReader(metadata, isFlexible: false);
            if (reader.Int16() < 1)
                return [];
            reader.Array(reader.String);
            reader.Bytes();
            return reader.Array(
                () => new KafkaPartitionSet { Topic = reader.String(), Partitions = { reader.Array(reader.Int32) } });
        }
        catch (InvalidDataException)
        {
            // Some eager clients name version 1, and write version 0.
            return [];
        }
    }

    /// <summary>The topics of a subscription; null if the metadata has another form.</summary>
    public static string[]? TopicsOf(ReadOnlyMemory<byte> metadata)
    {
        try
        {
            var reader = new KafkaReader(metadata, isFlexible: false);
            // Every version begins with the topics.
            reader.Int16();
            return reader.Array(reader.String);
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }

    private static byte[] EncodeVersion0(Action<KafkaWriter> write)
    {
        using var buffer = new PooledBuffer(new MemoryBudget(long.MaxValue));
        write(new KafkaWriter(buffer, isFlexible: false).Int16(0));
        return buffer.Written.ToArray();
    }
}
