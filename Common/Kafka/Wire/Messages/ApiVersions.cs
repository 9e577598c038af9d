namespace Chorus.Kafka.Wire;

/// <summary>Asks which requests and versions the server has.</summary>
internal sealed record ApiVersionsRequest(string? ClientSoftwareName, string? ClientSoftwareVersion)
{
    /// <summary>False for a client that is newer than the server. Its request cannot be read.</summary>
    public bool IsSupported { get; private init; } = true;

    public static ApiVersionsRequest Read(KafkaReader reader, short version) => !KafkaApi.ApiVersions.Has(version)
        ? new(null, null) { IsSupported = false }
        : new(
            ClientSoftwareName: version >= 3 ? reader.NullableString() : null,
            ClientSoftwareVersion: version >= 3 ? reader.NullableString() : null);
}

/// <summary>An unsupported version gets the layout of version 0, which every client can read.</summary>
internal sealed record ApiVersionsResponse(KafkaError ErrorCode, ApiVersionsResponse.Api[] ApiKeys) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        writer.Error(ErrorCode).Structs(ApiKeys, api => writer
            .Int16(api.ApiKey)
            .Int16(api.MinVersion)
            .Int16(api.MaxVersion));
        if (version >= 1 && KafkaApi.ApiVersions.Has(version))
            writer.Throttle();
    }

    internal sealed record Api(short ApiKey, short MinVersion, short MaxVersion);
}
