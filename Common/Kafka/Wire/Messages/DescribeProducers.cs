namespace Chorus.Kafka.Wire;

/// <summary>Asks for the idempotent and the transactional producers of some partitions.</summary>
internal sealed record DescribeProducersRequest(DescribeProducersRequest.Topic[] Topics)
{
    public static DescribeProducersRequest Read(KafkaReader reader, short version) =>
        new(reader.Structs(() => new Topic(Name: reader.String(), PartitionIndexes: reader.Array(reader.Int32))));

    internal sealed record Topic(string Name, int[] PartitionIndexes);
}

internal sealed record DescribeProducersResponse(DescribeProducersResponse.Topic[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Structs(Topics, topic => writer
        .String(topic.Name)
        .Structs(topic.Partitions, partition => writer
            .Int32(partition.PartitionIndex)
            .Error(partition.ErrorCode)
            .String(partition.ErrorMessage)
            .Structs(partition.ActiveProducers, producer => writer
                .Int64(producer.ProducerId)
                .Int32(producer.ProducerEpoch)
                .Int32(producer.LastSequence)
                .Int64(producer.LastTimestamp)
                .Int32(producer.CoordinatorEpoch)
                .Int64(producer.CurrentTxnStartOffset))));

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(
        int PartitionIndex, KafkaError ErrorCode, Producer[] ActiveProducers, string? ErrorMessage = null);

    internal sealed record Producer(
        long ProducerId, int ProducerEpoch, int LastSequence, long LastTimestamp, int CoordinatorEpoch,
        long CurrentTxnStartOffset);
}
