using System.Net;
using System.Net.Sockets;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Client.Commands;

/// <summary>Whether the ports that members name can be used from this machine.</summary>
internal sealed record PortProbe
{
    /// <summary>How long all ports have to respond.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(4);

    /// <summary>Looks a name up.</summary>
    public Func<string, CancellationToken, Task<IPAddress[]>> LookUp { get; init; } = Dns.GetHostAddressesAsync;

    /// <summary>Connects, and hangs up at once. Throws where that fails.</summary>
    public Func<IPAddress[], int, CancellationToken, Task> Connect { get; init; } = ConnectAsync;

    /// <summary>Makes the first request of a port's protocol.</summary>
    public Func<IPAddress[], HostEndpoint, AdvertisedPort, CancellationToken, Task<PortFault?>> Speak { get; init; } =
        ProtocolProbe.TryAsync;

    /// <summary>Tries all ports of all members that answer, at the same time.</summary>
    public async Task<IReadOnlyList<Finding>> LookAsync(ClusterStatus status, CancellationToken stop)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(stop);
        patience.CancelAfter(Patience);
        Target[] targets =
            [.. status.Answered.SelectMany(node => PortsOf(node.Status!)), .. status.Loggers.SelectMany(PortsOf)];
        Task<Finding?>[] looks = [.. targets.Select(target => LookAsync(target, patience.Token))];
        Finding?[] findings = await Task.WhenAll(looks).ConfigureAwait(false);
        stop.ThrowIfCancellationRequested();
        // A name that leads nowhere is one finding, whatever ports it stands before.
        return [.. findings.OfType<Finding>().Distinct()];
    }

    private static IEnumerable<Target> PortsOf(Status node)
    {
        Member self = node.Members.FirstOrDefault(member => member.Member.Id == node.Id)?.Member ?? new Member();
        ServerDetails details = FindingCodec.DecodeDetails(node.Details);
        return
        [
            new(node.Id, "-port", self.ClientAddress),
            new(node.Id, "-raft", self.PeerAddress),
            new(node.Id, "-hrecov", node.TransferAddress),
            new(node.Id, "-feed", node.FeedAddress),
            new(node.Id, "-hjoin", HostEndpoint.ForOthers(node.JoinAddress, self.ClientAddress)),
            .. PortsOf(node.Id, details, self.ClientAddress),
        ];
    }

    private static IEnumerable<Target> PortsOf(LoggerStatus logger)
    {
        if (logger is not { Id: { } id, Following: { } following })
            return [];
        Member? self = logger.Description?.Members.FirstOrDefault(member => member.Id == id);
        return
        [
            new(id, "-feed", self is null ? "" : MemberAddresses.FeedOf(self)),
            .. PortsOf(id, FindingCodec.DecodeDetails(following.Details), logger.Address),
        ];
    }

    private static IEnumerable<Target> PortsOf(string node, ServerDetails details, string nodeAddress) =>
        from port in details.Ports
        let address = port.Flag == ProtocolProbe.KafkaFlag
            ? port.Address
            : HostEndpoint.ForOthers(port.Address, nodeAddress)
        select new Target(node, port.Flag, address, port);

    private async Task<Finding?> LookAsync(Target target, CancellationToken stop)
    {
        (string node, string flag, string address, AdvertisedPort? protocol) = target;
        if (!HostEndpoint.TryParse(address, out HostEndpoint at, out _))
            return null;
        IPAddress[] found;
        try
        {
            found = await LookUp(at.Host, stop).ConfigureAwait(false);
        }
        catch (Exception error) when (error is SocketException or OperationCanceledException)
        {
            return FindingCatalogue.NameNotResolved.At(
                node, $"{node}: the name {at.Host} does not resolve on this machine",
                "Add it to DNS, or start the node with an -advertise name that all machines can resolve");
        }
        try
        {
            await Connect(found, at.Port, stop).ConfigureAwait(false);
        }
        catch (Exception error) when (error is SocketException or OperationCanceledException)
        {
            return FindingCatalogue.PortUnreachable.At(
                node, $"{node}: {at}, its {flag}, does not accept connections from this machine",
                CureOfUnreachable(flag, at));
        }
        if (protocol is null)
            return null;
        return await Speak(found, at, protocol, stop).ConfigureAwait(false) is { } fault
            ? FindingCatalogue.PortUnusable.At(node, $"{node}: {at}, its {flag}, {fault.Cause}", fault.Cure)
            : null;
    }

    private static string CureOfUnreachable(string flag, HostEndpoint at)
    {
        if (flag == ProtocolProbe.KafkaFlag)
            return "Kafka's clients are sent there. Correct -kafka-advertise, or open the port in the firewall";
        return at.IsLoopback
            ? $"Only its own machine reaches a loopback address. Run this there, or give {flag} another host"
            : "Open the port in the firewall for this machine and for all members";
    }

    private static async Task ConnectAsync(IPAddress[] addresses, int port, CancellationToken stop)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(addresses, port, stop).ConfigureAwait(false);
    }

    private sealed record Target(string Node, string Flag, string Address, AdvertisedPort? Protocol = null);
}
