namespace Chorus.Kafka.Wire;

/// <summary>A producer commits or aborts its transaction.</summary>
internal sealed record EndTxnRequest(
    string TransactionalId, long ProducerId, short ProducerEpoch, bool Committed)
{
    /// <summary>Whether the client knows the error PRODUCER_FENCED.</summary>
    public bool KnowsProducerFenced { get; private init; }

    public static EndTxnRequest Read(KafkaReader reader, short version) => new(
        TransactionalId: reader.String(),
        ProducerId: reader.Int64(),
        ProducerEpoch: reader.Int16(),
        Committed: reader.Boolean())
    {
        KnowsProducerFenced = version >= 2,
    };
}

internal sealed record EndTxnResponse(KafkaError ErrorCode) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Error(ErrorCode);
}
