namespace Chorus.Kafka.Wire;

/// <summary>Asks for the states of some transactional ids.</summary>
internal sealed record DescribeTransactionsRequest(string[] TransactionalIds)
{
    public static DescribeTransactionsRequest Read(KafkaReader reader, short version) =>
        new(reader.Array(reader.String));
}

internal sealed record DescribeTransactionsResponse(DescribeTransactionsResponse.State[] TransactionStates)
    : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Structs(TransactionStates, state => writer
        .Error(state.ErrorCode)
        .String(state.TransactionalId)
        .String(state.TransactionState)
        .Int32(state.TransactionTimeoutMs)
        .Int64(state.TransactionStartTimeMs)
        .Int64(state.ProducerId)
        .Int16(state.ProducerEpoch)
        .Structs(state.Topics, topic => writer
            .String(topic.Topic)
            .Array(topic.Partitions, partition => writer.Int32(partition))));

    internal sealed record State(
        KafkaError ErrorCode, string TransactionalId, string TransactionState, int TransactionTimeoutMs,
        long TransactionStartTimeMs, long ProducerId, short ProducerEpoch, TopicData[] Topics)
    {
        public static State Refusal(KafkaError error, string id) => new(error, id, "", 0, -1, -1, -1, []);
    }

    internal sealed record TopicData(string Topic, int[] Partitions);
}
