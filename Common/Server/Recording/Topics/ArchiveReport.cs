using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>
/// Adds to a Logger's status how its messages compare with the cluster's. The recorder knows only the log, and a Logger
/// is up to date only if it has both. Thread-safe.
/// </summary>
internal sealed class ArchiveReport(TopicArchive archive)
{
    private readonly ArchiveLag _lag = new(archive);

    /// <summary>Corrects the state, and adds counters.</summary>
    /// <returns>A notice about the lag; empty if there is none.</returns>
    public string AddTo(Following following, ArchiveFreshness freshness)
    {
        // While the log catches up, the messages may all wait for one of its records.
        MessageLag lag = _lag.Measure(freshness, canCopy: archive.IsLoaded && following.State == "live");
        following.Counters[LoggerStatus.FirstCopy] = lag.IsInFirstCopy ? 1ul : 0;
        following.Counters[LoggerStatus.LagMessages] = lag.Messages;
        following.Counters[LoggerStatus.LagSeconds] = (ulong)Math.Ceiling(lag.Micros / 1e6);
        following.Counters[LoggerStatus.StalledSeconds] = (ulong)(lag.StalledMicros / 1_000_000);
        // Only a source tells what is trimmed.
        if (freshness.SilenceMicros is not null)
            following.Counters[LoggerStatus.HistoryMessages] = CountHistory();
        if (!lag.IsBehind)
            return "";
        bool hasLog = following.State == "live";
        if (hasLog)
            following.State = "catching up";
        if (lag.Messages > 0)
            return $"it has yet to copy {Plural.Grouped(lag.Messages, "message")}";
        return hasLog ? "it has not heard from a source which messages it lacks" : "";
    }

    private ulong CountHistory()
    {
        ulong count = 0;
        lock (archive.Lock)
        {
            foreach (ArchivedPartition partition in archive.Partitions.Where(one => !archive.IsCompanion(one.Files)))
            {
                ulong from = partition.KeptFrom is { } kept ? kept + partition.Missing : partition.First;
                ulong until = Math.Min(partition.TrimmedUntil, partition.Next);
                count += until - Math.Min(from, until);
            }
        }
        return count;
    }
}
