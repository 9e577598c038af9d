namespace Chorus.Kafka.Wire;

/// <summary>A member asks for its assignment. The leader of the group sends those of all members.</summary>
internal sealed record SyncGroupRequest(
    string GroupId, int GenerationId, string MemberId, string? GroupInstanceId, string? ProtocolType,
    string? ProtocolName, SyncGroupRequest.Member[] Assignments)
{
    public static SyncGroupRequest Read(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        GenerationId: reader.Int32(),
        MemberId: reader.String(),
        GroupInstanceId: version >= 3 ? reader.NullableString() : null,
        ProtocolType: version >= 5 ? reader.NullableString() : null,
        ProtocolName: version >= 5 ? reader.NullableString() : null,
        Assignments: reader.Structs(() => new Member(MemberId: reader.String(), Assignment: reader.Bytes())));

    internal sealed record Member(string MemberId, ReadOnlyMemory<byte> Assignment);
}

internal sealed record SyncGroupResponse(
    KafkaError ErrorCode, string? ProtocolType = null, string? ProtocolName = null,
    ReadOnlyMemory<byte> Assignment = default) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 1)
            writer.Throttle();
        writer.Error(ErrorCode);
        if (version >= 5)
            writer.String(ProtocolType).String(ProtocolName);
        writer.Bytes(Assignment.Span);
    }
}
