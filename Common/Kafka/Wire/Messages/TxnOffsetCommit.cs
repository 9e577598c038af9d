namespace Chorus.Kafka.Wire;

/// <summary>Adds offsets of a group to a transaction. Before version 3 it names no member.</summary>
internal sealed record TxnOffsetCommitRequest(
    string TransactionalId, string GroupId, long ProducerId, short ProducerEpoch, int GenerationId, string MemberId,
    string? GroupInstanceId, TxnOffsetCommitRequest.Topic[] Topics)
{
    /// <summary>Whether the client retries on the same connection after COORDINATOR_LOAD_IN_PROGRESS.</summary>
    public bool RetriesWhileLoading { get; private init; }

    public static TxnOffsetCommitRequest Read(KafkaReader reader, short version) => new(
        TransactionalId: reader.String(),
        GroupId: reader.String(),
        ProducerId: reader.Int64(),
        ProducerEpoch: reader.Int16(),
        GenerationId: version >= 3 ? reader.Int32() : -1,
        MemberId: version >= 3 ? reader.String() : "",
        GroupInstanceId: version >= 3 ? reader.NullableString() : null,
        Topics: reader.Structs(() => new Topic(
            Name: reader.String(),
            Partitions: reader.Structs(() => new Partition(
                PartitionIndex: reader.Int32(),
                CommittedOffset: reader.Int64(),
                CommittedLeaderEpoch: version >= 2 ? reader.Int32() : -1,
                CommittedMetadata: reader.NullableString())))))
    {
        RetriesWhileLoading = version >= 2,
    };

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(
        int PartitionIndex, long CommittedOffset, int CommittedLeaderEpoch, string? CommittedMetadata);
}

internal sealed record TxnOffsetCommitResponse(OffsetCommitResponse.Topic[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) =>
        writer.Throttle().Structs(Topics, topic => topic.Write(writer));
}
