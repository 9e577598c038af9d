using System.Net;
using System.Net.Sockets;
using Chorus.Common.Messaging;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Derives the addresses that the flags leave open, and finds those that others cannot use.</summary>
/// <param name="lookUp">The addresses of a host; empty if it has none.</param>
/// <param name="isOwn">Whether an address belongs to this machine.</param>
internal sealed class NodeAddresses(Func<string, IPAddress[]> lookUp, Func<IPAddress, bool> isOwn)
{
    private const int ClientPortOffset = -1_000;
    private const int JoinPortOffset = 1_000;
    private const int UnprivilegedPortMin = 1_024;

    /// <summary>Uses this machine's name service and interfaces.</summary>
    public static NodeAddresses OfMachine { get; } = new(LookUp, CanBind);

    /// <summary>Sets the listening addresses.</summary>
    /// <param name="options">With the default endpoints.</param>
    /// <param name="raft">The flag <c>-raft</c>; null: the node's own <c>-peer</c>, if it has one.</param>
    /// <param name="port">The flag <c>-port</c>; null: on the host of <c>-raft</c>, and on loopback.</param>
    /// <exception cref="ChorusException">The node's own name leads to loopback, and it must not listen elsewhere.
    /// </exception>
    public ReplicaHostOptions Derive(ReplicaHostOptions options, HostEndpoint? raft, HostEndpoint? port)
    {
        int clientPort = options.ClientEndpoint.Port;
        HostPeer own = options.Peers.FirstOrDefault(peer => peer.Id.Value == options.Id);
        // With -advertise alone, a node has always listened on loopback, as for a tunnel.
        bool staysLocal = options.AdvertisedHost is not null && !options.UsesKeys && !options.Insecure;
        if (raft is null && own != default && !staysLocal)
        {
            raft = own.Address;
            if (own.Address.Port + ClientPortOffset >= UnprivilegedPortMin)
                clientPort = own.Address.Port + ClientPortOffset;
            if (IsLoopbackAlias(own, options))
            {
                raft = Everywhere(own, options);
                options = options with { AdvertisedHost = options.AdvertisedHost ?? own.Address.Host };
            }
            if (!own.Address.IsLoopback && options is { JoinEndpoint: not null, JoinListenEndpoint: null })
                options = options with { JoinListenEndpoint = raft.Value.Shifted(JoinPortOffset) };
        }
        HostEndpoint peers = raft ?? options.PeerEndpoint;
        HostEndpoint clients = peers.IsLoopback ? options.ClientEndpoint : peers;
        return options with
        {
            PeerEndpoint = peers,
            ClientEndpoint = port ?? clients with { Port = clientPort },
            ServesLoopbackToo = port is null && !peers.IsLoopback,
        };
    }

    /// <summary>Keeps a node without data from announcing a loopback address to a cluster on other machines.</summary>
    /// <exception cref="ChorusException">It would.</exception>
    public void CheckEntry(ReplicaHostOptions options)
    {
        if (!options.AdvertisedPeerEndpoint.IsLoopback)
            return;
        IEnumerable<HostEndpoint> others = options.Peers.Select(peer => peer.Address);
        foreach (HostEndpoint other in options.JoinEndpoint is { } join ? others.Append(join) : others)
        {
            if (other.IsLoopback || lookUp(other.Host) is not { Length: > 0 } found || found.Any(isOwn))
                continue;
            throw ChorusException.Usage(
                $"{other} is on another machine, which cannot reach this node at {options.AdvertisedPeerEndpoint}",
                $"Name this machine in -raft, as in -raft HOST:{options.PeerEndpoint.Port}");
        }
    }

    /// <summary>Warns of addresses that work only through a tunnel or a proxy.</summary>
    public static void Warn(ReplicaHostOptions options, ILogger logger)
    {
        if (options.AdvertisedClientEndpoint.IsLoopback && !options.AdvertisedPeerEndpoint.IsLoopback)
            logger.ClientPortIsLocal(options.AdvertisedClientEndpoint.ToString());
        foreach ((string flag, HostEndpoint listens, HostEndpoint announced) in new[]
        {
            ("-port", options.ClientEndpoint, options.AdvertisedClientEndpoint),
            ("-raft", options.PeerEndpoint, options.AdvertisedPeerEndpoint),
        })
        {
            if (listens.IsLoopback && !announced.IsLoopback)
                logger.AnnouncedButLocal(flag, listens.ToString(), announced.ToString());
        }
    }

    // Debian and Ubuntu map a machine's own name to 127.0.1.1, where the other machines do not connect.
    private bool IsLoopbackAlias(HostPeer own, ReplicaHostOptions options) =>
        !own.Address.IsLoopback && options.Peers.Count > 1 && LeadsToLoopback(own.Address)
        && !options.Peers.Any(peer => peer != own && LeadsToLoopback(peer.Address));

    private bool LeadsToLoopback(HostEndpoint endpoint) => lookUp(endpoint.Host).Any(IPAddress.IsLoopback);

    private static HostEndpoint Everywhere(HostPeer own, ReplicaHostOptions options) => options.UsesKeys
        ? own.Address with { Host = Endpoint.Any }
        : throw ChorusException.Usage(
            $"-peer: {own.Address.Host} is a loopback address on this machine, so the others cannot connect there",
            $"Correct /etc/hosts, or add -raft ADDRESS:{own.Address.Port} -advertise {own.Address.Host}");

    private static IPAddress[] LookUp(string host)
    {
        try
        {
            return IPAddress.TryParse(host, out IPAddress? address) ? [address] : NameResolver.System.LookUp(host);
        }
        catch (Exception error) when (error is SocketException or ArgumentException)
        {
            return [];
        }
    }

    private static bool CanBind(IPAddress address)
    {
        try
        {
            using var socket = new Socket(address.AddressFamily, System.Net.Sockets.SocketType.Dgram, ProtocolType.Udp);
            socket.Bind(new IPEndPoint(address, 0));
            return true;
        }
        catch (SocketException error)
        {
            return error.SocketErrorCode != SocketError.AddressNotAvailable;
        }
    }
}
