namespace Chorus.Common.Messaging;

/// <summary>Takes a TCP connection through the handshake of CURVE.</summary>
internal sealed class HandshakeWork : ConnectionWork
{
    private readonly ICurveHandshake _handshake;

    // Null for the first step of a client.
    private byte[]? _command;
    private HandshakeStep? _step;

    /// <summary>The side of a connection that came in.</summary>
    internal HandshakeWork(ZmtpConnection wire, KeyGate gate, CurveKeyPair server, string? peer)
        : base(wire)
    {
        PortKind door = wire.Socket.Door;
        _handshake = new CurveServerHandshake(server, wire.Socket.Metadata, Admits);

        bool Admits(byte[] publicKey)
        {
            Caller = gate.Admit(publicKey, door, peer);
            return Caller is not null;
        }
    }

    /// <summary>The side of a connection that this socket has made.</summary>
    internal HandshakeWork(ZmtpConnection wire, CurveClientHandshake client)
        : base(wire) => _handshake = client;

    /// <summary>Whose key a server has admitted.</summary>
    internal TrustedKey? Caller { get; private set; }

    /// <summary>Whether the peer's first command was valid. For a client, that proves the server's key.</summary>
    internal bool HasPeerBegun { get; private set; }

    /// <summary>The peer has greeted.</summary>
    internal void Begin()
    {
        if (_handshake is CurveClientHandshake)
            Start(WorkQueue.Handshakes);
    }

    /// <summary>Takes the peer's next command. No step is under way.</summary>
    internal void Take(byte[] command)
    {
        _command = command;
        if (_handshake.IsNextStepSlow)
        {
            Start(WorkQueue.Handshakes);
            return;
        }
        Compute();
        Deliver();
    }

    protected override void Compute() =>
        _step = _command is null ? ((CurveClientHandshake)_handshake).Begin() : _handshake.Take(_command);

    protected override void Resume()
    {
        Deliver();
        Wire.Socket.WakeOwner();
    }

    protected override void Release()
    {
        _handshake.Dispose();
        if (_step is HandshakeStep.Established undelivered)
        {
            undelivered.Sealer.Dispose();
            undelivered.Opener.Dispose();
        }
    }

    private void Deliver()
    {
        HandshakeStep step = _step!;
        _step = null;
        HasPeerBegun |= _command is not null && step is HandshakeStep.Continued;
        Wire.Follow(step);
    }
}
