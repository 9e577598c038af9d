using System.Text.Json.Nodes;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The jobs of a shared consumer, the same in the status, over HTTP and on the command line.</summary>
internal static class JobCountsJson
{
    /// <summary>Adds the field <c>jobs</c> to a consumer, if it is a shared one.</summary>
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
        return consumer;
    }
}
