using System.Buffers.Binary;
using System.Text;

namespace Chorus.Kafka.Wire;

/// <summary>The metadata with which Kafka's consumers join a group.</summary>
internal static class ConsumerSubscription
{
    /// <summary>The protocol type of their groups.</summary>
    public const string ProtocolType = "consumer";

    /// <summary>Encodes a subscription of version 0 as far as its topics. Readers ignore what is added to it.</summary>
    public static byte[] Encode(IReadOnlyList<string> topics)
    {
        int at = sizeof(short) + sizeof(int);
        byte[] bytes = new byte[at + topics.Sum(topic => sizeof(short) + Encoding.UTF8.GetByteCount(topic))];
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(sizeof(short)), topics.Count);
        foreach (string topic in topics)
        {
            int length = Encoding.UTF8.GetBytes(topic, bytes.AsSpan(at + sizeof(short)));
            BinaryPrimitives.WriteInt16BigEndian(bytes.AsSpan(at), (short)length);
            at += sizeof(short) + length;
        }
        return bytes;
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
}
