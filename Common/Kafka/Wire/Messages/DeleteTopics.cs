namespace Chorus.Kafka.Wire;

/// <summary>Deletes topics. Before version 6 it has only their names.</summary>
internal sealed record DeleteTopicsRequest(DeleteTopicsRequest.Topic[] Topics, int TimeoutMs)
{
    public static DeleteTopicsRequest Read(KafkaReader reader, short version) => new(
        Topics: version >= 6
            ? reader.Structs(() => new Topic(Name: reader.NullableString(), TopicId: reader.Uuid()))
            : reader.Array(() => new Topic(Name: reader.String(), TopicId: Guid.Empty)),
        TimeoutMs: reader.Int32());

    internal sealed record Topic(string? Name, Guid TopicId);
}

internal sealed record DeleteTopicsResponse(DeleteTopicsResponse.Topic[] Responses) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 1)
            writer.Throttle();
        writer.Structs(Responses, topic => topic.Write(writer, version));
    }

    internal sealed record Topic(string? Name, Guid TopicId, KafkaError ErrorCode, string? ErrorMessage = null)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.String(Name);
            if (version >= 6)
                writer.Uuid(TopicId);
            writer.Error(ErrorCode);
            if (version >= 5)
                writer.String(ErrorMessage);
        }
    }
}
