namespace Chorus.Kafka.Wire;

/// <summary>Removes the messages before some offsets.</summary>
internal sealed record DeleteRecordsRequest(DeleteRecordsRequest.Topic[] Topics, int TimeoutMs)
{
    /// <summary>The offset that stands for the end of a partition.</summary>
    public const long HighWatermark = -1;

    public static DeleteRecordsRequest Read(KafkaReader reader, short version) => new(
        Topics: reader.Structs(() => new Topic(
            Name: reader.String(),
            Partitions: reader.Structs(() => new Partition(PartitionIndex: reader.Int32(), Offset: reader.Int64())))),
        TimeoutMs: reader.Int32());

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(int PartitionIndex, long Offset);
}

internal sealed record DeleteRecordsResponse(DeleteRecordsResponse.Topic[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Structs(Topics, topic => writer
        .String(topic.Name)
        .Structs(topic.Partitions, partition => writer
            .Int32(partition.PartitionIndex)
            .Int64(partition.LowWatermark)
            .Error(partition.ErrorCode)));

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(int PartitionIndex, long LowWatermark, KafkaError ErrorCode);
}
