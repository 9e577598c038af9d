using System.Net;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The command lines of the servers of a plan.</summary>
internal static class ServerFlags
{
    private const string BucketInsecure = "bucket-insecure";
    private const string LoggerKeep = "logger-keep";

    private static readonly string[] Reserved = ["id", "data", "port", "raft", "hjoin", "join", "http"];
    private static readonly string[] LoggerSwitches = ["insecure", "chaos", "auth"];
    private static readonly string[] LoggerValues =
        ["keyring", "zmq", "logformat", "tls-cert", "tls-key", "tls-client-ca"];
    private static readonly string[] BucketValues =
    [
        "bucket", "bucket-endpoint", "bucket-every", "bucket-base", "bucket-keep", "bucket-history", "bucket-cache",
        "bucket-audit", "bucket-addressing", "bucket-sse", LoggerKeep,
    ];

    /// <summary>One line for the first start, a restart and an additional node.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="process">The server to start.</param>
    /// <param name="data">Its data directory, on its machine.</param>
    /// <param name="keyring">Its keyring, on its machine; empty if the tool names none.</param>
    /// <param name="contact">The node through which it joins if it is empty.</param>
    public static List<string> Of(
        ClusterPlan plan, ServerProcess process, string data, string keyring, ServerProcess contact)
    {
        List<string> line = ["-id", process.Name];
        // Debian and Ubuntu resolve a machine's own name to 127.0.1.1, where no other machine could connect.
        bool listensEverywhere =
            plan.Target == TargetKind.Systemd && !IPAddress.TryParse(plan.AddressOf(process), out _);
        void Add(string flag, ServerProcess at, int? port)
        {
            if (port is { } number)
                line.AddRange(flag, listensEverywhere && flag != "-join" ? $"*:{number}" : plan.EndpointOf(at, number));
        }
        ServerPorts ports = plan.PortsOf(process);
        // ProcessScripts recognizes a process by "-logfolder DATA -join" or "-data DATA -port".
        line.AddRange(process.IsLogger ? "-logfolder" : "-data", data);
        Add("-port", process, ports.Client);
        if (plan.HasCompactPorts)
        {
            // Founders must keep the default distances between their ports, so the first node begins alone.
            Add("-join", ServerProcess.Node(0), process.Number == 0 ? null : plan.PortsOf(ServerProcess.Node(0)).Join);
            Add("-hrecov", process, ports.Transfer);
            Add("-feed", process, ports.Feed);
        }
        else
        {
            Add("-join", contact, plan.PortsOf(contact).Join);
            int founders = process.IsLogger ? 0 : plan.Groups[process.Group].Founders;
            foreach (ServerProcess founder in plan.NodesOf(process.Group).Take(founders))
                line.AddRange("-peer", $"{founder.Name}={plan.EndpointOf(founder, plan.PortsOf(founder).Raft)}");
        }
        Add("-raft", process, ports.Raft);
        Add("-hjoin", process, ports.Join);
        Add("-http", process, ports.Http);
        Add("-kafka", process, ports.Kafka);
        if (listensEverywhere)
            line.AddRange("-advertise", plan.AddressOf(process));
        if (keyring.Length > 0 && !Has(plan.Flags, "keyring"))
            line.AddRange("-keyring", keyring);
        line.AddRange(process.IsLogger ? ForLoggers(plan) : ForNodes(plan));
        return line;
    }

    /// <summary>
    /// What precedes the command: with the tool's keyring, <c>-auth</c> unless the user has set it. It is a variable,
    /// because an upgrade may go back to 0.2.0, which refuses the flag.
    /// </summary>
    public static string[] EnvironmentOf(ClusterPlan plan) =>
        plan.MakesKeys && !Has(plan.Flags, "auth") ? ["env", $"{Flag.VariableOf("auth")}=true"] : [];

    /// <summary>The same for one server. A Logger may also get <c>-unattended</c>.</summary>
    public static string[] EnvironmentOf(ClusterPlan plan, ServerProcess process) =>
        process.IsLogger && IsUnattended(plan)
            ? ["env", $"{Flag.VariableOf("unattended")}=true", .. EnvironmentOf(plan).Skip(1)]
            : EnvironmentOf(plan);

    /// <summary>Whether Loggers get <c>-unattended</c>. Data that is older than the plan is not put at risk.</summary>
    public static bool IsUnattended(ClusterPlan plan) =>
        plan is { IsUnattended: true, FoundData: false } && ValueOf(plan.Flags, LoggerKeep) != "all";

    /// <summary>What a browser needs for the live page, as a remark after its address.</summary>
    public static string PageNeeds(ClusterPlan plan) =>
        EnvironmentOf(plan).Length == 0 && !IsOn(plan.Flags, "auth") ? ""
        : plan.MakesKeys && !plan.HasTls ? " (needs a token, and -tls-cert on the servers)"
        : " (needs a token)";

    /// <summary>Refuses the flags that have another value on every node, which the tool sets.</summary>
    public static void RefuseReserved(IReadOnlyList<string> flags)
    {
        if (Has(flags, "kafka"))
            throw ChorusException.Usage("-kafka cannot follow --", "Write -kafka 9092 before it");
        foreach (string name in Reserved.Where(name => Has(flags, name)))
            throw ChorusException.Usage($"-{name} cannot follow --: it is set for each node", "Leave it out");
    }

