namespace Chorus.Kafka.Wire;

/// <summary>Joins, stays in or leaves a group of the consumer protocol. Null and -1 mean "unchanged".</summary>
internal sealed record ConsumerGroupHeartbeatRequest(
    string GroupId, string MemberId, int MemberEpoch, string? InstanceId, string? RackId, int RebalanceTimeoutMs,
    string[]? SubscribedTopicNames, string? SubscribedTopicRegex, string? ServerAssignor,
    ConsumerGroupHeartbeatRequest.Topic[]? TopicPartitions)
{
    /// <summary>The epoch with which a member leaves.</summary>
    public const int LeaveEpoch = -1;

    /// <summary>The epoch with which a static member leaves, if it is to keep its partitions.</summary>
    public const int StaticLeaveEpoch = -2;

    public static ConsumerGroupHeartbeatRequest Read(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        MemberId: reader.String(),
        MemberEpoch: reader.Int32(),
        InstanceId: reader.NullableString(),
        RackId: reader.NullableString(),
        RebalanceTimeoutMs: reader.Int32(),
        SubscribedTopicNames: reader.NullableArray(reader.String),
        SubscribedTopicRegex: version >= 1 ? reader.NullableString() : null,
        ServerAssignor: reader.NullableString(),
        TopicPartitions: reader.NullableStructs(() => new Topic(
            TopicId: reader.Uuid(),
            Partitions: reader.Array(reader.Int32))));

    internal sealed record Topic(Guid TopicId, int[] Partitions);
}

internal sealed record ConsumerGroupHeartbeatResponse(
    KafkaError ErrorCode, string? ErrorMessage, string? MemberId = null, int MemberEpoch = 0,
    int HeartbeatIntervalMs = 0, ConsumerGroupHeartbeatResponse.Partitions? Assignment = null) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        writer.Throttle().Error(ErrorCode).String(ErrorMessage);
        writer.String(MemberId).Int32(MemberEpoch).Int32(HeartbeatIntervalMs);
        writer.Int8(Assignment is null ? -1 : 1);
        Assignment?.Write(writer);
    }

    internal sealed record Partitions(ConsumerGroupHeartbeatRequest.Topic[] TopicPartitions)
    {
        public void Write(KafkaWriter writer) => writer
            .Structs(TopicPartitions, topic => writer
                .Uuid(topic.TopicId)
                .Array(topic.Partitions, partition => writer.Int32(partition)))
            .Tags();
    }
}
