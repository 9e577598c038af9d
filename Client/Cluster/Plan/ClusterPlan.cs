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

/// <summary>One consensus group.</summary>
/// <param name="Founders">The nodes below this number begin the group together; on Kubernetes, three at most.</param>
/// <param name="Hosts">The machines that new servers take in turn; empty unless they are started by ssh.</param>
internal sealed record GroupPlan(int Founders, IReadOnlyList<ClusterHost> Hosts)
{
    /// <summary>The cluster to which the standings of its servers refer; empty until a leader was seen.</summary>
    public string ClusterId { get; init; } = "";

    public static string NameOf(int group) => $"g{group}";

    public ClusterHost? HostAt(int turn) => Hosts.Count == 0 ? null : Hosts[turn % Hosts.Count];
}

/// <summary>Where the servers of a cluster run, and with which settings.</summary>
internal sealed record ClusterPlan
{
    public const string Local = "local";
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
    public IReadOnlyList<GroupPlan> Groups { get; init; } = [];

    /// <summary>How many groups after the first have joined the store. The others are pending.</summary>
    public int JoinedGroups { get; init; }

    /// <summary>Whether the first boot has asked for the groups that have not joined.</summary>
    public bool HasGroupsFromBoot { get; init; }

    /// <summary>The nodes by group and number, and then the Loggers. The numbers may have gaps.</summary>
    public IReadOnlyList<PlannedServer> Servers { get; init; } = [];

    /// <summary>What its Loggers record of other clusters.</summary>
    public IReadOnlyList<GuestRecording> Guests { get; init; } = [];

    /// <summary>What the Loggers of other clusters record of this one.</summary>
    public IReadOnlyList<GuestRecording> Attachments { get; init; } = [];

    /// <summary>The client port of the first node.</summary>
    public int Port { get; init; } = PortDefault;

    /// <summary>The Kafka port of the first node; 0 if the servers have none.</summary>
    public int Kafka { get; init; }

    /// <summary>Whether all ports lie within 100 of <see cref="Port"/>. Not stored: only chaos tests use it.</summary>
    public bool HasCompactPorts { get; init; }

    /// <summary>The flags after <c>--</c>, which <see cref="FlagList"/> divides among the servers.</summary>
    public IReadOnlyList<string> Flags { get; init; } = [];

    /// <summary>Whether a leader was ever seen. Until then, a boot with other options may replace the plan.</summary>
    public bool HasFormed { get; init; }

    /// <summary>Whether the first boot failed for certain. The next boot replaces the plan.</summary>
    public bool IsAbandoned { get; init; }

    /// <summary>Whether data directories existed before the first boot.</summary>
    public bool FoundData { get; init; }

    /// <summary>Whether the tool sets up keys, TLS and tokens: with systemd, and for <c>up -secure</c>.</summary>
    public bool IsSecure { get; init; }

    /// <summary>The keyring of a local cluster; empty without one.</summary>
    public string Keyring { get; init; } = "";

    public string Rsh { get; init; } = "ssh";

    /// <summary>Whether the machines of the Loggers are a guess, because 0.2.0 did not store them.</summary>
    public bool GuessesLoggerHosts { get; init; }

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
    public bool MakesKeys => IsSecure || (Target != TargetKind.Local && !FlagList.IsOn(Flags, "insecure"));

    public bool MakesCertificates => IsSecure && !FlagList.Has(Flags, "tls-cert");

    public bool HasTls => IsSecure || FlagList.Has(Flags, "tls-cert");

    /// <summary>Whether it has several groups, joined or not.</summary>
    public bool IsSharded => Groups.Count > 1;

    public bool HasUnjoinedGroup => JoinedGroups < Groups.Count - 1;

    public IEnumerable<int> GroupNumbers => Enumerable.Range(0, Groups.Count);

    public IEnumerable<ServerProcess> Processes => Servers.Select(server => server.Process);

    public IEnumerable<ServerProcess> Nodes => Processes.Where(process => !process.IsLogger);

    public IEnumerable<ServerProcess> Loggers => Processes.Where(process => process.IsLogger);

    /// <summary>The nodes that begin their group together if all of them are empty.</summary>
    public IEnumerable<ServerProcess> Founders =>
        WithoutOutsiders().Nodes.Where(node => node.Number < Groups[node.Group].Founders);

    /// <summary>The other machines on which a server runs.</summary>
    public IEnumerable<ClusterHost> Machines => Servers.Select(server => server.Host).OfType<ClusterHost>().Distinct();

    public IEnumerable<ServerProcess> ProcessesOn(ClusterHost host) =>
        Servers.Where(server => server.Host?.Host == host.Host).Select(server => server.Process);

    public IEnumerable<ServerProcess> NodesOf(int group) => Nodes.Where(node => node.Group == group);

    public IEnumerable<GuestRecording> GuestsOf(ServerProcess logger) => Guests.Where(guest => guest.Logger == logger);

    public PlannedServer? Find(ServerProcess process) => Servers.FirstOrDefault(server => server.Process == process);

    /// <summary>The number above those of all Loggers, or of all nodes in a server's group.</summary>
    public int NextNumber(ServerProcess like) => Processes
        .Where(other => other.IsLogger == like.IsLogger && other.Group == like.Group)
        .Select(other => other.Number + 1).DefaultIfEmpty().Max();

    /// <summary>This plan with only some of its servers.</summary>
    public ClusterPlan Where(Func<PlannedServer, bool> keeps) => this with { Servers = [.. Servers.Where(keeps)] };

    public ClusterPlan WithoutOutsiders() => Where(server => server.Standing != ServerStanding.Outside);

