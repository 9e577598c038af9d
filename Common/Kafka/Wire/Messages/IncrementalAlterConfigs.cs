namespace Chorus.Kafka.Wire;

/// <summary>What happens to a setting. The last two concern a list.</summary>
internal enum ConfigOperation : sbyte
{
    Set = 0,
    Delete = 1,
    Append = 2,
    Subtract = 3,
}

/// <summary>Changes some settings of topics.</summary>
internal sealed record IncrementalAlterConfigsRequest(
    IncrementalAlterConfigsRequest.Resource[] Resources, bool ValidateOnly)
{
    public static IncrementalAlterConfigsRequest Read(KafkaReader reader, short version) => new(
        Resources: reader.Structs(() => new Resource(
            ResourceType: (ConfigResourceType)reader.Int8(),
            ResourceName: reader.String(),
            Configs: reader.Structs(() => new Config(
                Name: reader.String(),
                ConfigOperation: (ConfigOperation)reader.Int8(),
                Value: reader.NullableString())))),
        ValidateOnly: reader.Boolean());

    internal sealed record Resource(ConfigResourceType ResourceType, string ResourceName, Config[] Configs);

    internal sealed record Config(string Name, ConfigOperation ConfigOperation, string? Value);
}

internal sealed record IncrementalAlterConfigsResponse(AlterConfigsResponse.Resource[] Responses) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) =>
        writer.Throttle().Structs(Responses, resource => resource.Write(writer));
}