    /// <summary>The flags of a Logger, most of which it shares with the nodes.</summary>
    public static IEnumerable<string> ForLoggers(ClusterPlan plan) =>
    [
        .. LoggerSwitches.Where(name => IsOn(plan.Flags, name)).Select(name => $"-{name}"),
        .. from name in LoggerValues
           let value = ValueOf(plan.Flags, name)
           where value is not null
           select $"-{name}={value}",
        .. from name in BucketValues
           let value = ValueOf(plan.Flags, name)
           where value is not null
           select $"-{(name == LoggerKeep ? "keep" : name)}={value}",
        .. IsOn(plan.Flags, BucketInsecure) ? [$"-{BucketInsecure}"] : (string[])[],
        .. OriginsOf(plan.Flags).Select(origin => $"-http-origin={origin}"),
        .. plan.IsSharded ? ["-shards"] : (string[])[],
    ];

    /// <summary>The flags of a node: all but those that only Loggers have.</summary>
    public static List<string> ForNodes(ClusterPlan plan)
    {
        List<string> flags = [];
        for (int i = 0; i < plan.Flags.Count; i++)
        {
            string[] parts = plan.Flags[i].Split(['=', ':'], 2);
            string name = parts[0].StartsWith('-') ? parts[0].TrimStart('-') : "";
            bool isNextItsValue = name != BucketInsecure || bool.TryParse(plan.Flags.ElementAtOrDefault(i + 1), out _);
            if (name != BucketInsecure && !BucketValues.Contains(name))
                flags.Add(plan.Flags[i]);
            else if (parts.Length == 1 && isNextItsValue)
                i++;
        }
        return flags;
    }

    /// <summary>
    /// The flags after an upgrade. They replace the present ones, but a setting of the bucket without <c>-bucket</c>,
    /// which a Logger would refuse, changes only that setting.
    /// </summary>
    public static IReadOnlyList<string> Replace(IReadOnlyList<string> present, IReadOnlyList<string> wanted)
    {
        bool hasSetting = BucketValues.Any(name => name != LoggerKeep && Has(wanted, name));
        if (!hasSetting || Has(wanted, "bucket") || !Has(present, "bucket"))
            return wanted;
        return
        [
            .. wanted,
            .. from name in BucketValues
               where Has(present, name) && !Has(wanted, name)
               select $"-{name}={ValueOf(present, name)}",
            .. IsOn(present, BucketInsecure) && !Has(wanted, BucketInsecure) ? [$"-{BucketInsecure}"] : (string[])[],
        ];
    }

    /// <summary>The names of the flags that one list has and another lacks.</summary>
    public static string[] Dropped(IReadOnlyList<string> before, IReadOnlyList<string> after) =>
    [
        .. before.Where(word => word.StartsWith('-')).Select(word => word.Split(['=', ':'], 2)[0])
            .Where(flag => !Has(after, flag.TrimStart('-'))),
    ];

    /// <summary>Refuses flags that no server of a plan would get.</summary>
    public static void RefuseUnused(ClusterPlan plan) => FlagChecks.Require(
        plan.Loggers > 0 || ForNodes(plan).Count == plan.Flags.Count, "-bucket and -logger-keep are flags of Loggers",
        "Add -loggers 1 before --");

    /// <summary>Refuses flags that contradict what the tool sets up for a secure cluster.</summary>
    public static void RefuseInsecure(ClusterPlan plan)
    {
        if (!plan.IsSecure)
            return;
        string[] own = ["insecure", "auth", "keyring", "as", "advertise", "kafka-advertise"];
        foreach (string name in own.Where(name => Has(plan.Flags, name)))
        {
            throw ChorusException.Usage(
                $"-{name} cannot follow --: the tool sets up the keys, tokens and addresses of this cluster",
                "Leave it out");
        }
        FlagChecks.Require(
            Has(plan.Flags, "tls-cert") == Has(plan.Flags, "tls-key"), "-tls-cert and -tls-key need each other");
    }

    /// <summary>All values of <c>-http-origin</c>, which may be repeated.</summary>
    public static IEnumerable<string> OriginsOf(IReadOnlyList<string> flags) =>
        FindAll(flags, "http-origin").Select(found => found.Attached ?? found.Next).OfType<string>();

    public static bool Has(IReadOnlyList<string> flags, string name) => Find(flags, name) is not null;

    /// <summary>Whether a switch is given and not turned off.</summary>
    public static bool IsOn(IReadOnlyList<string> flags, string name) => Find(flags, name) switch
    {
        null => false,
        { Attached: { } value } => Flag.ParseSwitch($"-{name}", value),
        { Next: var next } => !bool.TryParse(next, out bool isOn) || isOn,
    };

    public static string? ValueOf(IReadOnlyList<string> flags, string name) =>
        Find(flags, name) is { } found ? found.Attached ?? found.Next : null;

    private static (string? Attached, string? Next)? Find(IReadOnlyList<string> flags, string name) =>
        FindAll(flags, name).ToArray() is [var first, ..] ? first : null;

    private static IEnumerable<(string? Attached, string? Next)> FindAll(IReadOnlyList<string> flags, string name)
    {
        for (int i = 0; i < flags.Count; i++)
        {
            string[] parts = flags[i].Split(['=', ':'], 2);
            if (parts[0] == $"-{name}" || parts[0] == $"--{name}")
                yield return (parts.ElementAtOrDefault(1), flags.ElementAtOrDefault(i + 1));
        }
    }
}