    /// <summary>This plan with only the servers that the cluster relies on.</summary>
    public ClusterPlan InService() => WithoutOutsiders().Where(server => server.Process.Group <= JoinedGroups);

    /// <summary>This plan with a further server, or with another entry for one that it has.</summary>
    public ClusterPlan With(PlannedServer server) => this with
    {
        Servers =
        [
            .. Servers.Where(other => other.Process != server.Process).Append(server)
                .OrderBy(one => (one.Process.IsLogger, one.Process.Group, one.Process.Number)),
        ],
    };

    /// <summary>This plan with a server, which gets its usual machine and ports if it is new.</summary>
    public ClusterPlan With(ServerProcess process)
    {
        if (Find(process) is not null)
            return this;
        GroupPlan group = Groups[process.Group];
        return With(process.IsLogger
            ? new PlannedServer(
                process, group.HostAt(group.Founders + process.Number), FreeLoggerOffset(UsualOffsetOf(process)))
            : new PlannedServer(process, group.HostAt(process.Number), UsualOffsetOf(process)));
    }

    public ClusterPlan WithStanding(ServerProcess process, ServerStanding standing) =>
        Find(process) is { } server && server.Standing != standing ? With(server with { Standing = standing }) : this;

    /// <summary>This plan once a group holds another cluster, from which none of its servers was removed.</summary>
    /// <param name="group">The group.</param>
    /// <param name="id">The id of that cluster; empty if it has yet to be founded.</param>
    public ClusterPlan WithOtherCluster(int group, string id) => Processes
        .Where(process => process.Group == group)
        .Aggregate(this, (plan, process) => plan.WithStanding(process, ServerStanding.Expected))
        .WithGroup(group, Groups[group] with { ClusterId = id });

    public ClusterPlan Without(ServerProcess process)
    {
        ClusterPlan smaller = Where(server => server.Process != process);
        GroupPlan group = Groups[process.Group];
        if (process.IsLogger || process.Number >= group.Founders)
            return smaller;
        // A later node of that name must not take itself for a founder.
        bool wasHighest = smaller.NextNumber(process) <= process.Number;
        return smaller.WithGroup(process.Group, group with { Founders = wasHighest ? process.Number : 0 });
    }

    public ClusterPlan WithGroup(int number, GroupPlan group) =>
        this with { Groups = [.. Groups.Select((other, index) => index == number ? group : other)] };

    /// <summary>This plan with one more group.</summary>
    /// <param name="count">Its number of nodes.</param>
    /// <param name="hosts">Its machines; if there are none, it continues the turn through those of the first.</param>
    public ClusterPlan WithNewGroup(int count, IReadOnlyList<ClusterHost> hosts)
    {
        if (hosts.Count == 0 && Groups is [{ Hosts: { Count: > 0 } first }, ..])
        {
            int next = Servers.Count(server => first.Contains(server.Host)) % first.Count;
            hosts = [.. first.Skip(next), .. first.Take(next)];
        }
        ClusterPlan plan = this with { Groups = [.. Groups, new GroupPlan(count, hosts)] };
        return plan.WithFirst(count, ServerProcess.Node(0, Groups.Count));
    }

    /// <summary>This plan with the first numbers of the Loggers, or of the nodes in a server's group.</summary>
    public ClusterPlan WithFirst(int count, ServerProcess like) =>
        Enumerable.Range(0, count).Aggregate(this, (plan, number) => plan.With(like with { Number = number }));

    /// <summary>Moves the Loggers' ports apart: in a sharded store, each takes the next ones for every group.</summary>
    public ClusterPlan WithLoggersApart() => this with
    {
        Servers = [.. Servers.Select(server => server with { PortOffset = UsualOffsetOf(server.Process) })],
    };

    /// <summary>The first offset, from a given one on, that no Logger and no guest has.</summary>
    public int FreeLoggerOffset(int from)
    {
        HashSet<int> used =
        [
            .. Servers.Where(server => server.Process.IsLogger).Select(server => server.PortOffset),
            .. Guests.Select(guest => guest.BasePort - Port),
        ];
        return Enumerable.Range(from, used.Count + 1).First(offset => !used.Contains(offset));
    }

    /// <summary>The machine of a process; null for this machine.</summary>
    public ClusterHost? HostOf(ServerProcess process) => Find(process)?.Host;

    /// <summary>One of the ports that a process has, with its machine, as flags take it.</summary>
    public string EndpointOf(ServerProcess process, Func<ServerPorts, int?> portOf) =>
        new HostEndpoint(AddressOf(process), portOf(PortsOf(process)) ?? 0).ToString();

    public string AddressOf(ServerProcess process) => HostOf(process)?.Address ?? Loopback;

    public ServerPorts PortsOf(ServerProcess process)
    {
        int offset = Find(process)!.PortOffset;
        int first = Port + offset;
        if (HasCompactPorts)
            return new(first, first + 20, process.Number == 0 ? Port + 80 : null, first + 40, first + 60, null);
        int? kafka = Kafka > 0 ? Kafka + offset : null;
        return process.IsLogger ? ServerPorts.OfLogger(first, kafka + NodesMax) : ServerPorts.OfNode(first, kafka);
    }

    /// <summary>The ports of a process, with those of its guests.</summary>
    public IEnumerable<int> AllPortsOf(ServerProcess process) =>
        PortsOf(process).All.Concat(GuestsOf(process).SelectMany(guest => guest.Ports.All));

    private int UsualOffsetOf(ServerProcess process) =>
        process.IsLogger && IsSharded ? process.Number * GroupsMax : (process.Group * GroupPorts) + process.Number;
}
