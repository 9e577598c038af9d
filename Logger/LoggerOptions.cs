using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Kafka.Hosts;
using Chorus.Raft;
using static Chorus.Common.Hosting.FlagChecks;

namespace Chorus.Logger;

/// <summary>What the command line of Logger says.</summary>
internal sealed record LoggerOptions
{
    /// <summary>Most clusters that one process observes.</summary>
    public const int ClustersMax = 64;

    /// <summary>The clusters, in the order of the flags, and how they are recorded.</summary>
    public required LoggerHostOptions Host { get; init; }

    /// <summary>What the start logs about the command line; null: there was none.</summary>
    public StartSettings? Settings { get; init; }

    /// <summary>What is written.</summary>
    public LoggerFormat Format { get; init; }

    /// <summary>Whether listening beyond loopback, where anybody may connect, is wanted.</summary>
    public bool Insecure { get; init; }

    /// <summary>
    /// How far the process stands back while the processors are busy: a nice value, 0 to 19; 0: not at all.
    /// </summary>
    public int Nice { get; init; }

    /// <summary>No keyring, one for all clusters, or one for each.</summary>
    public IReadOnlyList<KeyringChoice> Keyrings { get; init; } = [];

    /// <summary>Where HTTP is served: nowhere, at one address for all clusters, or at one for each.</summary>
    public IReadOnlyList<HostEndpoint> Http { get; init; } = [];

    /// <summary>The origins whose pages may use the messages there.</summary>
    public IReadOnlyList<string> HttpOrigins { get; init; } = [];

    /// <summary>Where Kafka's clients connect.</summary>
    public IReadOnlyList<ArchivePort> Kafka { get; init; } = [];

    /// <summary>Where everything is uploaded; null: nowhere.</summary>
    public BucketSettings? Bucket { get; init; }

    /// <summary>The TLS files of the HTTP and Kafka ports: none, one set for all clusters, or one for each.</summary>
    public IReadOnlyList<TlsFiles> Certificates { get; init; } = [];

    /// <summary>The first of them, for what all have in common; null: the ports speak plain text.</summary>
    public TlsFiles? Tls => Certificates is [var first, ..] ? first : null;

    /// <summary>Whether it runs the <see cref="StartCheck"/> instead of recording.</summary>
    public bool OnlyChecks { get; init; }

    /// <summary>Whether those ports require a token.</summary>
    public bool RequiresTokens => Host.Tokens is not (TokenRule.Unneeded or TokenRule.Waived);

    /// <summary>File of the CPU trace; null: none.</summary>
    public string? CpuProfile { get; init; }

    /// <summary>File of the heap report; null: none.</summary>
    public string? MemoryProfile { get; init; }

    /// <summary>How the log is written. Default: as text.</summary>
    public LogForm LogForm { get; init; }

    /// <summary>Whether details go to standard error.</summary>
    public bool Verbose { get; init; }

    /// <summary>Whether only warnings and errors go to standard error.</summary>
    public bool Quiet { get; init; }

    /// <summary>Checks what the flags say together.</summary>
    /// <exception cref="ChorusException">They make no sense; names the flag and what to write.</exception>
    public void Validate()
    {
        Require(!(Verbose && Quiet), "-v and -quiet cannot be used together");
        Require(
            Host.Clusters.Count <= ClustersMax,
            $"-id: {Host.Clusters.Count} clusters are too many for one process",
            $"One Logger observes at most {ClustersMax}; start another for the rest");
        Require(
            Host.FollowsShards != true || Host.Clusters.Count == 1, "-shards needs exactly one name in -id",
            "Name only the home of the store; the other groups are found through its map");
        foreach (LoggerCluster cluster in Host.Clusters)
            ValidateNames(cluster);
        Distinct("-id", cluster => cluster.Id, "Each cluster needs a different observer name");
        Distinct("-logfolder", cluster => Path.GetFullPath(cluster.Folder), "Each cluster needs its own folder");
        ValidateEndpoints();
        RequireAdvertisable(Host.AdvertisedHost);
    }

