namespace Chorus.Kafka.Wire;

/// <summary>Asks for the groups that a broker coordinates. An empty filter lets all pass.</summary>
internal sealed record ListGroupsRequest(string[] StatesFilter, string[] TypesFilter)
{
    public static ListGroupsRequest Read(KafkaReader reader, short version) => new(
        StatesFilter: version >= 4 ? reader.Array(reader.String) : [],
        TypesFilter: version >= 5 ? reader.Array(reader.String) : []);
}

internal sealed record ListGroupsResponse(KafkaError ErrorCode, ListGroupsResponse.Group[] Groups) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 1)
            writer.Throttle();
        writer.Error(ErrorCode).Structs(Groups, group => group.Write(writer, version));
    }

    internal sealed record Group(string GroupId, string ProtocolType, string GroupState, string GroupType)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.String(GroupId).String(ProtocolType);
            if (version >= 4)
                writer.String(GroupState);
            if (version >= 5)
                writer.String(GroupType);
        }
    }
}
