namespace Chorus.Kafka.Wire;

/// <summary>Asks for the ends of partitions, or for the offsets of times.</summary>
internal sealed record ListOffsetsRequest(int ReplicaId, sbyte IsolationLevel, ListOffsetsRequest.Topic[] Topics)
{
    /// <summary>The timestamps that are no times.</summary>
    public const long Latest = -1, Earliest = -2, HighestTime = -3;

    /// <summary>The isolation level at which the end of a partition covers open transactions.</summary>
    public const sbyte ReadUncommitted = 0;

    public static ListOffsetsRequest Read(KafkaReader reader, short version) => new(
        ReplicaId: reader.Int32(),
        IsolationLevel: version >= 2 ? reader.Int8() : (sbyte)0,
        Topics: reader.Structs(() => new Topic(
            Name: reader.String(),
            Partitions: reader.Structs(() => new Partition(
                PartitionIndex: reader.Int32(),
                CurrentLeaderEpoch: version >= 4 ? reader.Int32() : -1,
                Timestamp: reader.Int64())))));

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(int PartitionIndex, int CurrentLeaderEpoch, long Timestamp);
}

internal sealed record ListOffsetsResponse(ListOffsetsResponse.Topic[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 2)
            writer.Throttle();
        writer.Structs(Topics, topic => writer
            .String(topic.Name)
            .Structs(topic.Partitions, partition => partition.Write(writer, version)));
    }

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(
        int PartitionIndex, KafkaError ErrorCode, long Timestamp = -1, long Offset = -1, int LeaderEpoch = -1)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.Int32(PartitionIndex).Error(ErrorCode).Int64(Timestamp).Int64(Offset);
            if (version >= 4)
                writer.Int32(LeaderEpoch);
        }
    }
}
