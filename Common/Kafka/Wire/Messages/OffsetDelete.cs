namespace Chorus.Kafka.Wire;

/// <summary>Removes offsets of a group.</summary>
internal sealed record OffsetDeleteRequest(string GroupId, OffsetDeleteRequest.Topic[] Topics)
{
    public static OffsetDeleteRequest Read(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        Topics: reader.Structs(() => new Topic(
            Name: reader.String(),
            Partitions: reader.Structs(() => new Partition(PartitionIndex: reader.Int32())))));

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(int PartitionIndex);
}

internal sealed record OffsetDeleteResponse(KafkaError ErrorCode, OffsetCommitResponse.Topic[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) =>
        writer.Error(ErrorCode).Throttle().Structs(Topics, topic => topic.Write(writer));
}
