namespace Chorus.Kafka.Wire;

/// <summary>A consumer asks where the epoch of its last message has ended, to learn of a truncation.</summary>
internal sealed record OffsetForLeaderEpochRequest(int ReplicaId, OffsetForLeaderEpochRequest.TopicData[] Topics)
{
    public static OffsetForLeaderEpochRequest Read(KafkaReader reader, short version) => new(
        ReplicaId: version >= 3 ? reader.Int32() : -1,
        Topics: reader.Structs(() => new TopicData(
            Topic: reader.String(),
            Partitions: reader.Structs(() => new PartitionData(
                Partition: reader.Int32(),
                CurrentLeaderEpoch: reader.Int32(),
                LeaderEpoch: reader.Int32())))));

    internal sealed record TopicData(string Topic, PartitionData[] Partitions);

    internal sealed record PartitionData(int Partition, int CurrentLeaderEpoch, int LeaderEpoch);
}

internal sealed record OffsetForLeaderEpochResponse(OffsetForLeaderEpochResponse.TopicData[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Structs(Topics, topic => writer
        .String(topic.Topic)
        .Structs(topic.Partitions, partition => writer
            .Error(partition.ErrorCode)
            .Int32(partition.Partition)
            .Int32(partition.LeaderEpoch)
            .Int64(partition.EndOffset)));

    internal sealed record TopicData(string Topic, PartitionData[] Partitions);

    internal sealed record PartitionData(
        KafkaError ErrorCode, int Partition, int LeaderEpoch = -1, long EndOffset = -1);
}
