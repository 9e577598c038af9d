using Chorus.Common.Hosting;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Port;

/// <summary>SASL PLAIN (RFC 4616) on one connection: any user name, and a token as the password.</summary>
internal sealed class KafkaLogin(KafkaConnection connection)
{
    private const string Mechanism = "PLAIN";
    private const string Unknown = "the token is unknown or revoked";

    // The handshake after which the token is due; null if none is.
    private SaslHandshakeRequest? _handshake;

    /// <summary>Whether the next frame holds the token without a header.</summary>
    public bool ExpectsBareToken => _handshake is { IsFollowedByBareToken: true };

    private TrustedTokens? Tokens => connection.Caller is null ? connection.Port.Tokens : null;

    /// <summary>Whether a request needs no token.</summary>
    public static bool IsOpen(KafkaApi api) =>
        api == KafkaApi.ApiVersions || api == KafkaApi.SaslHandshake || api == KafkaApi.SaslAuthenticate;

    public SaslHandshakeResponse Handshake(SaslHandshakeRequest request, KafkaCall call)
    {
        string[] mechanisms = Tokens is null ? [] : [Mechanism];
        bool isExpected = Tokens is not null && _handshake is null;
        if (isExpected && request.Mechanism == Mechanism)
        {
            _handshake = request;
            return new(KafkaError.None, mechanisms);
        }
        call.HangsUp = true;
        connection.LogRefusal("Kafka authentication", connection.Port.Tokens is null
            ? "this server has no -auth, so its clients must not use SASL"
            : "the only SASL mechanism is PLAIN, once for a connection");
        return new(isExpected ? KafkaError.UnsupportedSaslMechanism : KafkaError.IllegalSaslState, mechanisms);
    }

    public SaslAuthenticateResponse Authenticate(SaslAuthenticateRequest request, KafkaCall call)
    {
        if (_handshake is null)
        {
            call.HangsUp = true;
            return new(KafkaError.IllegalSaslState, "SaslAuthenticate must follow a SaslHandshake");
        }
        if (TryAdmit(request.AuthBytes.Span))
            return new(KafkaError.None);
        call.HangsUp = true;
        connection.LogRefusal("Kafka authentication", Unknown);
        return new(KafkaError.SaslAuthenticationFailed, $"{Unknown}; send a token of Chorus as the password");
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
