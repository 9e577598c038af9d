using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// Which options of TCP keep-alive the system has. NetMQ drops every incoming connection on which it cannot set one,
/// and older versions of Windows and Wine lack some; their defaults then apply.
/// </summary>
internal static class KeepAliveSupport
{
    internal static bool HasIdle { get; } = Has(SocketOptionName.TcpKeepAliveTime);

    internal static bool HasInterval { get; } = Has(SocketOptionName.TcpKeepAliveInterval);

    internal static bool HasCount { get; } = Has(SocketOptionName.TcpKeepAliveRetryCount);

    private static bool Has(SocketOptionName option)
    {
        if (!OperatingSystem.IsWindows())
            return true;
        try
        {
            // The kind of socket that NetMQ uses: those of .NET emulate some of the missing options.
            using var probe = AsyncIO.AsyncSocket.CreateIPv4Tcp();
            probe.SetSocketOption(SocketOptionLevel.Tcp, option, 1);
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
