using Chorus.Common.Protocol;

namespace Chorus.Common.Overview;

/// <summary>Finds the Loggers that would take messages with them if they left the cluster.</summary>
internal static class LastCopies
{
    /// <summary>A warning for each of those Loggers.</summary>
    /// <param name="status">The cluster with its Loggers, before the change.</param>
    /// <param name="leaving">The names of the members that leave.</param>
    public static IEnumerable<string> Warnings(ClusterStatus status, IReadOnlyCollection<string> leaving)
    {
        if (TopicStatus.Of(status) is null)
            yield break;
        LoggerStatus[] staying = [.. status.Loggers.Where(logger => !leaving.Contains(logger.Id))];
        foreach (LoggerStatus logger in status.Loggers.Where(logger => leaving.Contains(logger.Id)))
        {
            ulong? history = logger.Counter(LoggerStatus.HistoryMessages);
            if (history == 0 || IsInBucket(logger) || staying.Any(other => history is not null && Has(other, history)))
                continue;
            string what = history is { } count
                ? $"keeps {Plural.Grouped(count, "trimmed message")}"
                : "has not said which trimmed messages it keeps";
            yield return $"{logger.Id} {what}, and may hold the only copy of that history. Do not erase its folder "
                + "before another Logger has copied it. For that, start it again with -join, and add a Logger with "
                + $"-upstream {logger.Id} and without -keep";
        }
    }

    // A larger count proves nothing: that Logger may have heard of one more trim, and yet lack a deleted topic.
    private static bool Has(LoggerStatus other, ulong? history) => other is { State: "live" }
        && other.Counter(LoggerStatus.HistoryMessages) == history && !(other.Counter(LoggerStatus.DamagedFiles) > 0);

    private static bool IsInBucket(LoggerStatus logger) => logger is { State: "live" }
        && logger.Counter(LoggerStatus.RestorableIndex) > 0 && logger.Counter(LoggerStatus.BucketImpaired) == 0;
}
