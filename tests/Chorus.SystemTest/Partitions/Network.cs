using System.Diagnostics;

namespace Chorus.SystemTest;

/// <summary>
/// A network namespace for each server, on a bridge in the namespace of this process. Its faults only drop or delay
/// packets, so no connection is reset. scripts/system-test gives this process a namespace of its own.
/// </summary>
internal sealed class Network(Programs programs)
{
    private const string Bridge = "bridge0", OwnAddress = "198.18.0.1", UnusedHardwareAddress = "02:00:00:00:00:01";

    private readonly Dictionary<string, Host> _hosts = [];

    public static async Task<Network> CreateAsync(Programs programs, IEnumerable<string> servers)
    {
        var network = new Network(programs);
        await network.RunAsync(
            $"ip link set lo up && ip link add {Bridge} up type bridge && ip addr add {OwnAddress}/24 dev {Bridge}");
        foreach (string server in servers)
            await network.AddAsync(server);
        return network;
    }

    /// <summary>Null for a program that runs in the namespace of this process.</summary>
    public string? AddressOf(string server) => _hosts.GetValueOrDefault(server)?.Address;

    /// <summary>The arguments of env that run a program on the host of a server.</summary>
    public string[] Enter(string server) => ["CHORUS_INSECURE=true", "nsenter", $"--net={_hosts[server].Namespace}"];

    public Task DisconnectAsync(string server) => RunAsync($"ip link set {server} down");

    public Task ReconnectAsync(string server) => RunAsync($"ip link set {server} up");

    /// <summary>Drops the packets between two servers. Both still reach all others.</summary>
    public Task SeparateAsync(string one, string other) =>
        ChangeNeighborsAsync(one, other, "replace", $"lladdr {UnusedHardwareAddress} nud permanent");

    public Task ReuniteAsync(string one, string other) => ChangeNeighborsAsync(one, other, "del", "");

    /// <summary>Limits what a server receives.</summary>
    public Task ThrottleAsync(string server, int kilobitsPerSecond) =>
        RunAsync($"tc qdisc add dev {server} root tbf rate {kilobitsPerSecond}kbit burst 8kb latency 200ms");

    public Task UnthrottleAsync(string server) => RunAsync($"tc qdisc del dev {server} root");

    private async Task AddAsync(string server)
    {
        Process holder = await programs.HoldNamespaceAsync();
        var host = new Host($"198.18.0.{10 + _hosts.Count}", $"/proc/{holder.Id}/ns/net");
        _hosts.Add(server, host);
        await RunAsync($"ip link add {server} master {Bridge} up type veth peer name eth0 netns {holder.Id}");
        await RunAsync(host, $"ip addr add {host.Address}/24 dev eth0 && ip link set eth0 up");
    }

    private async Task ChangeNeighborsAsync(string one, string other, string verb, string arguments)
    {
        await RunAsync(_hosts[one], $"ip neigh {verb} {_hosts[other].Address} dev eth0 {arguments}");
        await RunAsync(_hosts[other], $"ip neigh {verb} {_hosts[one].Address} dev eth0 {arguments}");
    }

    private Task<string> RunAsync(string script) => programs.ToolAsync("sh", "-c", script);

    private Task<string> RunAsync(Host host, string script) =>
        programs.ToolAsync("nsenter", $"--net={host.Namespace}", "sh", "-c", script);

    private sealed record Host(string Address, string Namespace);
}
