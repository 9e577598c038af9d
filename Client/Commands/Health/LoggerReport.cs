using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;

namespace Chorus.Client.Commands;

/// <summary>Prints what loggers say of themselves.</summary>
internal static class LoggerReport
{
    /// <summary>Prints what the named loggers answer.</summary>
    public static async Task<int> RunAsync(
        ClusterAccess cluster, Answer answer, IReadOnlyList<string> addresses, bool check)
    {
        IReadOnlyList<LoggerStatus> loggers =
            await LoggerStatus.AskAsync(cluster.Describe, addresses).ConfigureAwait(false);
        if (loggers.FirstOrDefault(logger => logger.Objection.Length > 0) is { } wrong)
            return answer.Fail(new ChorusException(ExitCodes.Unreachable, "wrong_port", wrong.Objection));
        if (!loggers.Any(logger => logger.Answers))
            return answer.Fail(new ChorusException(
                ExitCodes.Unreachable, "unreachable", $"no logger answers at {string.Join(", ", addresses)}",
                "Start the loggers, or name others with -recov host:port,... (the -hrecov of a logger)"));
        IReadOnlyList<Finding> findings = ClusterFindings.Of(loggers);
        answer.Tell(
            string.Join('\n', [.. Lines(loggers), .. FindingLines.Of(findings)]),
            () => new JsonObject { ["loggers"] = StatusJson.Of(loggers), ["findings"] = Finding.Json(findings) });
        return check && FindingLines.CheckFailureOf(findings) is { } failure ? answer.Fail(failure) : ExitCodes.Ok;
    }

    /// <summary>A table, and below it what each Logger and its bucket hold.</summary>
    public static IEnumerable<string> Lines(IReadOnlyList<LoggerStatus> loggers)
    {
        if (loggers.Count == 0)
            return [];
        TextTable table = new(
            "LOGGER", "STATE", "FOLLOWS", "LAST", "COMMIT", "GAPS", "FETCHED", "FAILOVERS", "ADDRESS");
        foreach (LoggerStatus logger in loggers)
            table.Add(
                logger.Id ?? "?", logger.State, logger.Following is { Source.Length: > 0 } at ? at.Source : "-",
                Text(logger.Description?.LastIndex), Text(logger.Following?.CommitIndex),
                Counter(logger, "chorus_follower_gaps_found_total"),
                Counter(logger, "chorus_follower_fetched_records_total"),
                Counter(logger, "chorus_follower_failovers_total"), logger.Address);
        return
        [
            table.ToString(),
            .. from logger in loggers
               where logger.Following is { Notice.Length: > 0 }
               select $"{logger.Id}: {logger.Following!.Notice}",
            .. from logger in loggers
               where Counter(logger, LoggerStatus.BucketLagSeconds) != "-"
               select $"{logger.Id}: {BucketText(logger)}",
            .. from logger in loggers
               where logger is { Description.FirstIndex: > 1, Following: not null }
               select $"{logger.Id}: its record begins at index {Text(logger.Description!.FirstIndex)}"
                   + (logger.Description.SnapshotIndex > 0 ? ", after a snapshot" : ""),
        ];
    }

    private static string BucketText(LoggerStatus logger)
    {
        string lag = $"its bucket is {Counter(logger, LoggerStatus.BucketLagSeconds)} s behind";
        return Counter(logger, LoggerStatus.RestorableIndex) switch
        {
            "-" => lag,
            "0" => "nothing is known to be restorable from its bucket",
            // A Logger that does not record cannot tell how far the cluster is.
            var index when logger.Trouble is not null => $"its bucket is restorable up to index {index}",
            var index => $"{lag}, and restorable up to index {index}",
        };
    }

    private static string Counter(LoggerStatus logger, string name) =>
        logger.Following is { } following && following.Counters.TryGetValue(name, out ulong count) ? Text(count) : "-";

    private static string Text(ulong? number) => number?.ToString(CultureInfo.InvariantCulture) ?? "-";
}
