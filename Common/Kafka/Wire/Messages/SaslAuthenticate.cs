namespace Chorus.Kafka.Wire;

/// <summary>Carries the credentials of a connection.</summary>
internal sealed record SaslAuthenticateRequest(ReadOnlyMemory<byte> AuthBytes)
{
    public static SaslAuthenticateRequest Read(KafkaReader reader, short version) => new(AuthBytes: reader.Bytes());
}

/// <summary>A session lifetime of 0 means no limit.</summary>
internal sealed record SaslAuthenticateResponse(
    KafkaError ErrorCode, string? ErrorMessage = null, ReadOnlyMemory<byte> AuthBytes = default,
    long SessionLifetimeMs = 0) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        writer.Error(ErrorCode).String(ErrorMessage).Bytes(AuthBytes.Span);
        if (version >= 1)
            writer.Int64(SessionLifetimeMs);
    }
}
