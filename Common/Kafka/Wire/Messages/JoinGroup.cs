namespace Chorus.Kafka.Wire;

/// <summary>A client joins a group, or a member joins its next generation.</summary>
internal sealed record JoinGroupRequest(
    string GroupId, int SessionTimeoutMs, int RebalanceTimeoutMs, string MemberId, string? GroupInstanceId,
    string ProtocolType, JoinGroupRequest.Protocol[] Protocols, string? Reason)
{
    /// <summary>Whether the client joins again after MEMBER_ID_REQUIRED, with the id of that response.</summary>
    public bool CanTakeIdFirst { get; private init; }

    /// <summary>Whether a leader can be told to keep the present assignment.</summary>
    public bool CanSkipAssignment { get; private init; }

    public static JoinGroupRequest Read(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        SessionTimeoutMs: reader.Int32(),
        RebalanceTimeoutMs: version >= 1 ? reader.Int32() : -1,
        MemberId: reader.String(),
        GroupInstanceId: version >= 5 ? reader.NullableString() : null,
        ProtocolType: reader.String(),
        Protocols: reader.Structs(() => new Protocol(Name: reader.String(), Metadata: reader.Bytes())),
        Reason: version >= 8 ? reader.NullableString() : null)
    {
        CanTakeIdFirst = version >= 4,
        CanSkipAssignment = version >= 9,
    };

    internal sealed record Protocol(string Name, ReadOnlyMemory<byte> Metadata);
}

internal sealed record JoinGroupResponse(
    KafkaError ErrorCode, int GenerationId, string? ProtocolType, string? ProtocolName, string Leader,
    bool SkipAssignment, string MemberId, JoinGroupResponse.Member[] Members) : IKafkaResponse
{
    public static JoinGroupResponse Refusal(KafkaError error, string memberId = "") => new(
        error, GenerationId: -1, ProtocolType: null, ProtocolName: null, Leader: "", SkipAssignment: false, memberId,
        Members: []);

    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 2)
            writer.Throttle();
        writer.Error(ErrorCode).Int32(GenerationId);
        if (version >= 7)
            writer.String(ProtocolType).String(ProtocolName);
        else
            writer.String(ProtocolName ?? "");
        writer.String(Leader);
        if (version >= 9)
            writer.Boolean(SkipAssignment);
        writer.String(MemberId).Structs(Members, member => member.Write(writer, version));
    }

    internal sealed record Member(string MemberId, string? GroupInstanceId, ReadOnlyMemory<byte> Metadata)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.String(MemberId);
            if (version >= 5)
                writer.String(GroupInstanceId);
            writer.Bytes(Metadata.Span);
        }
    }
}
