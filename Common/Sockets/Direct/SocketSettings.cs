namespace Chorus.Common.Messaging;

/// <summary>The options of a <see cref="DirectSocket"/>, with ZeroMQ's defaults.</summary>
internal sealed class SocketSettings
{
    internal long LingerMs { get; private set; } = -1;

    internal int ReconnectIntervalMs { get; private set; } = 100;

    internal int ReconnectIntervalMaxMs { get; private set; }

    internal int Backlog { get; private set; } = 100;

    /// <summary>Bytes of a frame.</summary>
    internal long MaxMessageSize { get; private set; } = long.MaxValue;

    /// <summary>Messages that wait for one connection.</summary>
    internal int SendHighWatermark { get; private set; } = 1_000;

    internal long ReceiveTimeoutMs { get; private set; } = -1;

    internal long SendTimeoutMs { get; private set; } = -1;

    internal bool RouterMandatory { get; private set; }

    internal bool RouterHandover { get; private set; }

    internal bool TcpKeepAlive { get; private set; }

    internal int TcpKeepAliveCount { get; private set; } = 9;

    internal int TcpKeepAliveIdle { get; private set; } = 7_200;

    internal int TcpKeepAliveInterval { get; private set; } = 75;

    internal int TcpUserTimeoutMs { get; private set; }

    internal bool Immediate { get; private set; }

    internal bool XPublisherVerbose { get; private set; }

    internal bool XPublisherNoDrop { get; private set; }

    internal bool RequestCorrelate { get; private set; }

    internal bool RequestRelaxed { get; private set; }

    internal int HandshakeTimeoutMs { get; private set; } = 30_000;

    internal int HeartbeatIntervalMs { get; private set; }

    internal int HeartbeatTimeoutMs { get; private set; }

    internal int ConnectTimeoutMs { get; private set; }

    internal void Set(SocketOption option, long value)
    {
        int number = (int)Math.Clamp(value, int.MinValue, int.MaxValue);
        bool isOn = value != 0;
        switch (option)
        {
            case SocketOption.Linger:
                LingerMs = value;
                break;
            case SocketOption.ReconnectInterval:
                ReconnectIntervalMs = number;
                break;
            case SocketOption.ReconnectIntervalMax:
                ReconnectIntervalMaxMs = number;
                break;
            case SocketOption.Backlog:
                Backlog = number;
                break;
            case SocketOption.MaxMessageSize:
                MaxMessageSize = value < 0 ? long.MaxValue : value;
                break;
            case SocketOption.SendHighWatermark:
                SendHighWatermark = number == 0 ? int.MaxValue : number;
                break;
            case SocketOption.ReceiveTimeout:
                ReceiveTimeoutMs = value;
                break;
            case SocketOption.SendTimeout:
                SendTimeoutMs = value;
                break;
            case SocketOption.RouterMandatory:
                RouterMandatory = isOn;
                break;
            case SocketOption.RouterHandover:
                RouterHandover = isOn;
                break;
            case SocketOption.TcpKeepAlive:
                TcpKeepAlive = isOn;
                break;
            case SocketOption.TcpKeepAliveCount:
                TcpKeepAliveCount = number;
                break;
            case SocketOption.TcpKeepAliveIdle:
                TcpKeepAliveIdle = number;
                break;
            case SocketOption.TcpKeepAliveInterval:
                TcpKeepAliveInterval = number;
                break;
            case SocketOption.TcpUserTimeout:
                TcpUserTimeoutMs = number;
                break;
            case SocketOption.Immediate:
                Immediate = isOn;
                break;
            case SocketOption.XPublisherVerbose:
                XPublisherVerbose = isOn;
                break;
            case SocketOption.XPublisherNoDrop:
                XPublisherNoDrop = isOn;
                break;
            case SocketOption.RequestCorrelate:
                RequestCorrelate = isOn;
                break;
            case SocketOption.RequestRelaxed:
                RequestRelaxed = isOn;
                break;
            case SocketOption.HandshakeTimeout:
                HandshakeTimeoutMs = number;
                break;
            case SocketOption.HeartbeatInterval:
                HeartbeatIntervalMs = number;
                break;
            case SocketOption.HeartbeatTimeout:
                HeartbeatTimeoutMs = number;
                break;
            case SocketOption.ConnectTimeout:
                ConnectTimeoutMs = number;
                break;
            case SocketOption.ReceiveHighWatermark or SocketOption.IPv6:
                // Received bytes are bounded, not messages; an address says itself what it is.
                break;
            default:
                throw new ZmqException($"there is no number for the socket option {option}", Errno.Invalid);
        }
    }
}
