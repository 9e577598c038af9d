using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// The options of a socket that concern its TCP connections. A <see cref="CurveRelay"/> applies them, because NetMQ's
/// own connection ends on loopback.
/// </summary>
internal sealed record RelaySettings
{
    public int ReconnectIntervalMs { get; private init; }

    public int ReconnectIntervalMaxMs { get; private init; }

    public int ConnectTimeoutMs { get; private init; } = Timeout.Infinite;

    public int HandshakeTimeoutMs { get; private init; } = Timeout.Infinite;

    private bool KeepsAlive { get; init; }

    private int KeepAliveIdleSeconds { get; init; }

    private int KeepAliveIntervalSeconds { get; init; }

    private int KeepAliveProbes { get; init; }

    private int UserTimeoutMs { get; init; }

    /// <summary>These settings with an option changed; the same ones if the option does not concern a relay.</summary>
    public RelaySettings With(SocketOption option, int value) => option switch
    {
        SocketOption.ReconnectInterval => this with { ReconnectIntervalMs = value },
        SocketOption.ReconnectIntervalMax => this with { ReconnectIntervalMaxMs = value },
        SocketOption.ConnectTimeout => this with { ConnectTimeoutMs = value > 0 ? value : Timeout.Infinite },
        SocketOption.HandshakeTimeout => this with { HandshakeTimeoutMs = value > 0 ? value : Timeout.Infinite },
        SocketOption.TcpKeepAlive => this with { KeepsAlive = value != 0 },
        SocketOption.TcpKeepAliveIdle => this with { KeepAliveIdleSeconds = value },
        SocketOption.TcpKeepAliveInterval => this with { KeepAliveIntervalSeconds = value },
        SocketOption.TcpKeepAliveCount => this with { KeepAliveProbes = value },
        SocketOption.TcpUserTimeout => this with { UserTimeoutMs = value },
        _ => this,
    };

    /// <summary>Sets the options of TCP on a connection to the server.</summary>
    public void Apply(Socket server)
    {
        server.NoDelay = true;
        if (UserTimeoutMs > 0)
            TcpLiveness.SetUserTimeout(server, UserTimeoutMs);
        if (KeepsAlive)
            TcpLiveness.SetKeepAlive(server, KeepAliveIdleSeconds, KeepAliveIntervalSeconds, KeepAliveProbes);
    }
}
