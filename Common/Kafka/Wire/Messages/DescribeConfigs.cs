namespace Chorus.Kafka.Wire;

/// <summary>What has settings.</summary>
internal enum ConfigResourceType : sbyte
{
    Topic = 2,
    Broker = 4,
}

/// <summary>Where the value of a setting comes from.</summary>
internal enum ConfigSource : sbyte
{
    Topic = 1,
    Default = 5,
}

/// <summary>One of Kafka's settings with its value.</summary>
internal sealed record KafkaConfig(
    string Name, string Value, bool ReadOnly = true, ConfigSource ConfigSource = ConfigSource.Default,
    bool IsSensitive = false)
{
    public bool IsDefault => ConfigSource == ConfigSource.Default;
}

/// <summary>Asks for the settings of topics and brokers.</summary>
internal sealed record DescribeConfigsRequest(
    DescribeConfigsRequest.Resource[] Resources, bool IncludeSynonyms, bool IncludeDocumentation)
{
    public static DescribeConfigsRequest Read(KafkaReader reader, short version) => new(
        Resources: reader.Structs(() => new Resource(
            ResourceType: (ConfigResourceType)reader.Int8(),
            ResourceName: reader.String(),
            ConfigurationKeys: reader.NullableArray(reader.String))),
        IncludeSynonyms: version >= 1 && reader.Boolean(),
        IncludeDocumentation: version >= 3 && reader.Boolean());

    internal sealed record Resource(ConfigResourceType ResourceType, string ResourceName, string[]? ConfigurationKeys);
}

internal sealed record DescribeConfigsResponse(DescribeConfigsResponse.Result[] Results) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer.Throttle().Structs(Results, result => writer
        .Error(result.ErrorCode)
        .String(result.ErrorMessage)
        .Int8((int)result.ResourceType)
        .String(result.ResourceName)
        .Structs(result.Configs, config => Write(writer, config, version)));

    private static void Write(KafkaWriter writer, KafkaConfig config, short version)
    {
        writer.String(config.Name).String(config.Value).Boolean(config.ReadOnly);
        if (version == 0)
            writer.Boolean(config.IsDefault);
        else
            writer.Int8((int)config.ConfigSource);
        writer.Boolean(config.IsSensitive);
        // Synonyms is empty.
        if (version >= 1)
            writer.Length(0);
        // ConfigType is unknown, and Documentation is null.
        if (version >= 3)
            writer.Int8(0).String(null);
    }

    internal sealed record Result(
        KafkaError ErrorCode, string? ErrorMessage, ConfigResourceType ResourceType, string ResourceName,
        KafkaConfig[] Configs);
}
