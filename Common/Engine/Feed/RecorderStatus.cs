using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Feed;

/// <summary>
/// Decides whether a recorder is recording and, if not, why. Status, readiness and metrics all show this one report.
/// </summary>
internal sealed class RecorderStatus(
    RecorderOptions options, RecordLog log, LogFollower follower, IClock clock, ILogger logger)
{
    /// <summary>The cause that a removed logger reports.</summary>
    public const string RemovedWhy = "the cluster has removed it";

    /// <summary>The fix for <see cref="RemovedWhy"/>.</summary>
    public const string RemovedCure =
        "Start it again with -join to rejoin: it resumes where it stopped. Or remove its folder, which deletes the "
            + "history that it has recorded";

    /// <summary>The fix for a gap in a record that cannot begin with a snapshot.</summary>
    public const string GapCure = "Start a source that keeps more";

    /// <summary>The fix for a gap in the record of a logger with a bucket.</summary>
    public const string UploadedGapCure =
        "It begins a new log with a snapshot as soon as its bucket has the current one. To begin one without that "
            + "upload, start it with -newrecord";

    private const string DiskFullCure =
        "Make room; it resumes automatically. It leaves up to 512 MiB free for a replica on the same disk, and deletes "
            + "old files only with -bucket or -keep";

    private const string IsolatedCure =
        "Check that a replica is running, and that this machine reaches its feed port; it resumes automatically. "
            + "If it should follow another logger, name that one with -upstream, and check its status";

    private const string MinorityCure =
        "Check that the other replicas are running, and that this machine reaches their feed ports; it resumes "
            + "automatically";

    // Longer than a subscriber needs to leave a stalled source and to try the next one.
    private const long StallMicros = 10_000_000;

    // What a Logger learns through others is older by so much for each. The usual limit leaves room for three of them.
    private const long HopMicros = 1_500_000;
    private const int UsualHops = 3;

    // A record arrives some time after it got its time, so only a large difference is a wrong clock.
    private const long ClockDifferenceMaxMs = 60_000;

    private readonly SlownessWatch _flushes = new(SlownessWatch.SlowFlushMicros);
    private (LogIndex Index, long AheadMs) _clockSample;
    private long _clockAheadMs;
    private LogIndex _commit;
    private RecorderProgress? _progress;
    private bool _wasStalled;
    private bool _wasIsolated;
    private string _notice = "";

    private string ForeignCure =>
        "Start a replica of its own cluster; one may have started without its volume. To record a restored or a new "
            + $"cluster, stop it, move {log.Location} out of its -logfolder, and start it again. Keep that folder, "
            + "which may be the last copy";

    /// <summary>The disk has finished a batch.</summary>
    public void Flushed(long nowMicros) => _flushes.Add(log.LastFlushMicros, nowMicros);

    /// <summary>The present report. Logs what the follower does not log itself.</summary>
    public FollowingReport Report(RecorderMembership membership, RecordBaseFetch? fetch, bool isRemoved, long nowMicros)
    {
        bool isFetching = fetch is { IsActive: true };
        _commit = isFetching ? _commit : follower.Commit;
        _progress ??= new RecorderProgress(log, follower, nowMicros);
        _progress.Watch(membership.Latest, isFetching, nowMicros);
        bool isStalled = nowMicros - _progress.DeliveredAtMicros >= StallMicros;
        bool isIsolated = IsIsolated(_progress, membership.Cycle.Upstreams.Count, nowMicros);
        (string state, string why, string cure) = (isRemoved, fetch) switch
        {
            (true, _) => ("removed", RemovedWhy, RemovedCure),
            _ when log.IsDiskFull => ("disk full", "its disk has no room for the next file", DiskFullCure),
            (_, { Failure.Length: > 0 }) when isFetching || follower.State == FollowerState.Gap =>
                ("fetching snapshot", fetch.Failure, "It retries automatically, also with other sources"),
            _ when isFetching => ("fetching snapshot", "", ""),
            _ when isStalled && follower.Why.Length == 0 => Stall(),
            _ when follower is { State: FollowerState.Searching, Why.Length: > 0, Counters.MessagesForeign: > 0 } =>
                ("searching", follower.Why, ForeignCure),
            _ when isIsolated && follower.Heard.Any(source => source.Role != FeedRole.Logger) => (
                "searching", "it hears only a minority of the voters, which has no leader and no new records",
                MinorityCure),
            _ when isIsolated => (
                "searching", $"it hears only other loggers, which have no new records: {follower.Troubles}",
                follower.Counters.MessagesForeign > 0 ? ForeignCure : IsolatedCure),
            _ => (WordsFor(follower.State), follower.Why, follower.Cure),
        };
        isIsolated &= state == "searching";
        if ((state == "stalled" && !_wasStalled) || (isIsolated && !_wasIsolated))
            logger.RecordStalls(options.Id, log.DurableIndex, why, cure);
        (_wasStalled, _wasIsolated) = (state == "stalled", isIsolated);
        return new FollowingReport
        {
            State = state,
            Why = why,
            Cure = cure,
            Notice = Notice(membership),
            Upstreams = membership.Cycle.Upstreams,
            ContactAgeMicros = nowMicros - _progress.ContactAtMicros,
            HearsOnlyFollowers = _progress.HearsOnlyFollowers,
            ReceiptAgeMicros = nowMicros - _progress.ReceivedAtMicros,
            IsDiskFull = log.IsDiskFull,
            DiskHangs = log.StalledMicros >= StallMicros && !log.IsDiskFull,
            SlowFlushMicros = _flushes.RecentSlowMicros(nowMicros),
            ClockAheadMs = CompareClock(),
            Source = isFetching ? fetch!.Source : follower.Source,
            IsDetoured = follower.Followed is { Role: FeedRole.Logger } source
                && (!source.IsUpstream || source.Answer is { IsDetoured: true }),
            Commit = _commit,
            Counters = [.. follower.Counters.All()],
        };
    }

    // Only a record that has just arrived tells the log's time. The first after an outage is old, so two must agree.
    private long CompareClock()
    {
        if (follower.State != FollowerState.Live || log.LastIndex < follower.HighestCommit)
        {
            _clockSample = (log.LastIndex, 0);
        }
        else if (log.LastIndex != _clockSample.Index)
        {
            long timeMicros = log.HeaderAt(log.LastIndex).TimeMicros;
            long aheadMs = timeMicros == 0 ? 0 : (clock.UnixMicros - timeMicros) / 1_000;
            bool isConfirmed = Math.Min(Math.Abs(aheadMs), Math.Abs(_clockSample.AheadMs)) > ClockDifferenceMaxMs;
            _clockAheadMs = isConfirmed ? aheadMs : 0;
            _clockSample = (log.LastIndex, aheadMs);
        }
        return _clockAheadMs;
    }

    private bool IsIsolated(RecorderProgress progress, int hops, long nowMicros)
    {
        long limitMicros = RecorderProgress.IsolationMicros + (HopMicros * Math.Max(0, hops - UsualHops));
        return follower.State is FollowerState.Live or FollowerState.CatchingUp
            && follower.HighestCommit <= log.LastIndex
            && nowMicros - Math.Max(progress.ContactAtMicros, progress.StartMicros) >= limitMicros;
    }

    private (string State, string Why, string Cure) Stall() => log.PendingBytes > 0
        ? ("stalled", $"its disk has not completed a write{(log.WaitsFor is { } what ? $": it waits for {what}" : "")}",
            "Check the disk; it resumes automatically")
        : ("stalled", $"its sources have newer records, but none delivers them: {follower.Troubles}",
            "Check that this machine reaches their -hrecov addresses; it resumes automatically");

    // Not an error: the upstream may be a logger that joins later.
    private string Notice(RecorderMembership membership)
    {
        string notice = membership.Upstream.Length == 0 || membership.Names.Contains(membership.Upstream)
            ? ""
            : $"-upstream {membership.Upstream} is not a member of the cluster, so another source is followed. "
                + $"The members are {string.Join(", ", membership.Names)}";
        if (membership.Cycle.IsBrokenHere)
        {
            string cycle = string.Join(", ", membership.Cycle.Upstreams);
            notice = $"-upstream {membership.Upstream} is ignored, because {cycle} name each other as their upstream. "
                + "Drop that flag at one of them";
        }
        if (follower.Followed is { Role: not FeedRole.Logger } && follower.Heard.Any(source => source.IsDetoured))
        {
            notice = $"-upstream {membership.Upstream} is not followed, because it, or a Logger before it, follows a "
                + "Logger that is not its -upstream. Check their status, or name that source as the -upstream";
        }
        if (notice.Length > 0 && _notice.Length == 0)
            logger.UpstreamUnknown(options.Id, notice);
        return _notice = notice;
    }

    private static string WordsFor(FollowerState state) => state switch
    {
        FollowerState.Searching => "searching",
        FollowerState.CatchingUp => "catching up",
        FollowerState.Live => "live",
        FollowerState.AheadOfSources => "ahead of sources",
        FollowerState.Gap => "gap",
        _ => "diverged",
    };
}
