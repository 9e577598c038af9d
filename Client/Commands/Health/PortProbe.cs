using System.Net;
using System.Net.Sockets;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>Whether the ports that members name can be reached from this machine.</summary>
internal sealed record PortProbe
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(4);

    /// <summary>Looks a name up.</summary>
    public Func<string, CancellationToken, Task<IPAddress[]>> LookUp { get; init; } = Dns.GetHostAddressesAsync;

    /// <summary>Connects, and hangs up at once. Throws where that fails.</summary>
    public Func<IPAddress[], int, CancellationToken, Task> Connect { get; init; } = ConnectAsync;

    /// <summary>Tries all ports of all members that answer, at the same time.</summary>
    public async Task<IReadOnlyList<Finding>> LookAsync(ClusterStatus status, CancellationToken stop)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(stop);
        patience.CancelAfter(Patience);
        Task<Finding?>[] looks =
        [
            .. from node in status.Answered
               from port in PortsOf(node.Status!)
               select LookAsync(node.Status!.Id, port.Flag, port.Address, patience.Token),
        ];
        Finding?[] findings = await Task.WhenAll(looks).ConfigureAwait(false);
        stop.ThrowIfCancellationRequested();
        // A name that leads nowhere is one finding, whatever ports it stands before.
        return [.. findings.OfType<Finding>().Distinct()];
    }

    private static IEnumerable<(string Flag, string Address)> PortsOf(Status node)
    {
        if (node.Members.FirstOrDefault(member => member.Member.Id == node.Id)?.Member is { } self)
        {
            yield return ("-port", self.ClientAddress);
            yield return ("-raft", self.PeerAddress);
        }
        yield return ("-hrecov", node.TransferAddress);
        yield return ("-feed", node.FeedAddress);
    }

    private async Task<Finding?> LookAsync(string node, string flag, string address, CancellationToken stop)
    {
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
            return null;
        }
        catch (Exception error) when (error is SocketException or OperationCanceledException)
        {
            return FindingCatalogue.PortUnreachable.At(
                node, $"{node}: {at}, its {flag}, does not accept connections from this machine",
                at.IsLoopback
                    ? $"Only its own machine reaches a loopback address. Run this there, or give {flag} another host"
                    : "Open the port in the firewall for this machine and for all members");
        }
    }

    private static async Task ConnectAsync(IPAddress[] addresses, int port, CancellationToken stop)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(addresses, port, stop).ConfigureAwait(false);
    }
}
