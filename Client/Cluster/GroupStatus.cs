using System.Text.Json.Nodes;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>What <c>Client status -o json</c> printed about a group. Reads only fields that 0.2.0 has too.</summary>
/// <param name="json">Its output; null if there was none.</param>
/// <param name="failure">Its error, such as no leader or states that differ; null if it succeeded.</param>
internal sealed class GroupStatus(JsonObject? json, ChorusException? failure)
{
    public string? Leader => (string?)json?["leader"];

    public string? ClusterId => (string?)NodeOf(Leader)?["cluster_id"];

    public ulong? CommitIndex => (ulong?)NodeOf(Leader)?["commit_index"];

    /// <summary>The voters as the leader knows them.</summary>
    public IEnumerable<string> Voters => Items(NodeOf(Leader), "members")
        .Where(member => (string?)member["kind"] == "voter").Select(member => (string)member["id"]!);

    /// <summary>The nodes that run with -inmem.</summary>
    public IEnumerable<string> InMemory =>
        Items(json, "nodes").Where(node => (bool?)node["durable"] == false).Select(node => (string)node["id"]!);

    /// <summary>The error if the nodes and this process disagree about CURVE keys.</summary>
    public ChorusException? KeyRefusal => failure is { Code: "key_refused" } ? failure : null;

    public bool Responds(string node) => NodeOf(node) is not null;

    public bool LoggerResponds(string logger) =>
        Items(json, "loggers").Any(one => (string?)one["id"] == logger && (bool?)one["answers"] == true);

    public string? VersionOf(string node) => (string?)NodeOf(node)?["version"];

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
            _ => null,
        }).OfType<string>();
    }

    private static IEnumerable<JsonNode> Items(JsonNode? owner, string name) =>
        owner?[name]?.AsArray().OfType<JsonNode>() ?? [];

    private JsonNode? NodeOf(string? name) =>
        Items(json, "nodes").FirstOrDefault(node => (string?)node["id"] == name && (bool?)node["answers"] == true);
}
