namespace Chorus.Common.Messaging;

/// <summary>
/// One side of the handshake of one TCP connection, without I/O. Each stage accepts one command, and after any other
/// the handshake stays failed. Disposing it erases its transient keys. Used by one thread at a time.
/// </summary>
internal interface ICurveHandshake : IDisposable
{
    /// <summary>Whether the next step computes on Curve25519, which takes too long for a loop.</summary>
    bool IsNextStepSlow { get; }

    /// <summary>Takes the body of the peer's next frame.</summary>
    HandshakeStep Take(ReadOnlySpan<byte> command);
}

/// <summary>What follows from a command of the handshake.</summary>
internal closed record HandshakeStep
{
    /// <summary>The command to send first; empty if there is none.</summary>
    internal byte[] Reply { get; init; } = [];

    /// <summary>The handshake goes on with the peer's next command.</summary>
    internal sealed record Continued : HandshakeStep;

    /// <summary>The peer is authenticated. The receiver of this step owns the sealer and the opener.</summary>
    internal sealed record Established(CurveSealer Sealer, CurveOpener Opener, byte[] PeerMetadata) : HandshakeStep;

    /// <summary>The server does not admit the client's key. A client cannot be sure that the server said so.</summary>
    internal sealed record Denied : HandshakeStep;

    /// <summary>The command is malformed, forged or out of turn.</summary>
    internal sealed record Failed : HandshakeStep;
}
