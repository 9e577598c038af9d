using System.Net;
using static Chorus.Common.Hosting.FlagChecks;

namespace Chorus.Client.Cluster;

/// <summary>What makes a plan invalid on every target. These checks ask no machine.</summary>
internal static class PlanRules
{
    private static readonly string[] SetForEachNode = ["id", "data", "port", "raft", "hjoin", "join", "http"];
    private static readonly string[] SetForEachLogger =
    [
        "id", "logfolder", "raft", "join", "hrecov", "feed", "http", "kafka", "shards", "keyring", "tls-cert",
        "tls-key", "tls-client-ca",
    ];
    private static readonly string[] SetIfSecure =
        ["insecure", "auth", "keyring", "as", "advertise", "kafka-advertise"];
    private static readonly string[] UnplannedPorts = ["memcached", "cs733"];

    // A server with one of these passes its check, and exits when it is started.
    private static readonly string[] Exiting = ["check-flags", "help", "h", "version"];

    public static void Check(ClusterPlan plan)
    {
        Require(
            plan.Processes.All(process => process.Number < ClusterPlan.NodesMax),
            $"a cluster has at most {ClusterPlan.NodesMax} nodes");
        if (plan.IsSharded)
            CheckGroups(plan);
        if (plan.IsSecure)
            CheckSecureFlags(plan.Flags);
        Require(plan.Kafka == 0 || plan.Program == ClusterPlan.Kvstore, $"-kafka: {plan.Program} has no topics");
        int[] ports = [.. plan.Processes.SelectMany(plan.AllPortsOf)];
        Require(
            plan.Kafka == 0 || ports.Distinct().Count() == ports.Length,
            $"-kafka: the ports from {plan.Kafka} on include one that the cluster uses", "Choose another one");
        Require(
            ports.Max() <= IPEndPoint.MaxPort, $"-port: {plan.Port} needs ports up to {ports.Max()}",
            "Choose a lower one");
    }

    /// <summary>Checks the flags of a command line. Stored ones may outlast the last Logger.</summary>
    public static void CheckNewFlags(ClusterPlan plan, IReadOnlyList<string> flags)
    {
        Require(!FlagList.Has(flags, "kafka"), "-kafka cannot follow --", "Write -kafka 9092 before it");
        Refuse(flags, [.. SetForEachNode, .. SetForEachLogger.Select(OfLoggers)], "it is set for each node");
        Refuse(flags, [.. Exiting, .. Exiting.Select(OfLoggers)], "the servers would exit at once");
        CheckUnplannedPorts(plan, flags);
        string[] ofLoggers = FlagList.Dropped(flags, FlagList.ForNodes(flags));
        string cure = plan switch
        {
            { Attachments: [var attached, ..] } => $"Give them to the owner of {attached.Name}: {attached.OtherFolder}",
            { HasFormed: true } => "Add one with launch log0",
            _ => "Add -loggers 1 before --",
        };
        Require(
            ofLoggers.Length == 0 || plan.Loggers.Any(),
            $"the cluster has no Logger of its own for these flags of Loggers: {string.Join(' ', ofLoggers)}", cure);
    }

    /// <summary>Refuses flags for ports that the tool does not choose, if several nodes would share them.</summary>
    public static void CheckUnplannedPorts(ClusterPlan plan, IReadOnlyList<string> flags)
    {
        foreach (string port in UnplannedPorts.Where(name => FlagList.Has(flags, name)))
        {
            Require(
                plan.Target != TargetKind.Local || plan.Nodes.Count() == 1,
                $"-{port} would give all nodes on this machine the same port",
                "Boot one node, put each on a machine of its own with -on, or start the nodes by hand");
        }
    }

    /// <summary>Refuses Kafka ports at which tokens would travel in the clear.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="cure">How to get TLS on its target.</param>
    public static void RequireTlsForKafka(ClusterPlan plan, string cure) => Require(
        plan.Kafka == 0 || !plan.MakesKeys || plan.HasTls,
        "-kafka needs TLS here, because its clients send a token from other machines",
        $"{cure}, or boot with -- -insecure if the network is trusted");

    private static void CheckGroups(ClusterPlan plan)
    {
        Require(plan.Groups.Count <= ClusterPlan.GroupsMax, $"the tool starts at most {ClusterPlan.GroupsMax} groups");
        Require(
            plan.Processes.All(process => process.Number < ClusterPlan.GroupPorts),
            $"a sharded store has at most {ClusterPlan.GroupPorts} nodes in a group, and as many Loggers");
        Require(
            plan.Program == ClusterPlan.Kvstore,
            $"{plan.Program} cannot be sharded: only Kvstore can have several groups");
        Require(
            plan.Guests.Count + plan.Attachments.Count == 0,
            "a sharded store cannot share a Logger with another cluster", "Give each a Logger of its own");
    }

    private static void CheckSecureFlags(IReadOnlyList<string> flags)
    {
        Refuse(
            flags, [.. SetIfSecure, .. SetIfSecure.Select(OfLoggers)],
            "the tool sets up the keys, tokens and addresses of this cluster");
        Require(
            FlagList.Has(flags, "tls-cert") == FlagList.Has(flags, "tls-key"),
            "-tls-cert and -tls-key need each other");
    }

    private static string OfLoggers(string name) => FlagList.LoggerPrefix + name;

    private static void Refuse(IReadOnlyList<string> flags, string[] names, string reason)
    {
        foreach (string name in names)
            Require(!FlagList.Has(flags, name), $"-{name} cannot follow -- or -set: {reason}", "Leave it out");
    }
}
