using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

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
            ["troubles"] = new JsonArray([.. ConsumerFindings.Of(consumer, DateTimeOffset.UtcNow)
                .Select(finding => (JsonNode)finding.Advice)]),
        }.WithJobs(consumer.Jobs))]),
    };
}
