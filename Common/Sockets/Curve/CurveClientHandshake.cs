using static Chorus.Common.Messaging.CurveFormat;

namespace Chorus.Common.Messaging;

/// <summary>The client's side: begins with HELLO, answers WELCOME with INITIATE, and ends at READY or ERROR.</summary>
/// <param name="publicKey">The client's permanent public key.</param>
/// <param name="secretKey">Its secret half, which stays the caller's.</param>
/// <param name="serverKey">The permanent public key that the server must have.</param>
/// <param name="metadata">Properties for INITIATE.</param>
internal sealed class CurveClientHandshake(byte[] publicKey, byte[] secretKey, byte[] serverKey, byte[] metadata)
    : ICurveHandshake
{
    private const ulong HelloCounter = 1;
    private const ulong InitiateCounter = 2;

    private Stage _stage = Stage.New;
    private CurveKeyPair? _transient;
    private BoxKey? _helloKey;
    private BoxKey? _sessionKey;

    private enum Stage
    {
        New,
        AwaitsWelcome,
        AwaitsReady,
        Over,
    }

    public bool IsNextStepSlow => _stage != Stage.AwaitsReady;

    /// <summary>The first step, which needs no command of the server.</summary>
    internal HandshakeStep Begin()
    {
        if (Advance() != Stage.New)
            return new HandshakeStep.Failed();
        _transient = CurveKeyPair.Generate();
        _helloKey = BoxKey.Between(serverKey, _transient.Secret);
        if (_helloKey is null)
            return new HandshakeStep.Failed();
        byte[] field = _helloKey.Seal(HelloNonce, HelloCounter, new byte[SignatureBytes]);
        byte[] hello = [.. Hello, .. new byte[PaddingBytes], .. _transient.Public, .. field];
        _stage = Stage.AwaitsWelcome;
        return new HandshakeStep.Continued { Reply = hello };
    }

    public HandshakeStep Take(ReadOnlySpan<byte> command)
    {
        HandshakeStep? step = Advance() switch
        {
            Stage.AwaitsWelcome => TakeWelcome(command),
            Stage.AwaitsReady => TakeReady(command),
            _ => null,
        };
        return step ?? new HandshakeStep.Failed();
    }

    public void Dispose()
    {
        _stage = Stage.Over;
        _transient?.Dispose();
        _helloKey?.Dispose();
        _sessionKey?.Dispose();
    }

    // Returns the stage that was open. Only a step that succeeds opens the next one.
    private Stage Advance()
    {
        Stage stage = _stage;
        _stage = Stage.Over;
        return stage;
    }

    private HandshakeStep.Continued? TakeWelcome(ReadOnlySpan<byte> command)
    {
        using CurveKeyPair transient = _transient!;
        using BoxKey helloKey = _helloKey!;
        if (command.Length != WelcomeBytes || !command.StartsWith(Welcome))
            return null;

        // This authenticates the server: nobody else knows the key of this box.
        Span<byte> content = stackalloc byte[KeyBytes + CookieBytes];
        if (!helloKey.TryOpen(WelcomeNonce, command[Welcome.Length..], content))
            return null;
        ReadOnlySpan<byte> serverTransient = content[..KeyBytes];
        ReadOnlySpan<byte> cookie = content[KeyBytes..];

        _sessionKey = BoxKey.Between(serverTransient, transient.Secret);
        using BoxKey? vouchKey = BoxKey.Between(serverTransient, secretKey);
        if (_sessionKey is null || vouchKey is null)
            return null;
        byte[] vouch = vouchKey.Seal(VouchNonce, [.. transient.Public, .. serverKey]);
        byte[] field = _sessionKey.Seal(InitiateNonce, InitiateCounter, [.. publicKey, .. vouch, .. metadata]);
        _stage = Stage.AwaitsReady;
        return new HandshakeStep.Continued { Reply = [.. Initiate, .. cookie, .. field] };
    }

    // The name, and a reason with its length.
    private static bool IsError(ReadOnlySpan<byte> command) =>
        command.StartsWith(Error) && command[Error.Length..] is [var length, .. var reason] && length == reason.Length;

    private HandshakeStep? TakeReady(ReadOnlySpan<byte> command)
    {
        using BoxKey sessionKey = _sessionKey!;
        if (IsError(command))
            return new HandshakeStep.Denied();
        if (command.Length < ReadyBytesMin || !command.StartsWith(Ready))
            return null;

        ReadOnlySpan<byte> field = command[Ready.Length..];
        byte[] serverMetadata = new byte[command.Length - ReadyBytesMin];
        if (!sessionKey.TryOpen(ReadyNonce, field, serverMetadata))
            return null;
        if (!FrameFormat.AreProperties(serverMetadata))
            return null;

        var sealer = new CurveSealer(sessionKey.Copy(), isServer: false, InitiateCounter);
        var opener = new CurveOpener(sessionKey.Copy(), isServer: false, BoxKey.CounterOf(field));
        return new HandshakeStep.Established(sealer, opener, serverMetadata);
    }
}