    private void Distinct(string flag, Func<LoggerCluster, string> value, string cure)
    {
        foreach (IGrouping<string, LoggerCluster> same in Host.Clusters.GroupBy(value))
            Require(same.Count() == 1, $"{flag}: '{same.Key}' is given for {same.Count()} clusters", cure);
    }

    private static void ValidateNames(LoggerCluster cluster)
    {
        const string rule = ReplicaHostOptions.NameRule;
        string id = cluster.Id;
        Require(ReplicaHostOptions.IsName(id, cluster.Folder), $"-id: '{id}' is not a valid node name", rule);
        if (cluster.Upstream is not { Length: > 0 } upstream)
            return;
        Require(NodeId.IsValid(upstream), $"-upstream: '{upstream}' is not a valid node name", rule);
        Require(
            upstream != id,
            $"-upstream: '{id}' cannot follow itself",
            "Name another observer of that cluster, or nothing between the commas");
    }

    private void ValidateEndpoints()
    {
        (string Flag, HostEndpoint Endpoint)[] listeners =
        [
            .. Host.Clusters.Select(cluster => ("-raft", cluster.PeerEndpoint)),
            .. Host.Clusters.Select(cluster => ("-hrecov", cluster.TransferEndpoint)),
            .. Host.Clusters.Select(cluster => ("-feed", cluster.FeedEndpoint)),
        ];
        foreach ((string flag, HostEndpoint endpoint) in listeners)
        {
            Require(
                endpoint.IsLoopback || Keyrings.Count > 0 || Insecure,
                $"{flag}: {endpoint} can be reached from other machines, and connections are neither encrypted nor "
                    + "authenticated",
                "Use CURVE keys (-keyring), add -insecure if the network is trusted, or listen on this machine only, "
                    + $"as in {flag} :{endpoint.Port}");
            Require(
                !endpoint.IsWildcard || Host.AdvertisedHost is not null,
                $"{flag}: {endpoint} means every interface, so other machines cannot tell where to connect",
                "Add -advertise with the host name by which others reach this machine");
        }
        foreach (var same in listeners.GroupBy(listener => listener.Endpoint.Port).Where(group => group.Count() > 1))
        {
            string flags = string.Join(" and ", same.Select(listener => listener.Flag).Distinct());
            throw ChorusException.Usage(
                $"{flags} name the port {same.Key} {same.Count()} times", "Give each cluster its own ports");
        }
        Require(
            Keyrings.Count <= 1 || Http.Count != 1,
            "-http has one address for clusters with different keyrings, so the callers of one could read the others",
            "Give each cluster its own address, as in -http :18003,:18004");
        Require(
            Certificates.Count <= 1 || Http.Count != 1, "-http has one address for several certificates",
            "Give each cluster its own address, as in -http :18003,:18004");
        HashSet<int> used = [.. listeners.Select(listener => listener.Endpoint.Port)];
        foreach (HostEndpoint at in Http)
            Require(used.Add(at.Port), $"-http: another flag or cluster uses port {at.Port}", "Choose another port");
        if (Tls is not null && Http.Count == 0 && Kafka.Count == 0)
            throw TlsFiles.Unused("-http or -kafka");
        foreach ((_, _, HostEndpoint at, HostEndpoint advertised) in Kafka)
        {
            Require(used.Add(at.Port), $"-kafka: another flag uses port {at.Port}", "Choose a different port");
            Require(
                at.IsLoopback || Insecure || Tls?.ClientCa is not null || (RequiresTokens && Tls is not null),
                $"-kafka: {at} can be reached from other machines, and lacks authentication or encryption",
                "Use -keyring and TLS, add -insecure if the network is trusted, or listen on this machine only, "
                    + $"as in -kafka :{at.Port}");
            Require(
                !advertised.IsWildcard,
                $"-kafka: {advertised} means every interface, so clients cannot be told where to connect",
                "Add -kafka-advertise with the host and port by which they reach this server");
        }
    }
}

/// <summary>What a logger writes.</summary>
internal enum LoggerFormat
{
    /// <summary>Records as they stand in the log.</summary>
    Records = 0,

    /// <summary>The same, and beside it a text for people.</summary>
    Text = 1,
}
