namespace Chorus.Kafka.Wire;

/// <summary>Creates topics.</summary>
internal sealed record CreateTopicsRequest(CreateTopicsRequest.Topic[] Topics, int TimeoutMs, bool ValidateOnly)
{
    public static CreateTopicsRequest Read(KafkaReader reader, short version) => new(
        Topics: reader.Structs(() => new Topic(
            Name: reader.String(),
            NumPartitions: reader.Int32(),
            ReplicationFactor: reader.Int16(),
            Assignments: reader.Structs(() => new Assignment(
                PartitionIndex: reader.Int32(),
                BrokerIds: reader.Array(reader.Int32))),
            Configs: reader.Structs(() => new Config(Name: reader.String(), Value: reader.NullableString())))),
        TimeoutMs: reader.Int32(),
        ValidateOnly: version >= 1 && reader.Boolean());

    internal sealed record Topic(
        string Name, int NumPartitions, short ReplicationFactor, Assignment[] Assignments, Config[] Configs);

    internal sealed record Assignment(int PartitionIndex, int[] BrokerIds);

    internal sealed record Config(string Name, string? Value);
}

internal sealed record CreateTopicsResponse(CreateTopicsResponse.Topic[] Topics) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 2)
            writer.Throttle();
        writer.Structs(Topics, topic => topic.Write(writer, version));
    }

    internal sealed record Topic(
        string Name, Guid TopicId, KafkaError ErrorCode, string? ErrorMessage, int NumPartitions,
        short ReplicationFactor, KafkaConfig[] Configs)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.String(Name);
            if (version >= 7)
                writer.Uuid(TopicId);
            writer.Error(ErrorCode);
            if (version >= 1)
                writer.String(ErrorMessage);
            if (version < 5)
                return;
            writer.Int32(NumPartitions).Int16(ReplicationFactor).Structs(Configs, config => writer
                .String(config.Name)
                .String(config.Value)
                .Boolean(config.ReadOnly)
                .Int8((int)config.ConfigSource)
                .Boolean(config.IsSensitive));
        }
    }
}
