using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Common.Metrics;

/// <summary>The metrics of a logger, from what its loop shows.</summary>
internal static class LoggerMetrics
{
    /// <summary>Adds them.</summary>
    /// <param name="set">Gets them.</param>
    /// <param name="view">What the loop shows.</param>
    public static void AddTo(MetricSet set, LoggerView view)
    {
        set.Add("chorus_loop_round_seconds_max", view.LongestRoundMicros / 1e6);
        foreach (RecordedLog record in view.Records)
            set.Add("chorus_record_commands_total", record.Commands, ("observer", record.Id));
        IReadOnlyList<LoggerStatus> loggers = view.Statuses;
        FindingMetrics.AddTo(set, loggers.SelectMany(LoggerFindings.Of));
        foreach (LoggerStatus logger in loggers)
        {
            (string, string) observer = ("observer", logger.Id!);
            set.Add("chorus_record_recording", logger.Trouble is null, observer);
            set.Add("chorus_record_live", logger.State == "live", observer);
            if (logger.Description is { } log)
                AddRecord(set, observer, log);
        }
    }

    private static void AddRecord(MetricSet set, (string, string) observer, LogDescription log)
    {
        set.Add("chorus_record_first_index", log.FirstIndex, observer);
        set.Add("chorus_record_last_index", log.LastIndex, observer);
        if (log.Following is not { } following)
            return;
        ulong lag = following.CommitIndex > log.LastIndex ? following.CommitIndex - log.LastIndex : 0;
        set.Add("chorus_record_commit_index", following.CommitIndex, observer);
        set.Add("chorus_record_lag_entries", lag, observer);
        GrantMetrics.AddTo(set, log.ClusterId, log.Id, following.Details);
        foreach ((string name, ulong value) in following.Counters)
            set.Add(name, value, observer);
    }
}
