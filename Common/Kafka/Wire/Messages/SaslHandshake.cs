namespace Chorus.Kafka.Wire;

/// <summary>Chooses how a connection authenticates.</summary>
internal sealed record SaslHandshakeRequest(string Mechanism)
{
    /// <summary>Whether the credentials follow in a frame without a header, and not in SaslAuthenticate.</summary>
    public bool IsFollowedByBareToken { get; private init; }

    public static SaslHandshakeRequest Read(KafkaReader reader, short version) =>
        new(Mechanism: reader.String()) { IsFollowedByBareToken = version == 0 };
}

internal sealed record SaslHandshakeResponse(KafkaError ErrorCode, string[] Mechanisms) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) =>
        writer.Error(ErrorCode).Array(Mechanisms, mechanism => writer.String(mechanism));
}
