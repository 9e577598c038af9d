namespace Chorus.Common.Messaging;

/// <summary>
/// Options of one socket. Set before the first bind or connect, on the thread that owns the socket. Chorus's
/// defaults, set when a socket is made: no linger, connect quickly again, four seconds for a connect.
/// </summary>
internal sealed class SocketOptions
{
    private readonly ZmqSocket _socket;

    internal SocketOptions(ZmqSocket socket) => _socket = socket;

    /// <summary>
    /// How long a closed socket still tries to send: 0, not at all (Chorus's default); -1, for ever.
    /// </summary>
    public int LingerMs { set => Set(SocketOption.Linger, value); }

    /// <summary>
    /// Frames kept for sending per connection; more are refused, never buffered. The default is 1000.
    /// </summary>
    public int SendHighWatermark { set => Set(SocketOption.SendHighWatermark, value); }

    /// <summary>
    /// Frames kept after receipt per connection; then the sender is held up by TCP. The default is 1000.
    /// </summary>
    public int ReceiveHighWatermark { set => Set(SocketOption.ReceiveHighWatermark, value); }

    /// <summary>Queue only for connections that stand, so that a reconnect delivers nothing stale.</summary>
    public bool Immediate { set => Set(SocketOption.Immediate, value ? 1 : 0); }

    /// <summary>A ROUTER tells of frames that it cannot deliver instead of dropping them silently.</summary>
    public bool RouterMandatory { set => Set(SocketOption.RouterMandatory, value ? 1 : 0); }

    /// <summary>
    /// Who comes to a ROUTER with the routing id of somebody else takes his place, and he is disconnected; otherwise
    /// the newcomer is never heard. A client that lost its connection is back before the system notices the loss.
    /// </summary>
    public bool RouterHandover { set => Set(SocketOption.RouterHandover, value ? 1 : 0); }

    /// <summary>Largest frame accepted, in bytes; a peer that sends a larger one is disconnected.</summary>
    public long MaxMessageSizeBytes { set => Set(SocketOption.MaxMessageSize, value); }

    /// <summary>First pause before connecting again.</summary>
    public int ReconnectIntervalMs { set => Set(SocketOption.ReconnectInterval, value); }

    /// <summary>Longest pause before connecting again; the pause doubles up to it.</summary>
    public int ReconnectIntervalMaxMs { set => Set(SocketOption.ReconnectIntervalMax, value); }

    /// <summary>How long one attempt to connect may take.</summary>
    public int ConnectTimeoutMs { set => Set(SocketOption.ConnectTimeout, value); }

    /// <summary>How long the greeting of a new connection may take.</summary>
    public int HandshakeTimeoutMs { set => Set(SocketOption.HandshakeTimeout, value); }

    /// <summary>Pause between pings on an idle connection; 0 is none.</summary>
    public int HeartbeatIntervalMs { set => Set(SocketOption.HeartbeatInterval, value); }

    /// <summary>A connection that is silent for so long after a ping is given up.</summary>
    public int HeartbeatTimeoutMs { set => Set(SocketOption.HeartbeatTimeout, value); }

    /// <summary>Finds out within about a minute and a half that the other machine is gone.</summary>
    public bool TcpKeepAlive
    {
        set
        {
            Set(SocketOption.TcpKeepAlive, value ? 1 : 0);
            Set(SocketOption.TcpKeepAliveIdle, 60);
            Set(SocketOption.TcpKeepAliveInterval, 10);
            Set(SocketOption.TcpKeepAliveCount, 3);
        }
    }

    /// <summary>Has TCP end a connection whose peer has vanished, or does not read.</summary>
    internal TcpLiveness Liveness
    {
        set
        {
            Set(SocketOption.TcpKeepAlive, 1);
            Set(SocketOption.TcpKeepAliveIdle, value.IdleSeconds);
            Set(SocketOption.TcpKeepAliveInterval, value.IntervalSeconds);
            Set(SocketOption.TcpKeepAliveCount, TcpLiveness.Probes);
            if (OperatingSystem.IsLinux())
                Set(SocketOption.TcpUserTimeout, value.TimeoutSeconds * 1_000);
        }
    }

