namespace Chorus.Kafka.Wire;

/// <summary>The metadata with which Kafka's consumers join a group.</summary>
internal static class ConsumerSubscription
{
    /// <summary>The protocol type of their groups.</summary>
    public const string ProtocolType = "consumer";

    /// <summary>A subscription to no topic. Readers ignore what follows it.</summary>
    public static ReadOnlySpan<byte> Empty => [0, 0, 0, 0, 0, 0];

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
