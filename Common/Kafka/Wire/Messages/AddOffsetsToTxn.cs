namespace Chorus.Kafka.Wire;

/// <summary>A producer announces that its transaction will have offsets of a group.</summary>
internal sealed record AddOffsetsToTxnRequest(
    string TransactionalId, long ProducerId, short ProducerEpoch, string GroupId)
{
    /// <summary>Whether the client knows the error PRODUCER_FENCED.</summary>
    public bool KnowsProducerFenced { get; private init; }

    /// <summary>Whether the client may be librdkafka, which sends only version 0.</summary>
    public bool MayBeLibrdkafka { get; private init; }

    public static AddOffsetsToTxnRequest Read(KafkaReader reader, short version) => new(
        TransactionalId: reader.String(),
        ProducerId: reader.Int64(),
        ProducerEpoch: reader.Int16(),
        GroupId: reader.String())
    {
        KnowsProducerFenced = version >= 2,
        MayBeLibrdkafka = version == 0,
    };
}

internal sealed record AddOffsetsToTxnResponse(KafkaError ErrorCode) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Error(ErrorCode);
}
