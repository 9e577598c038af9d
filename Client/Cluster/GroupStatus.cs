using System.Text.Json.Nodes;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;

namespace Chorus.Client.Cluster;

/// <summary>What <c>Client status -o json</c> printed about a group.</summary>
/// <param name="json">Its output; null if there was none.</param>
/// <param name="failure">Its error, such as no leader or states that differ; null if it succeeded.</param>
internal sealed class GroupStatus(JsonObject? json, ChorusException? failure)
{
    // A node reports a member as silent only after 2.5 seconds, so until then it seems to hear everyone.
    private const ulong SecondsUntilLinksShow = 3;

    // Only these weaken the majority. Others, such as a disk at its reserve, must not keep an operator from upgrading.
    private static readonly FindingKind[] VoterTroubles =
    [
        FindingCatalogue.VoterNotReplicating, FindingCatalogue.NotHeardByLeader, FindingCatalogue.ReplicaStarting,
        FindingCatalogue.ReadsStalled,
    ];

    public string? Leader => (string?)json?["leader"];

    public string? ClusterId => (string?)NodeOf(Leader)?["cluster_id"];

    public ulong? CommitIndex => (ulong?)NodeOf(Leader)?["commit_index"];

    /// <summary>How far the time of the log is behind the clocks of a majority of the voters.</summary>
    public TimeSpan LogLag => TimeSpan.FromMilliseconds(
        Voters.Select(voter => (long?)NodeOf(voter)?["clock_ahead_ms"] ?? 0).OrderDescending()
            .ElementAtOrDefault(Voters.Count() / 2));

    /// <summary>The voters as the leader knows them.</summary>
    public IEnumerable<string> Voters => Items(NodeOf(Leader), "members")
        .Where(member => (string?)member["kind"] == "voter").Select(member => (string)member["id"]!);

    /// <summary>The nodes that run with -inmem.</summary>
    public IEnumerable<string> InMemory =>
        Items(json, "nodes").Where(node => (bool?)node["durable"] == false).Select(node => (string)node["id"]!);

    /// <summary>The error if the nodes and this process disagree about CURVE keys.</summary>
    public ChorusException? KeyRefusal => failure is { Code: "key_refused" } ? failure : null;

    public bool LoggerResponds(string logger) =>
        Items(json, "loggers").Any(one => (string?)one["id"] == logger && (bool?)one["answers"] == true);

    /// <summary>Why a Logger's bucket has refused it since its start; null if it has not.</summary>
    public string? BucketRefusalOf(string logger)
    {
        JsonNode? counters = Items(json, "loggers").FirstOrDefault(one => (string?)one["id"] == logger)?["counters"];
        if ((ulong?)counters?[LoggerStatus.BucketRefused] is not > 0)
            return null;
        return MessagesOf(FindingCatalogue.BucketImpaired, logger).FirstOrDefault($"the bucket refuses {logger}");
    }

    /// <summary>Whether a Logger reports an earlier release than the leader.</summary>
    public bool IsLoggerOlder(string logger)
    {
        static Version? ReleaseOf(JsonNode? server) =>
            Version.TryParse($"{server?["version"]}".Split('-', '+')[0], out Version? release) ? release : null;
        return ReleaseOf(Items(json, "loggers").FirstOrDefault(one => (string?)one["id"] == logger)) is { } own
            && own < ReleaseOf(NodeOf(Leader));
    }

    public string? VersionOf(string node) => (string?)NodeOf(node)?["version"];

    /// <summary>Whether a node does not respond, or has a finding by which the group cannot rely on it.</summary>
    public bool IsInTrouble(string node) => NodeOf(node) is null || FindingsAbout(node).Any();

    /// <summary>Whether a node is at either end of a link between voters that carries nothing.</summary>
    public bool HasBrokenLink(string node) =>
        BrokenLinks([.. Voters]).Any(link => link.Listener == node || link.Speaker == node);

    /// <summary>Why the group cannot rely on some nodes; empty if it can.</summary>
    /// <param name="nodes">Their names.</param>
    /// <param name="index">What they must have applied.</param>
    public IEnumerable<string> Problems(IEnumerable<string> nodes, ulong index)
    {
        if (failure is not null || CommitIndex is null)
            return [failure?.Message ?? "the cluster has no leader"];
        return nodes.Select(name => NodeOf(name) switch
        {
            null => $"{name} does not respond",
            var node when (string?)node["repair"] is { Length: > 0 } repair => $"{name}: {repair}",
            var node when (bool?)node["disk_full"] == true => $"the disk of {name} is full",
            var node when (bool?)node["disk_hangs"] == true => $"the disk of {name} does not respond",
            var node when (string?)node["leader"] != Leader => $"{name} does not follow {Leader}",
            var node when (ulong?)node["applied_index"] < index =>
                $"{name} has applied {node["applied_index"]} of {index} entries",
            // The findings report a silence only after some seconds.
            _ when !IsHeard(name) => $"the leader {Leader} does not hear {name}",
            _ => FindingsAbout(name).FirstOrDefault(),
        }).OfType<string>().Concat(GroupProblems([.. nodes]));
    }

    private bool IsHeard(string node) => node == Leader || !Items(NodeOf(Leader), "members")
        .Any(member => (string?)member["id"] == node && (bool?)member["recently_active"] == false);

    private IEnumerable<string> FindingsAbout(string node) =>
        VoterTroubles.SelectMany(kind => MessagesOf(kind, node));

    // The node that restarts next may be the cause, and its restart the cure. So only what concerns the others counts.
    private IEnumerable<string> GroupProblems(string[] nodes)
    {
        if (nodes.Any(name => name == Leader))
        {
            foreach (string message in MessagesOf(FindingCatalogue.CommitsHang, node: null))
                yield return message;
        }
        else if (nodes.FirstOrDefault(name => (ulong?)NodeOf(name)?["uptime_s"] < SecondsUntilLinksShow) is { } started)
        {
            yield return $"{started} has just started";
        }
        foreach ((string listener, string speaker) in BrokenLinks(nodes))
            yield return $"{listener} does not hear from {speaker}";
    }

    private IEnumerable<(string Listener, string Speaker)> BrokenLinks(string[] nodes) =>
        from listener in nodes
        from member in Items(NodeOf(listener), "members")
        let speaker = $"{member["id"]}"
        where (ulong?)member["silent_ms"] > 0 && nodes.Contains(speaker)
        select (listener, speaker);

    // Null stands for the whole group. Other groups do not affect this group's majority.
    private IEnumerable<string> MessagesOf(FindingKind kind, string? node) =>
        from finding in Items(json, "findings")
        where (string?)finding["code"] == kind.Code && (string?)finding["node"] == node && finding["group"] is null
        select $"{finding["message"]}";

    private static IEnumerable<JsonNode> Items(JsonNode? owner, string name) =>
        owner?[name]?.AsArray().OfType<JsonNode>() ?? [];

    private JsonNode? NodeOf(string? name) =>
        Items(json, "nodes").FirstOrDefault(node => (string?)node["id"] == name && (bool?)node["answers"] == true);
}
