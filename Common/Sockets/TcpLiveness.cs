using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// How TCP finds a peer that has vanished. Keepalive probes cover an idle connection; the user timeout, which only
/// Linux has, covers one whose data is not acknowledged or not read.
/// </summary>
/// <param name="TimeoutSeconds">About how long that takes.</param>
internal readonly record struct TcpLiveness(int TimeoutSeconds)
{
    /// <summary>Unanswered probes that end a connection.</summary>
    internal const int Probes = 3;

    private const int TcpLevel = 6;
    private const int UserTimeoutOption = 18;

    /// <summary>For listening ports.</summary>
    internal static TcpLiveness Default => new(30);

    /// <summary>For connections that carry data all the time, or are cheap to make again.</summary>
    internal static TcpLiveness Quick => new(5);

    /// <summary>Pause between probes.</summary>
    internal int IntervalSeconds => Math.Max(1, TimeoutSeconds / (2 * Probes));

    /// <summary>Silence before the first probe.</summary>
    internal int IdleSeconds => TimeoutSeconds - (Probes * IntervalSeconds);

    /// <summary>Sets the user timeout of a socket of .NET, where the system has one.</summary>
    internal static void SetUserTimeout(Socket socket, int milliseconds)
    {
        if (OperatingSystem.IsLinux())
            socket.SetRawSocketOption(TcpLevel, UserTimeoutOption, BitConverter.GetBytes(milliseconds));
    }

    /// <summary>Switches on the keepalive probes of a socket of .NET, with the times that the system can set.</summary>
    internal static void SetKeepAlive(Socket socket, int idleSeconds, int intervalSeconds, int probes)
    {
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        if (KeepAliveSupport.HasIdle)
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, idleSeconds);
        if (KeepAliveSupport.HasInterval)
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, intervalSeconds);
        if (KeepAliveSupport.HasCount)
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, probes);
    }

    /// <summary>Applies it to a listening socket of .NET; accepted connections inherit it.</summary>
    internal void Apply(Socket listener)
    {
        SetKeepAlive(listener, IdleSeconds, IntervalSeconds, Probes);
        SetUserTimeout(listener, TimeoutSeconds * 1_000);
    }
}
