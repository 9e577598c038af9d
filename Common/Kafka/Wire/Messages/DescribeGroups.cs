namespace Chorus.Kafka.Wire;

/// <summary>Asks for the states and members of groups.</summary>
internal sealed record DescribeGroupsRequest(string[] Groups, bool IncludeAuthorizedOperations)
{
    public static DescribeGroupsRequest Read(KafkaReader reader, short version) => new(
        Groups: reader.Array(reader.String),
        IncludeAuthorizedOperations: version >= 3 && reader.Boolean());
}

internal sealed record DescribeGroupsResponse(DescribeGroupsResponse.Group[] Groups) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 1)
            writer.Throttle();
        writer.Structs(Groups, group => group.Write(writer, version));
    }

    internal sealed record Group(
        KafkaError ErrorCode, string GroupId, string GroupState, string ProtocolType, string ProtocolData,
        Member[] Members, AclOperations AuthorizedOperations)
    {
        public static Group Refusal(KafkaError error, string groupId) =>
            new(error, groupId, "", "", "", [], AclOperations.NotAsked);

        public void Write(KafkaWriter writer, short version)
        {
            writer.Error(ErrorCode).String(GroupId).String(GroupState).String(ProtocolType).String(ProtocolData);
            writer.Structs(Members, member => member.Write(writer, version));
            if (version >= 3)
                writer.Int32((int)AuthorizedOperations);
        }
    }

    internal sealed record Member(
        string MemberId, string? GroupInstanceId, string ClientId, string ClientHost,
        ReadOnlyMemory<byte> MemberMetadata, ReadOnlyMemory<byte> MemberAssignment)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.String(MemberId);
            if (version >= 4)
                writer.String(GroupInstanceId);
            writer.String(ClientId).String(ClientHost).Bytes(MemberMetadata.Span).Bytes(MemberAssignment.Span);
        }
    }
}
