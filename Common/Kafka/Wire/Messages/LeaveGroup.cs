namespace Chorus.Kafka.Wire;

/// <summary>Removes members from a group. Before version 3 it has exactly one.</summary>
internal sealed record LeaveGroupRequest(string GroupId, LeaveGroupRequest.Member[] Members)
{
    /// <summary>Whether the response has an error for each member, beside that of the request.</summary>
    public bool HasMemberErrors { get; private init; }

    public static LeaveGroupRequest Read(KafkaReader reader, short version) => new(
        GroupId: reader.String(),
        Members: version >= 3 ? reader.Structs(() => ReadMember(reader, version)) : [ReadMember(reader, version)])
    {
        HasMemberErrors = version >= 3,
    };

    private static Member ReadMember(KafkaReader reader, short version) => new(
        MemberId: reader.String(),
        GroupInstanceId: version >= 3 ? reader.NullableString() : null,
        Reason: version >= 5 ? reader.NullableString() : null);

    internal sealed record Member(string MemberId, string? GroupInstanceId, string? Reason);
}

internal sealed record LeaveGroupResponse(KafkaError ErrorCode, LeaveGroupResponse.Member[] Members) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 1)
            writer.Throttle();
        writer.Error(ErrorCode);
        if (version < 3)
            return;
        writer.Structs(Members, member => writer
            .String(member.MemberId)
            .String(member.GroupInstanceId)
            .Error(member.ErrorCode));
    }

    internal sealed record Member(string MemberId, string? GroupInstanceId, KafkaError ErrorCode);
}
