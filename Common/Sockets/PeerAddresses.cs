using System.Net;

namespace Chorus.Common.Messaging;

/// <summary>Addresses of callers.</summary>
internal static class PeerAddresses
{
    /// <summary><c>host:port</c>, with an IPv4 address in its usual form.</summary>
    internal static string TextOf(IPAddress address, int port) => new IPEndPoint(Plain(address), port).ToString();

    /// <summary>Whether a caller is on this machine.</summary>
    internal static bool IsLoopback(IPAddress address) => IPAddress.IsLoopback(Plain(address));

    private static IPAddress Plain(IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
}
