namespace Chorus.Kafka.Wire;

/// <summary>Stores offsets of a group. A client that is no member sends the generation -1.</summary>
internal sealed record OffsetCommitRequest(
    string GroupId, int GenerationIdOrMemberEpoch, string MemberId, string? GroupInstanceId, long RetentionTimeMs,
    OffsetCommitRequest.Topic[] Topics)
{
    public static OffsetCommitRequest Read(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        GenerationIdOrMemberEpoch: version >= 1 ? reader.Int32() : -1,
        MemberId: version >= 1 ? reader.String() : "",
        GroupInstanceId: version >= 7 ? reader.NullableString() : null,
        RetentionTimeMs: version is >= 2 and <= 4 ? reader.Int64() : -1,
        Topics: reader.Structs(() => new Topic(
            Name: reader.String(),
            Partitions: reader.Structs(() => new Partition(
                PartitionIndex: reader.Int32(),
                CommittedOffset: reader.Int64(),
                CommittedLeaderEpoch: version >= 6 ? reader.Int32() : -1,
                CommitTimestamp: version == 1 ? reader.Int64() : -1,
                CommittedMetadata: reader.NullableString())))));

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(
        int PartitionIndex, long CommittedOffset, int CommittedLeaderEpoch, long CommitTimestamp,
        string? CommittedMetadata);
}

internal sealed record OffsetCommitResponse(OffsetCommitResponse.Topic[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 3)
            writer.Throttle();
        writer.Structs(Topics, topic => topic.Write(writer));
    }

    internal sealed record Topic(string Name, Partition[] Partitions)
    {
        public void Write(KafkaWriter writer) => writer
            .String(Name)
            .Structs(Partitions, partition => writer.Int32(partition.PartitionIndex).Error(partition.ErrorCode));
    }

    internal sealed record Partition(int PartitionIndex, KafkaError ErrorCode);
}
