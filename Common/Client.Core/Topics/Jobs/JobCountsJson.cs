using System.Text.Json.Nodes;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The jobs of a shared consumer, the same in the status, over HTTP and on the command line.</summary>
internal static class JobCountsJson
{
    /// <summary>Adds the field <c>jobs</c> to a shared consumer, and one for its order if it has any.</summary>
    /// <param name="consumer">Gets the field.</param>
    /// <param name="jobs">Null for an ordered consumer.</param>
    /// <param name="logTime">The time in the log; null if it is unknown, so that the wall clock must do.</param>
    public static JsonObject WithJobs(this JsonObject consumer, JobCounts? jobs, DateTimeOffset? logTime = null)
    {
        if (jobs is null)
            return consumer;
        consumer["jobs"] = new JsonObject
        {
            ["waiting"] = jobs.Waiting,
            ["running"] = jobs.Running,
            ["delayed"] = jobs.Delayed,
            ["dead"] = jobs.Dead,
            ["oldest_seconds"] = (long)jobs.AgeOfOldest(logTime ?? DateTimeOffset.UtcNow).TotalSeconds,
        };
        if (jobs.Fifo is { } fifo)
        {
            consumer["fifo"] = new JsonObject
            {
                ["held_partitions"] = fifo.HeldPartitions,
                ["held_by"] = new JsonArray([.. fifo.Holders.Select(JsonOf)]),
            };
        }
        if (jobs.ByKey is { } byKey)
        {
            consumer["order_by_key"] = new JsonObject
            {
                ["held_keys"] = byKey.HeldKeys,
                ["held_by"] = new JsonArray([.. byKey.Holders.Select(JsonOf)]),
                ["jobs_per_key"] = Math.Max(1, byKey.JobsPerKey),
                ["longest"] = new JsonArray([.. byKey.Longest.Select(JsonOf)]),
                ["paused_keys"] = byKey.PausedKeys,
                ["paused"] = new JsonArray([.. byKey.Paused.Select(JsonOf)]),
            };
        }
        return consumer;
    }

    private static JsonObject JsonOf(KeyBacklog backlog) =>
        new() { ["key"] = backlog.Key, ["jobs"] = backlog.Jobs, ["paused"] = backlog.Paused };

    private static JsonObject JsonOf(HoldingJob job)
    {
        var json = new JsonObject
        {
            ["partition"] = job.Partition,
            ["offset"] = job.Offset,
            ["attempt"] = job.Attempts,
            ["behind"] = job.Behind,
        };
        if (job.Key.Length > 0)
            json["key"] = job.Key;
        return json;
    }
}
