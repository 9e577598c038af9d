using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Where the processes of a cluster run.</summary>
internal enum TargetKind
{
    Local,
    Ssh,
    Systemd,
    Kubernetes,
}

/// <summary>A machine of a host file.</summary>
/// <param name="Host">The destination for ssh.</param>
/// <param name="Address">Where peers and clients reach the machine.</param>
internal sealed record ClusterHost(string Host, string Address);

/// <summary>A replica or a Logger of a plan. A Logger joins the first group, and finds the others.</summary>
internal readonly record struct ServerProcess(bool IsLogger, int Number, int Group = 0)
{
    /// <summary>Unique across groups, because they share one keyring.</summary>
    public string Name => $"{(Group > 0 ? $"{GroupPlan.NameOf(Group)}-" : "")}{(IsLogger ? "log" : "node")}{Number}";

    public static ServerProcess Node(int number, int group = 0) => new(false, number, group);
}

/// <summary>One consensus group.</summary>
/// <param name="Count">The number of nodes.</param>
/// <param name="Founders">How many of the nodes, the first ones, begin the group together.</param>
/// <param name="Hosts">The machines that its nodes take in turn; empty unless they are started by ssh.</param>
internal sealed record GroupPlan(int Count, int Founders, IReadOnlyList<ClusterHost> Hosts)
{
    public static string NameOf(int group) => $"g{group}";
}

/// <summary>What <c>boot</c> decided. The other commands read it from the folder.</summary>
internal sealed record ClusterPlan
{
    public const string Local = "local";
    public const string SshPrefix = "ssh:";
    public const string SystemdPrefix = "systemd:";
    public const string Kubernetes = "k8s";
    public const string Kvstore = "Kvstore";
    public const string DiskStorage = "DiskStorage";
    public const string Logger = "Logger";
    public const int PortDefault = 11000;
    public const int KafkaPortDefault = 9092;

    /// <summary>The ports of Loggers begin this far above those of the nodes.</summary>
    public const int NodesMax = 500;

    /// <summary>The distance between the ports of two groups, and so the most nodes in each.</summary>
    public const int GroupPorts = 20;

    public const int GroupsMax = NodesMax / GroupPorts;

    private const string Loopback = "127.0.0.1";

    /// <summary><c>local</c>, <c>ssh:FILE</c>, <c>systemd:FILE</c> or <c>k8s</c>.</summary>
    public string On { get; init; } = Local;

    public string Program { get; init; } = Kvstore;

    /// <summary>The folder with the programs; empty for those beside this one.</summary>
    public string Programs { get; init; } = "";

    /// <summary>The groups of a sharded store, or a single one.</summary>
    public required IReadOnlyList<GroupPlan> Groups { get; init; }

    /// <summary>How many groups after the first have joined the store. The others are still to join.</summary>
    public int JoinedGroups { get; init; }

    public int Loggers { get; init; }

    /// <summary>The client port of the first node.</summary>
    public int Port { get; init; } = PortDefault;

    /// <summary>The Kafka port of the first node; 0 if the servers have none.</summary>
    public int Kafka { get; init; }

    /// <summary>Whether all ports lie within 100 of <see cref="Port"/>. Not stored: only chaos tests use it.</summary>
    public bool HasCompactPorts { get; init; }

    /// <summary>Flags for every node.</summary>
    public IReadOnlyList<string> Flags { get; init; } = [];

    /// <summary>Whether a leader was ever seen. Until then, a boot with other options may replace the plan.</summary>
    public bool HasFormed { get; init; }

    /// <summary>Whether the first boot failed for certain. The next boot replaces the plan.</summary>
    public bool IsAbandoned { get; init; }

    /// <summary>Whether data directories existed before the first boot.</summary>
    public bool FoundData { get; init; }

    /// <summary>Whether its Loggers may delete history for room. False in plans from before 0.6.0.</summary>
    public bool IsUnattended { get; init; }

    /// <summary>Whether the tool sets up keys, TLS and tokens: with systemd, and for <c>up -secure</c>.</summary>
    public bool IsSecure { get; init; }

    /// <summary>The keyring of a local cluster; empty without one.</summary>
    public string Keyring { get; init; } = "";

    public string Rsh { get; init; } = "ssh";

    /// <summary>For each Logger its index among the machines of the first group. Empty in plans of 0.2.0.</summary>
    public IReadOnlyList<int> LoggerHosts { get; init; } = [];

    /// <summary>The context of kubectl. Empty in plans of 0.2.0.</summary>
    public string Context { get; init; } = "";

    /// <summary>The value of KUBECONFIG, which gives <see cref="Context"/> its meaning.</summary>
    public string Kubeconfig { get; init; } = "";

    public string Namespace { get; init; } = "";

    /// <summary>The container image; empty for that of the manifests.</summary>
    public string Image { get; init; } = "";

    /// <summary>A folder like <c>deploy/kubernetes</c>; empty for the manifests inside this program.</summary>
    public string Manifests { get; init; } = "";

