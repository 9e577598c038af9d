using System.Security.Cryptography;
using static Chorus.Common.Messaging.CurveFormat;

namespace Chorus.Common.Messaging;

/// <summary>The server's side: answers HELLO with WELCOME, and INITIATE with READY or ERROR.</summary>
/// <param name="server">The server's permanent pair, which stays the caller's.</param>
/// <param name="metadata">Properties for READY.</param>
/// <param name="admits">Decides on a client's permanent key, once the client has proved that it is its own.</param>
internal sealed class CurveServerHandshake(CurveKeyPair server, byte[] metadata, Func<byte[], bool> admits)
    : ICurveHandshake
{
    private const ulong ReadyCounter = 1;

    private Stage _stage = Stage.AwaitsHello;
    private ulong _helloCounter;

    // Each connection has its own, so a recorded INITIATE is worthless on any other.
    private BoxKey? _cookieKey;

    private enum Stage
    {
        AwaitsHello,
        AwaitsInitiate,
        Over,
    }

    public bool IsNextStepSlow => true;

    public HandshakeStep Take(ReadOnlySpan<byte> command)
    {
        // Only a step that succeeds opens the next stage.
        Stage stage = _stage;
        _stage = Stage.Over;
        HandshakeStep? step = stage switch
        {
            Stage.AwaitsHello => TakeHello(command),
            Stage.AwaitsInitiate => TakeInitiate(command),
            _ => null,
        };
        return step ?? new HandshakeStep.Failed();
    }

    public void Dispose()
    {
        _stage = Stage.Over;
        _cookieKey?.Dispose();
    }

    private HandshakeStep.Continued? TakeHello(ReadOnlySpan<byte> command)
    {
        if (command.Length != HelloBytes || !command.StartsWith(Hello))
            return null;
        ReadOnlySpan<byte> padding = command.Slice(Hello.Length, PaddingBytes);
        ReadOnlySpan<byte> clientTransient = command.Slice(Hello.Length + PaddingBytes, KeyBytes);
        ReadOnlySpan<byte> field = command[(Hello.Length + PaddingBytes + KeyBytes)..];
        if (padding.ContainsAnyExcept((byte)0))
            return null;

        using BoxKey? helloKey = BoxKey.Between(clientTransient, server.Secret);
        Span<byte> signature = stackalloc byte[SignatureBytes];
        if (helloKey is null || !helloKey.TryOpen(HelloNonce, field, signature))
            return null;
        if (signature.ContainsAnyExcept((byte)0))
            return null;

        using CurveKeyPair transient = CurveKeyPair.Generate();
        byte[] cookie = MakeCookie(clientTransient, transient);
        byte[] welcome = [.. Welcome, .. helloKey.Seal(WelcomeNonce, [.. transient.Public, .. cookie])];
        _helloCounter = BoxKey.CounterOf(field);
        _stage = Stage.AwaitsInitiate;
        return new HandshakeStep.Continued { Reply = welcome };
    }

    private byte[] MakeCookie(ReadOnlySpan<byte> clientTransient, CurveKeyPair transient)
    {
        _cookieKey = BoxKey.Generate();
        Span<byte> keys = stackalloc byte[2 * KeyBytes];
        clientTransient.CopyTo(keys);
        transient.Secret.CopyTo(keys[KeyBytes..]);
        byte[] cookie = _cookieKey.Seal(CookieNonce, keys);
        CryptographicOperations.ZeroMemory(keys);
        return cookie;
    }

    private HandshakeStep? TakeInitiate(ReadOnlySpan<byte> command)
    {
        using BoxKey cookieKey = _cookieKey!;
        if (command.Length < InitiateBytesMin || !command.StartsWith(Initiate))
            return null;
        ReadOnlySpan<byte> cookie = command.Slice(Initiate.Length, CookieBytes);
        ReadOnlySpan<byte> field = command[(Initiate.Length + CookieBytes)..];
        if (BoxKey.CounterOf(field) <= _helloCounter)
            return null;

        Span<byte> keys = stackalloc byte[2 * KeyBytes];
        try
        {
            if (!cookieKey.TryOpen(CookieNonce, cookie, keys))
                return null;
            return Authenticate(field, clientTransient: keys[..KeyBytes], transientSecret: keys[KeyBytes..]);
        }
        finally
        {
            CryptographicOperations.ZeroMemory(keys);
        }
    }

    private HandshakeStep? Authenticate(
        ReadOnlySpan<byte> field, ReadOnlySpan<byte> clientTransient, ReadOnlySpan<byte> transientSecret)
    {
        using BoxKey? sessionKey = BoxKey.Between(clientTransient, transientSecret);
        byte[] content = new byte[field.Length - BoxKey.CounterBytes - BoxKey.TagBytes];
        if (sessionKey is null || !sessionKey.TryOpen(InitiateNonce, field, content))
            return null;
        byte[] client = content[..KeyBytes];
        ReadOnlySpan<byte> vouch = content.AsSpan(KeyBytes, VouchBytes);
        byte[] clientMetadata = content[(KeyBytes + VouchBytes)..];

        // Up to here, anybody can claim any key. Only the holder of its secret half can seal the vouch.
        using BoxKey? vouchKey = BoxKey.Between(client, transientSecret);
        Span<byte> vouched = stackalloc byte[2 * KeyBytes];
        if (vouchKey is null || !vouchKey.TryOpen(VouchNonce, vouch, vouched))
            return null;

        // Another server, which the client did mean to call, could pass its vouch on. It names other keys then.
        if (!vouched[..KeyBytes].SequenceEqual(clientTransient))
            return null;
        if (!vouched[KeyBytes..].SequenceEqual(server.Public))
            return null;
        if (!FrameFormat.AreProperties(clientMetadata))
            return null;
        if (!admits(client))
            return new HandshakeStep.Denied { Reply = [.. Denial] };

        byte[] ready = [.. Ready, .. sessionKey.Seal(ReadyNonce, ReadyCounter, metadata)];
        var sealer = new CurveSealer(sessionKey.Copy(), isServer: true, ReadyCounter);
        var opener = new CurveOpener(sessionKey.Copy(), isServer: true, BoxKey.CounterOf(field));
        return new HandshakeStep.Established(sealer, opener, clientMetadata) { Reply = ready };
    }
}
