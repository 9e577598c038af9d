using System.Net;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Where a server finds its files, on its machine.</summary>
/// <param name="Data">Its data directory.</param>
/// <param name="Credentials">The folder with <c>keys</c> and <c>tls</c>.</param>
/// <param name="Guests">The folder that has such a folder for each guest.</param>
internal sealed record ServerPaths(string Data, string Credentials, string Guests = "");

/// <summary>The command lines of the servers of a plan.</summary>
internal static class ServerFlags
{
    /// <summary>One line for the first start, a restart and an additional server.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="process">The server to start.</param>
    /// <param name="paths">Its files.</param>
    /// <param name="contact">The node through which it joins if it is empty.</param>
    public static List<string> Of(ClusterPlan plan, ServerProcess process, ServerPaths paths, ServerProcess contact)
    {
        List<string> line = [];
        List<string> given = SharedBy(plan, process);
        GuestRecording[] guests = [.. plan.GuestsOf(process)];
        ServerPorts ports = plan.PortsOf(process);
        string address = plan.AddressOf(process);
        // Debian and Ubuntu resolve a machine's own name to 127.0.1.1, where no other machine could connect.
        bool listensEverywhere = plan.IsSecure && !IPAddress.TryParse(address, out _);

        // A Logger with guests takes lists, in which its own cluster comes first.
        void Add(string flag, string own, Func<GuestRecording, string> ofGuest)
        {
            string[] values = [own, .. guests.Select(ofGuest)];
            if (values.Any(value => value.Length > 0))
                line.AddRange(flag, string.Join(',', values));
        }
        string Listener(int? port) => port switch
        {
            null => "",
            _ when listensEverywhere => $"*:{port}",
            _ => new HostEndpoint(address, port.Value).ToString(),
        };
        void Listen(string flag, Func<ServerPorts, int?> portOf) =>
            Add(flag, Listener(portOf(ports)), guest => Listener(portOf(guest.Ports)));
        string JoinOf(ServerProcess node) => plan.EndpointOf(node, one => one.Join);

        Add("-id", process.Name, guest => guest.Name);
        // processes.sh recognizes a process by "-logfolder DATA -join" or "-data DATA -port".
        line.AddRange(process.IsLogger ? "-logfolder" : "-data", paths.Data);
        Listen("-port", one => one.Client);
        if (plan.HasCompactPorts)
        {
            // Founders must keep the default distances between their ports, so the first node begins alone.
            if (process.Number > 0)
                line.AddRange("-join", JoinOf(ServerProcess.Node(0)));
            Listen("-hrecov", one => one.Transfer);
            Listen("-feed", one => one.Feed);
        }
        else
        {
            Add("-join", JoinOf(contact), guest => guest.Join);
            IEnumerable<ServerProcess> founders = process.IsLogger ? [] : plan.Founders;
            foreach (ServerProcess founder in founders.Where(node => node.Group == process.Group))
                line.AddRange("-peer", $"{founder.Name}={plan.EndpointOf(founder, one => one.Raft)}");
        }
        Listen("-raft", one => one.Raft);
        Listen("-hjoin", one => one.Join);
        Listen("-http", one => one.Http);
        Listen("-kafka", one => one.Kafka);
        if (listensEverywhere)
            line.AddRange("-advertise", address);
        string keyring = plan.MakesKeys ? $"{paths.Credentials}/keys" : plan.Keyring;
        if (!FlagList.Has(given, "keyring"))
            Add("-keyring", keyring, guest => $"{paths.Guests}/{guest.Name}/keys");
        if (plan.IsSecure)
        {
            string file = ClusterCertificates.FileOf(address);
            string Own(string flag) => FlagList.ValueOf(plan.Flags, flag) ?? $"{paths.Credentials}/{file}";
            string OfGuest(string name, string path) => path.Length > 0 ? path : $"{paths.Guests}/{name}/{file}";
            Add("-tls-cert", Own("tls-cert"), guest => OfGuest(guest.Name, guest.TlsCertificate));
            Add("-tls-key", Own("tls-key"), guest => OfGuest(guest.Name, guest.TlsKey));
            given = FlagList.Without(given, "tls-cert", "tls-key");
        }
        if (FlagList.ValueOf(given, "upstream") is { } upstream)
        {
            // All Loggers get the flag, including the one that the others are to follow.
            Add("-upstream", upstream == process.Name ? "" : upstream, _ => "");
            given = FlagList.Without(given, "upstream");
        }
        return [.. line, .. given];
    }

    /// <summary>The flags that all nodes, or all Loggers, have in common.</summary>
    public static List<string> SharedBy(ClusterPlan plan, ServerProcess like) => like.IsLogger
        ? [.. FlagList.ForLoggers(plan.Flags), .. plan.IsSharded ? ["-shards"] : (string[])[]]
        : FlagList.ForNodes(plan.Flags);

    /// <summary>
    /// The tool's own settings, as assignments without spaces. They are variables, because an upgrade may go back to a
    /// release that refuses the flags.
    /// </summary>
    public static IEnumerable<string> VariablesOf(ClusterPlan plan)
    {
        if (AddsTokens(plan))
            yield return $"{Flag.VariableOf("auth")}=true";
    }

    public static bool NeedsTokens(ClusterPlan plan)
    {
        if (FlagList.Has(plan.Flags, "auth"))
            return FlagList.IsOn(plan.Flags, "auth");
        return plan.MakesKeys || plan.Keyring.Length > 0 || FlagList.Has(plan.Flags, "keyring");
    }

    private static bool AddsTokens(ClusterPlan plan) => plan.MakesKeys && !FlagList.Has(plan.Flags, "auth");
}
