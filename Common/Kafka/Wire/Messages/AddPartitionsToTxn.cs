namespace Chorus.Kafka.Wire;

/// <summary>A producer announces partitions of its transaction. Later versions are only for brokers.</summary>
internal sealed record AddPartitionsToTxnRequest(
    string V3AndBelowTransactionalId, long V3AndBelowProducerId, short V3AndBelowProducerEpoch,
    AddPartitionsToTxnRequest.Topic[] V3AndBelowTopics)
{
    /// <summary>Whether the client knows the error PRODUCER_FENCED.</summary>
    public bool KnowsProducerFenced { get; private init; }

    public static AddPartitionsToTxnRequest Read(KafkaReader reader, short version) => new(
        V3AndBelowTransactionalId: reader.String(),
        V3AndBelowProducerId: reader.Int64(),
        V3AndBelowProducerEpoch: reader.Int16(),
        V3AndBelowTopics: reader.Structs(() => new Topic(
            Name: reader.String(),
            Partitions: reader.Array(reader.Int32))))
    {
        KnowsProducerFenced = version >= 2,
    };

    internal sealed record Topic(string Name, int[] Partitions);
}

internal sealed record AddPartitionsToTxnResponse(AddPartitionsToTxnResponse.Topic[] ResultsByTopicV3AndBelow)
    : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer
        .Throttle()
        .Structs(ResultsByTopicV3AndBelow, topic => writer
            .String(topic.Name)
            .Structs(topic.ResultsByPartition, one => writer.Int32(one.PartitionIndex).Error(one.PartitionErrorCode)));

    internal sealed record Topic(string Name, Partition[] ResultsByPartition);

    internal sealed record Partition(int PartitionIndex, KafkaError PartitionErrorCode);
}