    /// <summary>Ends a connection to a Chorus server within about five seconds after that has vanished.</summary>
    internal void DetectDeadServer()
    {
        // The pings of NetMQ time out while a long message is under way, in either direction.
        if (_socket.Direct is null && OperatingSystem.IsLinux())
            Liveness = TcpLiveness.Quick;
        else
            (HeartbeatIntervalMs, HeartbeatTimeoutMs) = (1_000, 3_000);
    }

    /// <summary>Connections that the system may keep waiting for acceptance.</summary>
    public int Backlog { set => Set(SocketOption.Backlog, value); }

    /// <summary>Longest wait of a blocking receive; -1 is for ever.</summary>
    public int ReceiveTimeoutMs { get; set => Set(SocketOption.ReceiveTimeout, field = value); } = -1;

    /// <summary>Longest wait of a blocking send; -1 is for ever.</summary>
    public int SendTimeoutMs { get; set => Set(SocketOption.SendTimeout, field = value); } = -1;

    /// <summary>An XPUB tells of every subscription, also of repeated ones.</summary>
    public bool XPublisherVerbose { set => Set(SocketOption.XPublisherVerbose, value ? 1 : 0); }

    /// <summary>A publisher refuses a frame instead of dropping it for a subscriber that is full.</summary>
    public bool XPublisherNoDrop { set => Set(SocketOption.XPublisherNoDrop, value ? 1 : 0); }

    /// <summary>
    /// A REQ socket may ask again before it was answered, and matches answers to questions.
    /// </summary>
    public bool RequestRelaxed
    {
        set
        {
            Set(SocketOption.RequestCorrelate, value ? 1 : 0);
            Set(SocketOption.RequestRelaxed, value ? 1 : 0);
        }
    }

    /// <summary>The name under which a ROUTER knows this socket; chosen by it when not set.</summary>
    public ReadOnlySpan<byte> Identity { set => Set(SocketOption.Identity, value); }

    /// <summary>
    /// What the socket's port is for. One that listens admits the keys that open this door. Encrypting for the other
    /// replicas goes before all other work.
    /// </summary>
    internal PortKind Door { set => _socket.Direct?.Door = value; }

    internal bool IPv6 { set => Set(SocketOption.IPv6, value ? 1 : 0); }

    /// <inheritdoc cref="ISocketDriver.LastEndpoint"/>
    internal string LastEndpoint => _socket.Driver.LastEndpoint;

    internal void Set(SocketOption option, ReadOnlySpan<byte> value)
    {
        _socket.Touch();
        _socket.Driver.Set(option, value);
    }

    internal void Set(SocketOption option, long value)
    {
        _socket.Touch();
        _socket.Driver.Set(option, value);
    }
}

/// <summary>The options that Chorus sets.</summary>
internal enum SocketOption
{
    Identity,
    Subscribe,
    Unsubscribe,
    Linger,
    ReconnectInterval,
    Backlog,
    ReconnectIntervalMax,
    MaxMessageSize,
    SendHighWatermark,
    ReceiveHighWatermark,
    ReceiveTimeout,
    SendTimeout,
    RouterMandatory,
    TcpKeepAlive,
    TcpKeepAliveCount,
    TcpKeepAliveIdle,
    TcpKeepAliveInterval,
    Immediate,
    XPublisherVerbose,
    IPv6,
    CurvePublicKey,
    CurveSecretKey,
    CurveServerKey,
    RequestCorrelate,
    RequestRelaxed,
    RouterHandover,
    HandshakeTimeout,
    XPublisherNoDrop,
    HeartbeatInterval,
    HeartbeatTimeout,
    ConnectTimeout,
    TcpUserTimeout,
}
