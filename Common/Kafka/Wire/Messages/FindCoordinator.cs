namespace Chorus.Kafka.Wire;

/// <summary>What a coordinator is sought for.</summary>
internal enum CoordinatorType : sbyte
{
    Group = 0,
    Transaction = 1,
}

/// <summary>Asks which brokers serve some groups or transactions. Before version 4 it has exactly one key.</summary>
internal sealed record FindCoordinatorRequest(CoordinatorType KeyType, string[] CoordinatorKeys)
{
    /// <summary>Whether the client may be librdkafka, which sends no version above 2.</summary>
    public bool MayBeLibrdkafka { get; private init; }

    public static FindCoordinatorRequest Read(KafkaReader reader, short version)
    {
        string? key = version <= 3 ? reader.String() : null;
        return new(
            KeyType: version >= 1 ? (CoordinatorType)reader.Int8() : CoordinatorType.Group,
            CoordinatorKeys: key is null ? reader.Array(reader.String) : [key])
        {
            MayBeLibrdkafka = version <= 2,
        };
    }
}

internal sealed record FindCoordinatorResponse(FindCoordinatorResponse.Coordinator[] Coordinators) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 1)
            writer.Throttle();
        if (version >= 4)
        {
            writer.Structs(Coordinators, coordinator => writer
                .String(coordinator.Key)
                .Int32(coordinator.NodeId)
                .String(coordinator.Host)
                .Int32(coordinator.Port)
                .Error(coordinator.ErrorCode)
                .String(coordinator.ErrorMessage));
            return;
        }
        Coordinator only = Coordinators[0];
        writer.Error(only.ErrorCode);
        if (version >= 1)
            writer.String(only.ErrorMessage);
        writer.Int32(only.NodeId).String(only.Host).Int32(only.Port);
    }

    internal sealed record Coordinator(
        string Key, int NodeId = -1, string Host = "", int Port = -1, KafkaError ErrorCode = KafkaError.None,
        string? ErrorMessage = null);
}
