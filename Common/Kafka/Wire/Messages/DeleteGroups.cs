namespace Chorus.Kafka.Wire;

/// <summary>Deletes groups with their offsets.</summary>
internal sealed record DeleteGroupsRequest(string[] GroupsNames)
{
    public static DeleteGroupsRequest Read(KafkaReader reader, short version) =>
        new(GroupsNames: reader.Array(reader.String));
}

internal sealed record DeleteGroupsResponse(DeleteGroupsResponse.Result[] Results) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) =>
        writer.Throttle().Structs(Results, result => writer.String(result.GroupId).Error(result.ErrorCode));

    internal sealed record Result(string GroupId, KafkaError ErrorCode);
}
