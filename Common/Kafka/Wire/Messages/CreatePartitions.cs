namespace Chorus.Kafka.Wire;

/// <summary>Gives topics more partitions.</summary>
internal sealed record CreatePartitionsRequest(CreatePartitionsRequest.Topic[] Topics, int TimeoutMs, bool ValidateOnly)
{
    public static CreatePartitionsRequest Read(KafkaReader reader, short version) => new(
        Topics: reader.Structs(() => new Topic(
            Name: reader.String(),
            Count: reader.Int32(),
            Assignments: reader.NullableStructs(() => new Assignment(BrokerIds: reader.Array(reader.Int32))))),
        TimeoutMs: reader.Int32(),
        ValidateOnly: reader.Boolean());

    internal sealed record Topic(string Name, int Count, Assignment[]? Assignments);

    internal sealed record Assignment(int[] BrokerIds);
}

internal sealed record CreatePartitionsResponse(CreatePartitionsResponse.Result[] Results) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Structs(Results, result => writer
        .String(result.Name)
        .Error(result.ErrorCode)
        .String(result.ErrorMessage));

    internal sealed record Result(string Name, KafkaError ErrorCode, string? ErrorMessage);
}
