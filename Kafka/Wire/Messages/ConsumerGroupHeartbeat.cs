namespace Chorus.Kafka.Wire;

/// <summary>The one request of Kafka's newer group protocol, which Chorus refuses.</summary>
internal sealed record ConsumerGroupHeartbeatRequest(
    string GroupId, string MemberId, int MemberEpoch, string? InstanceId, string? RackId, int RebalanceTimeoutMs,
    string[]? SubscribedTopicNames, string? SubscribedTopicRegex, string? ServerAssignor,
    ConsumerGroupHeartbeatRequest.Topic[]? TopicPartitions)
{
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
    int HeartbeatIntervalMs = 0) : IKafkaResponse
{
    private const int NoAssignment = -1;

    public void Write(KafkaWriter writer, short version) => writer
        .Throttle()
        .Error(ErrorCode)
        .String(ErrorMessage)
        .String(MemberId)
        .Int32(MemberEpoch)
        .Int32(HeartbeatIntervalMs)
        .Int8(NoAssignment);
}
