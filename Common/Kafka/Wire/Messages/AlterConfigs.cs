namespace Chorus.Kafka.Wire;

/// <summary>Replaces the settings of topics.</summary>
internal sealed record AlterConfigsRequest(AlterConfigsRequest.Resource[] Resources, bool ValidateOnly)
{
    public static AlterConfigsRequest Read(KafkaReader reader, short version) => new(
        Resources: reader.Structs(() => new Resource(
            ResourceType: (ConfigResourceType)reader.Int8(),
            ResourceName: reader.String(),
            Configs: reader.Structs(() => new Config(Name: reader.String(), Value: reader.NullableString())))),
        ValidateOnly: reader.Boolean());

    internal sealed record Resource(ConfigResourceType ResourceType, string ResourceName, Config[] Configs);

    internal sealed record Config(string Name, string? Value);
}

internal sealed record AlterConfigsResponse(AlterConfigsResponse.Resource[] Responses) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) =>
        writer.Throttle().Structs(Responses, resource => resource.Write(writer));

    internal sealed record Resource(
        KafkaError ErrorCode, string? ErrorMessage, ConfigResourceType ResourceType, string ResourceName)
    {
        public void Write(KafkaWriter writer) =>
            writer.Error(ErrorCode).String(ErrorMessage).Int8((int)ResourceType).String(ResourceName);
    }
}
