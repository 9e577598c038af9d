namespace Chorus.Kafka.Wire;

/// <summary>An idempotent or transactional producer asks for an id and an epoch.</summary>
internal sealed record InitProducerIdRequest(
    string? TransactionalId, int TransactionTimeoutMs, long ProducerId, short ProducerEpoch)
{
    /// <summary>Whether the client knows the error PRODUCER_FENCED.</summary>
    public bool KnowsProducerFenced { get; private init; }

    public static InitProducerIdRequest Read(KafkaReader reader, short version) => new(
        TransactionalId: reader.NullableString(),
        TransactionTimeoutMs: reader.Int32(),
        ProducerId: version >= 3 ? reader.Int64() : -1,
        ProducerEpoch: version >= 3 ? reader.Int16() : (short)-1)
    {
        KnowsProducerFenced = version >= 4,
    };
}

internal sealed record InitProducerIdResponse(KafkaError ErrorCode, long ProducerId = -1, short ProducerEpoch = -1)
    : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) =>
        writer.Throttle().Error(ErrorCode).Int64(ProducerId).Int16(ProducerEpoch);
}
