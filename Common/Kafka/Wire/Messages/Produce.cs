namespace Chorus.Kafka.Wire;

/// <summary>Publishes one record batch to each of some partitions.</summary>
internal sealed record ProduceRequest(
    string? TransactionalId, short Acks, int TimeoutMs, ProduceRequest.Topic[] TopicData)
{
    /// <summary>Earlier versions have the message formats from before Kafka 0.11.</summary>
    public bool HasRecordBatches { get; private init; }

    public static ProduceRequest Read(KafkaReader reader, short version) => new(
        TransactionalId: version >= 3 ? reader.NullableString() : null,
        Acks: reader.Int16(),
        TimeoutMs: reader.Int32(),
        TopicData: reader.Structs(() => new Topic(
            Name: reader.String(),
            PartitionData: reader.Structs(() => new Partition(Index: reader.Int32(), Records: reader.Bytes())))))
    {
        HasRecordBatches = version >= 3,
    };

    internal sealed record Topic(string Name, Partition[] PartitionData);

    internal sealed record Partition(int Index, ReadOnlyMemory<byte> Records);
}

internal sealed record ProduceResponse(ProduceResponse.Topic[] Responses) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        writer.Structs(Responses, topic => writer
            .String(topic.Name)
            .Structs(topic.PartitionResponses, partition => partition.Write(writer, version)));
        if (version >= 1)
            writer.Throttle();
    }

    internal sealed record Topic(string Name, Partition[] PartitionResponses);

    internal sealed record Partition(
        int Index, KafkaError ErrorCode, long BaseOffset = -1, long LogAppendTimeMs = -1, long LogStartOffset = -1,
        string? ErrorMessage = null)
    {
        /// <summary>The positions of the records that have caused the error.</summary>
        public IReadOnlyList<int> RecordErrors { get; init; } = [];

        public void Write(KafkaWriter writer, short version)
        {
            writer.Int32(Index).Error(ErrorCode).Int64(BaseOffset);
            if (version >= 2)
                writer.Int64(LogAppendTimeMs);
            if (version >= 5)
                writer.Int64(LogStartOffset);
            if (version >= 8)
            {
                // librdkafka shows only the message of a record then.
                writer.Structs(RecordErrors, position => writer.Int32(position).String(ErrorMessage));
                writer.String(ErrorMessage);
            }
        }
    }
}
