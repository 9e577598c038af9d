using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Common.Overview;

/// <summary>What the status of a replica says about topics.</summary>
internal static class TopicStatus
{
    /// <summary>The summary; null if the cluster has never had a topic.</summary>
    public static TopicSummary? Of(Status? status) =>
        status is { Topics.IsEmpty: false } ? TopicSummary.Parser.ParseOrNull(status.Topics.Span) : null;

    /// <summary>The summary of the replica that has applied most.</summary>
    public static TopicSummary? Of(ClusterStatus status) =>
        Of(status.Answered.MaxBy(node => node.Status!.AppliedIndex)?.Status);

    /// <summary>What is wrong with the messages of a replica, and what to do; null if nothing is.</summary>
    public static (string Text, string Cure)? TroubleOf(Status status) => Of(status) switch
    {
        { MissingBytes: > 0 and var bytes } => (
            $"lacks {ShardText.Size(bytes)} of messages, and is trying to fetch them",
            "Start the members and Loggers that have them. If none has, its log names the files, and Client topic "
                + "trim gives the messages up"),
        { AtReserve: true, Bytes: var bytes } => (
            "has no disk space left for messages, and refuses publishes while it leads",
            $"Free space on that disk or enlarge it. Trimming or deleting topics frees up to {ShardText.Size(bytes)}"),
        _ => null,
    };

    /// <summary>The same as one line that begins with the replica.</summary>
    public static string? ProblemOf(Status status) =>
        TroubleOf(status) is { } trouble ? $"{status.Id} {trouble.Text}" : null;

    /// <summary>The summary as JSON.</summary>
    public static JsonObject Json(TopicSummary summary) => new()
    {
        ["count"] = summary.Topics,
        ["bytes"] = summary.Bytes,
        ["missing_bytes"] = summary.MissingBytes,
        ["limit_bytes"] = summary.LimitBytes,
        ["room_bytes"] = summary.RoomBytes,
        ["at_reserve"] = summary.AtReserve,
        ["largest"] = new JsonArray([.. summary.Largest.Select(topic => new JsonObject
        {
            ["topic"] = topic.Name,
            ["messages"] = topic.Messages,
            ["bytes"] = topic.Bytes,
            ["published"] = topic.Published,
        })]),
        ["lags"] = new JsonArray([.. summary.Lags.Select(consumer => new JsonObject
        {
            ["topic"] = consumer.Topic,
            ["consumer"] = consumer.Consumer,
            ["lag"] = consumer.Lag,
            ["members"] = consumer.Members,
            ["troubles"] = new JsonArray([.. ConsumerTroubles.Of(consumer, DateTimeOffset.UtcNow)
                .Select(trouble => (JsonNode)$"{trouble.Text}. {trouble.Cure}")]),
        }.WithJobs(consumer.Jobs))]),
    };
}
