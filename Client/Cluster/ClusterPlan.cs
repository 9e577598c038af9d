using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Where the processes of a cluster run.</summary>
internal enum TargetKind
{
    Local,
    Ssh,
    Kubernetes,
}

/// <summary>A machine of a host file.</summary>
/// <param name="Host">The destination for ssh.</param>
/// <param name="Address">Where peers and clients reach the machine.</param>
internal sealed record ClusterHost(string Host, string Address);

/// <summary>A replica or a Logger of a plan.</summary>
internal readonly record struct ServerProcess(bool IsLogger, int Number)
{
    public string Name => $"{(IsLogger ? "log" : "node")}{Number}";

    public static ServerProcess Node(int number) => new(false, number);
}

/// <summary>What <c>boot</c> decided for one consensus group. The other commands read it from the folder.</summary>
internal sealed record ClusterPlan
{
    public const string Local = "local";
    public const string SshPrefix = "ssh:";
    public const string Kubernetes = "k8s";
    public const string Kvstore = "Kvstore";
    public const string DiskStorage = "DiskStorage";
    public const string Logger = "Logger";
    public const int PortDefault = 11000;

    /// <summary>The ports of Loggers begin this far above those of the nodes.</summary>
    public const int NodesMax = 500;

    private const string Loopback = "127.0.0.1";

    /// <summary><c>local</c>, <c>ssh:FILE</c> or <c>k8s</c>.</summary>
    public string On { get; init; } = Local;

    public string Program { get; init; } = Kvstore;

    public int Count { get; init; }

    /// <summary>How many of the nodes, the first ones, begin the cluster together.</summary>
    public int Founders { get; init; }

    public int Loggers { get; init; }

    /// <summary>The client port of the first node.</summary>
    public int Port { get; init; } = PortDefault;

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

    /// <summary>The keyring of a local cluster; empty without one.</summary>
    public string Keyring { get; init; } = "";

    public string Rsh { get; init; } = "ssh";

    public IReadOnlyList<ClusterHost> Hosts { get; init; } = [];

    /// <summary>For each Logger its index in <see cref="Hosts"/>. Empty in plans of 0.2.0.</summary>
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
        _ => TargetKind.Ssh,
    };

    /// <summary>Whether the tool makes CURVE keys: beyond this machine, unless the nodes run with -insecure.</summary>
    public bool MakesKeys => Target != TargetKind.Local && !ServerFlags.IsOn(Flags, "insecure");

    public IEnumerable<ServerProcess> Nodes => Enumerable.Range(0, Count).Select(ServerProcess.Node);

    public IEnumerable<ServerProcess> Processes =>
        Nodes.Concat(Enumerable.Range(0, Loggers).Select(number => new ServerProcess(true, number)));

    /// <summary>The machine of a process; null for this machine.</summary>
    public ClusterHost? HostOf(ServerProcess process)
    {
        if (Hosts.Count == 0)
            return null;
        int index = !process.IsLogger ? process.Number
            : process.Number < LoggerHosts.Count ? LoggerHosts[process.Number]
            : Founders + process.Number;
        return Hosts[index % Hosts.Count];
    }

    /// <summary>A port on the machine of a process, as flags take it.</summary>
    public string EndpointOf(ServerProcess process, int port) => new HostEndpoint(AddressOf(process), port).ToString();

    public string AddressOf(ServerProcess process) => HostOf(process)?.Address ?? Loopback;

    public ServerPorts PortsOf(ServerProcess process)
    {
        int first = Port + process.Number;
        if (HasCompactPorts)
            return new(first, first + 20, process.Number == 0 ? Port + 80 : null, first + 40, first + 60, null);
        return process.IsLogger
            ? new(null, first + 1500, null, first + 3500, first + 5500, first + 7500)
            : new(first, first + 1000, first + 2000, first + 3000, first + 5000, first + 7000);
    }
}

/// <summary>The ports of a process; null where it has none of that kind.</summary>
internal readonly record struct ServerPorts(int? Client, int Raft, int? Join, int Transfer, int Feed, int? Http)
{
    public IEnumerable<int> All => new[] { Client, Raft, Join, Transfer, Feed, Http }.OfType<int>();
}