    /// <summary>Further components of the manifests.</summary>
    public IReadOnlyList<string> Components { get; init; } = [];

    public TargetKind Target => On switch
    {
        Local => TargetKind.Local,
        Kubernetes => TargetKind.Kubernetes,
        _ when On.StartsWith(SystemdPrefix, StringComparison.Ordinal) => TargetKind.Systemd,
        _ => TargetKind.Ssh,
    };

    public bool UsesSsh => Target is TargetKind.Ssh or TargetKind.Systemd;

    /// <summary>Whether the tool makes CURVE keys. Beyond this machine it does, except with -insecure.</summary>
    public bool MakesKeys => IsSecure || (Target != TargetKind.Local && !ServerFlags.IsOn(Flags, "insecure"));

    public bool MakesCertificates => IsSecure && !ServerFlags.Has(Flags, "tls-cert");

    public bool HasTls => IsSecure || ServerFlags.Has(Flags, "tls-cert");

    /// <summary>Whether it has several groups, joined or not.</summary>
    public bool IsSharded => Groups.Count > 1;

    public bool HasUnjoinedGroup => JoinedGroups < Groups.Count - 1;

    public IEnumerable<int> GroupNumbers => Enumerable.Range(0, Groups.Count);

    public IEnumerable<ServerProcess> Nodes => GroupNumbers.SelectMany(NodesOf);

    public IEnumerable<ServerProcess> Processes =>
        Nodes.Concat(Enumerable.Range(0, Loggers).Select(number => new ServerProcess(true, number)));

    /// <summary>The other machines on which a server runs.</summary>
    public IEnumerable<ClusterHost> Machines => Processes.Select(HostOf).OfType<ClusterHost>().Distinct();

    public IEnumerable<ServerProcess> ProcessesOn(ClusterHost host) =>
        Processes.Where(process => HostOf(process)?.Host == host.Host);

    public IEnumerable<ServerProcess> NodesOf(int group) =>
        Enumerable.Range(0, Groups[group].Count).Select(number => ServerProcess.Node(number, group));

    /// <summary>This plan with another number of nodes in one group.</summary>
    public ClusterPlan WithCount(int group, int count) => this with
    {
        Groups =
        [
            .. Groups.Select((one, number) =>
                number == group ? one with { Count = count, Founders = Math.Min(one.Founders, count) } : one),
        ],
    };

    /// <summary>This plan with one more group.</summary>
    /// <param name="count">Its number of nodes.</param>
    /// <param name="hosts">Its machines; if there are none, it continues the turn through those of the first.</param>
    public ClusterPlan WithGroup(int count, IReadOnlyList<ClusterHost> hosts)
    {
        if (hosts.Count == 0 && Groups is [{ Hosts: { Count: > 0 } first }, ..])
        {
            int next = Processes.Count(process => first.Contains(HostOf(process))) % first.Count;
            hosts = [.. first.Skip(next), .. first.Take(next)];
        }
        int founders = Target == TargetKind.Kubernetes ? Math.Min(count, KubernetesManifests.Founders) : count;
        return this with { Groups = [.. Groups, new GroupPlan(count, founders, hosts)] };
    }

    /// <summary>The machine of a process; null for this machine.</summary>
    public ClusterHost? HostOf(ServerProcess process)
    {
        GroupPlan group = Groups[process.Group];
        if (group.Hosts.Count == 0)
            return null;
        int index = !process.IsLogger ? process.Number
            : process.Number < LoggerHosts.Count ? LoggerHosts[process.Number]
            : group.Founders + process.Number;
        return group.Hosts[index % group.Hosts.Count];
    }

    /// <summary>A port on the machine of a process, as flags take it.</summary>
    public string EndpointOf(ServerProcess process, int port) => new HostEndpoint(AddressOf(process), port).ToString();

    public string AddressOf(ServerProcess process) => HostOf(process)?.Address ?? Loopback;

    public ServerPorts PortsOf(ServerProcess process)
    {
        // A Logger of a sharded store takes the next ports for each further group.
        int step = process.IsLogger && IsSharded ? GroupsMax : 1;
        int first = Port + (process.Group * GroupPorts) + (process.Number * step);
        if (HasCompactPorts)
            return new(first, first + 20, process.Number == 0 ? Port + 80 : null, first + 40, first + 60, null);
        int? kafka = Kafka > 0 ? Kafka + first - Port : null;
        return process.IsLogger
            ? new(null, first + 1500, null, first + 3500, first + 5500, first + 7500, kafka + NodesMax)
            : new(first, first + 1000, first + 2000, first + 3000, first + 5000, first + 7000, kafka);
    }
}

/// <summary>The ports of a process; null where it has none of that kind.</summary>
internal readonly record struct ServerPorts(
    int? Client, int Raft, int? Join, int Transfer, int Feed, int? Http, int? Kafka = null)
{
    public IEnumerable<int> All => new[] { Client, Raft, Join, Transfer, Feed, Http, Kafka }.OfType<int>();
}
