using System.Net;
using System.Net.NetworkInformation;

namespace Chorus.Common.Messaging;

/// <summary>Addresses of callers.</summary>
internal static class PeerAddresses
{
    private const int HostsMax = 4;

    /// <summary><c>host:port</c>, with an IPv4 address in its usual form.</summary>
    internal static string TextOf(IPAddress address, int port) => new IPEndPoint(Plain(address), port).ToString();

    /// <summary>Whether a caller is on this machine.</summary>
    internal static bool IsLoopback(IPAddress address) => IPAddress.IsLoopback(Plain(address));

    /// <summary>
    /// The hosts whose connections to a port this machine has closed in the last minute. libzmq does not name the peer
    /// of a failed handshake, but the side that closes a connection keeps it in the system's table. Slow.
    /// </summary>
    internal static string[] RecentlyClosed(int port)
    {
        try
        {
            return
            [
                .. IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpConnections()
                    .Where(connection => connection.LocalEndPoint.Port == port && connection.State
                        is TcpState.TimeWait or TcpState.FinWait1 or TcpState.FinWait2 or TcpState.Closing)
                    .CountBy(connection => Plain(connection.RemoteEndPoint.Address).ToString())
                    .OrderByDescending(host => host.Value).Take(HostsMax).Select(host => host.Key),
            ];
        }
        catch (Exception error) when (error is NetworkInformationException or IOException
            or UnauthorizedAccessException or PlatformNotSupportedException)
        {
            return [];
        }
    }

    private static IPAddress Plain(IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
}
