namespace Chorus.Kafka.Wire;

/// <summary>A member of a group says that it is alive.</summary>
internal sealed record HeartbeatRequest(string GroupId, int GenerationId, string MemberId, string? GroupInstanceId)
{
    public static HeartbeatRequest Read(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        GenerationId: reader.Int32(),
        MemberId: reader.String(),
        GroupInstanceId: version >= 3 ? reader.NullableString() : null);
}

internal sealed record HeartbeatResponse(KafkaError ErrorCode) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 1)
            writer.Throttle();
        writer.Error(ErrorCode);
    }
}
