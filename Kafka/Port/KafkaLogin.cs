using Chorus.Common.Hosting;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Port;

/// <summary>SASL PLAIN (RFC 4616) on one connection: any user name, and a token as the password.</summary>
internal sealed class KafkaLogin(KafkaConnection connection)
{
    private const string Mechanism = "PLAIN";
    private const string Unknown = "the token is unknown or revoked";

    // The version of the handshake after which the token is due; null if none is.
    private short? _handshake;

    /// <summary>Whether the next frame holds the token without a header, as after a handshake of version 0.</summary>
    public bool ExpectsBareToken => _handshake == 0;

    private TrustedTokens? Tokens => connection.Caller is null ? connection.Port.Tokens : null;

    /// <summary>Whether a request needs no token.</summary>
    public static bool IsOpen(KafkaApi api) =>
        api == KafkaApi.ApiVersions || api == KafkaApi.SaslHandshake || api == KafkaApi.SaslAuthenticate;

    public Task HandshakeAsync(KafkaRequest request)
    {
        string mechanism = request.Body.String();
        KafkaError error = Tokens is null || _handshake is not null ? KafkaError.IllegalSaslState
            : mechanism == Mechanism ? KafkaError.None : KafkaError.UnsupportedSaslMechanism;
        if (error == KafkaError.None)
            _handshake = request.Version;
        else
        {
            request.HangsUp = true;
            connection.LogRefusal("Kafka authentication", connection.Port.Tokens is null
                ? "this server has no -auth, so its clients must not use SASL"
                : "the only SASL mechanism is PLAIN, once for a connection");
        }
        string[] mechanisms = Tokens is null ? [] : [Mechanism];
        request.Response.Error(error).Array(mechanisms, name => request.Response.String(name));
        return Task.CompletedTask;
    }

    public Task AuthenticateAsync(KafkaRequest request)
    {
        ReadOnlyMemory<byte> message = request.Body.Bytes();
        (KafkaError error, string? reason) =
            _handshake is null ? (KafkaError.IllegalSaslState, "SaslAuthenticate must follow a SaslHandshake")
            : TryAdmit(message.Span) ? (KafkaError.None, null)
            : (KafkaError.SaslAuthenticationFailed, $"{Unknown}; send a token of Chorus as the password");
        if (error == KafkaError.SaslAuthenticationFailed)
            connection.LogRefusal("Kafka authentication", Unknown);
        request.HangsUp = error != KafkaError.None;
        request.Response.Error(error).String(reason).Bytes([]);
        // The session has no time limit.
        if (request.Version >= 1)
            request.Response.Int64(0);
        return Task.CompletedTask;
    }

    /// <summary>Takes a frame without a header.</summary>
    /// <exception cref="InvalidDataException">It has no valid token; that form has no response for this.</exception>
    public void AuthenticateBare(ReadOnlySpan<byte> message)
    {
        if (!TryAdmit(message))
            throw new InvalidDataException(Unknown);
    }

    private bool TryAdmit(ReadOnlySpan<byte> message)
    {
        _handshake = null;
        if (Tokens?.Find(message[(message.LastIndexOf((byte)0) + 1)..]) is not { } token)
            return false;
        connection.Admit(token);
        return true;
    }
}
