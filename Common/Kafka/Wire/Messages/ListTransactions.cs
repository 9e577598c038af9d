namespace Chorus.Kafka.Wire;

/// <summary>Asks for the transactional ids of a coordinator. A filter that is empty or negative lets all pass.
/// </summary>
internal sealed record ListTransactionsRequest(string[] StateFilters, long[] ProducerIdFilters, long DurationFilter)
{
    public static ListTransactionsRequest Read(KafkaReader reader, short version) => new(
        StateFilters: reader.Array(reader.String),
        ProducerIdFilters: reader.Array(reader.Int64),
        DurationFilter: version >= 1 ? reader.Int64() : -1);
}

internal sealed record ListTransactionsResponse(
    KafkaError ErrorCode, string[] UnknownStateFilters, ListTransactionsResponse.State[] TransactionStates)
    : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer
        .Throttle()
        .Error(ErrorCode)
        .Array(UnknownStateFilters, filter => writer.String(filter))
        .Structs(TransactionStates, state => writer
            .String(state.TransactionalId)
            .Int64(state.ProducerId)
            .String(state.TransactionState));

    internal sealed record State(string TransactionalId, long ProducerId, string TransactionState);
}
