using System.Runtime.InteropServices;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>
/// Adds to a Logger's status how its messages compare with the cluster's. The recorder knows only the log, and a Logger
/// is up to date only if it has both. Thread-safe.
/// </summary>
internal sealed class ArchiveReport(TopicArchive archive)
{
    private readonly ArchiveLag _lag = new(archive);
    private History? _history;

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
            following.Counters[LoggerStatus.HistoryMessages] = SumUpHistory().Messages;
        if (!lag.IsBehind)
            return "";
        bool hasLog = following.State == "live";
        if (hasLog)
            following.State = "catching up";
        if (lag.Messages > 0)
            return $"it has yet to copy {Plural.Grouped(lag.Messages, "message")}";
        return hasLog ? "it has not heard from a source which messages it lacks" : "";
    }

    /// <summary>What the Logger tells the leader of its history, given its own status.</summary>
    public HistoryReport ReportHistory(LoggerStatus status)
    {
        if (status.Counter(LoggerStatus.HistoryMessages) is null)
            return default;
        HistoryTraits traits = HistoryTraits.Known;
        string[] troubles = [LoggerStatus.DamagedFiles, LoggerStatus.ArchiveStopped, LoggerStatus.BucketImpaired];
        if (status.State == "live" && !troubles.Any(counter => status.Counter(counter) > 0))
            traits |= HistoryTraits.Sound;
        if (traits.HasFlag(HistoryTraits.Sound) && status.Counter(LoggerStatus.RestorableIndex) > 0)
            traits |= HistoryTraits.InBucket;
        History history = SumUpHistory();
        return new HistoryReport(traits, history.Lacking, history.Deleted);
    }

    // The messages from offset 0 on that neither the archive nor its bucket has.
    private static ulong CountLacking(ArchivedPartition partition) =>
        partition.KeptFrom is { } kept ? kept + partition.Missing : partition.First;

    // A digest is independent of the order of its partitions, and 0 only if it has none.
    private static uint DigestOf(uint? sum) => sum is { } digest ? Math.Max(1, digest) : 0;

    private static uint AddToSum(uint? sum, ArchivedPartition partition)
    {
        ulong end = partition.IsDeleted ? partition.Next : 0;
        ReadOnlySpan<ulong> fields = [partition.Files, (ulong)partition.Number, CountLacking(partition), end];
        return unchecked((sum ?? 0) + Crc32C.Compute(MemoryMarshal.AsBytes(fields)));
    }

    private History SumUpHistory()
    {
        lock (archive.Lock)
        {
            if (_history?.Version == archive.Version)
                return _history;
            ulong messages = 0;
            uint? lacking = null;
            uint? deleted = null;
            foreach (ArchivedPartition partition in archive.Partitions.Where(one => !archive.IsCompanion(one.Files)))
            {
                ulong from = CountLacking(partition);
                ulong until = Math.Min(partition.TrimmedUntil, partition.Next);
                messages += until - Math.Min(from, until);
                if (!partition.IsDeleted && from > 0)
                    lacking = AddToSum(lacking, partition);
                if (partition.IsDeleted && from < partition.Next)
                    deleted = AddToSum(deleted, partition);
            }
            _history = new History(archive.Version, messages, DigestOf(lacking), DigestOf(deleted));
            return _history;
        }
    }

    /// <summary>What one version of the archive has of the messages that the cluster has trimmed.</summary>
    private sealed record History(ulong Version, ulong Messages, uint Lacking, uint Deleted);
}
