namespace Chorus.Kafka.Wire;

/// <summary>Asks for the offsets of groups. Before version 8 it has exactly one group.</summary>
internal sealed record OffsetFetchRequest(OffsetFetchRequest.Group[] Groups, bool RequireStable)
{
    /// <summary>Whether the response has an error for a group. Otherwise each partition must repeat it.</summary>
    public bool HasGroupErrors { get; private init; }

    public static OffsetFetchRequest Read(KafkaReader reader, short version) => new(
        Groups: version >= 8 ? reader.Structs(() => ReadGroup(reader, version)) : [ReadGroup(reader, version)],
        RequireStable: version >= 7 && reader.Boolean())
    {
        HasGroupErrors = version >= 2,
    };

    private static Group ReadGroup(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        MemberId: version >= 9 ? reader.NullableString() : null,
        MemberEpoch: version >= 9 ? reader.Int32() : -1,
        Topics: reader.NullableStructs(() => new Topic(
            Name: reader.String(),
            PartitionIndexes: reader.Array(reader.Int32))));

    /// <summary>Null stands for all topics.</summary>
    internal sealed record Group(string GroupId, string? MemberId, int MemberEpoch, Topic[]? Topics);

    internal sealed record Topic(string Name, int[] PartitionIndexes);
}

internal sealed record OffsetFetchResponse(OffsetFetchResponse.Group[] Groups) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 3)
            writer.Throttle();
        if (version >= 8)
            writer.Structs(Groups, group => group.Write(writer, version));
        else
            Groups[0].Write(writer, version);
    }

    internal sealed record Group(string GroupId, Topic[] Topics, KafkaError ErrorCode = KafkaError.None)
    {
        public void Write(KafkaWriter writer, short version)
        {
            if (version >= 8)
                writer.String(GroupId);
            writer.Structs(Topics, topic => writer
                .String(topic.Name)
                .Structs(topic.Partitions, partition => partition.Write(writer, version)));
            if (version >= 2)
                writer.Error(ErrorCode);
        }
    }

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(
        int PartitionIndex, long CommittedOffset = -1, int CommittedLeaderEpoch = -1, string? Metadata = "",
        KafkaError ErrorCode = KafkaError.None)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.Int32(PartitionIndex).Int64(CommittedOffset);
            if (version >= 5)
                writer.Int32(CommittedLeaderEpoch);
            writer.String(Metadata).Error(ErrorCode);
        }
    }
}
