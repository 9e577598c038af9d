using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Fires due timers while this node leads, and reports those that it cannot. Used by the loop's thread; needs the lock
/// of the state.
/// </summary>
/// <remarks>
/// A FIRE publishes, so it waits for whatever a publish would be refused for, and nothing is written meanwhile. A round
/// begins only when the previous one is applied.
/// </remarks>
internal sealed class TimerService
{
    private const int ListedMax = 100;

    private static readonly TimerObstacle DiskFull = new(
        "the leader's disk has no room for messages", "Trim or delete a topic, or enlarge the disk");

    private static readonly TimerObstacle TopicTooLarge = new(
        "the topic has no size limit, and the leader's disk is nearly full", "Give it a size, or enlarge the disk");

    private static readonly TimerObstacle DiskBehind = new(
        "too many messages wait for the leader's disk", "Check that disk, or publish less");

    private static readonly TimerObstacle TopicFull = new(
        "the topic is full of messages that are not consumed yet",
        "Run its consumers, delete those that are not used, or raise its size");

    private static readonly TimerObstacle AwaitsCompaction = new(
        "the topic is at its size limit, and compaction is making room", "Raise the topic's size");

    private static readonly TimerObstacle SlotNotServed = new(
        "the group does not serve the topic's slot", "Client shards status says why; a restored group needs a rebind");

    private static readonly TimerObstacle ClocksDiffer = new(
        "the clocks of the voters and the time of the log disagree, and a date waits for both",
        "Correct the clocks. If they are right and the log lags, run Client accept-clocks");

    private static readonly TimerObstacle Backlog = new(
        "the cluster has not caught up with the timers that are due",
        "If this lasts, check that writes succeed, and spread the timers over more time");

    private readonly ReplicaContext _replica;
    private readonly TimerOptions _options;
    private readonly TimerTable _table;
    private readonly MessageStore _store;
    private readonly CronTimes _cron;
    private (Term Term, LogIndex Index) _lastFire;
    private long _roundAtMicros;
    private long _quotaRefusals;

    public TimerService(ReplicaContext replica, TimerOptions options, TimerTable table, MessageStore store)
    {
        _replica = replica;
        _options = options;
        _table = table;
        _store = store;
        _cron = new CronTimes(options.FindZone, replica.Clock);
        Admission = new TimerAdmission(replica, _cron);
    }

    /// <summary>Checks and completes the commands that set timers.</summary>
    public TimerAdmission Admission { get; }

    /// <summary>Adds the route of a sharded store to a command; null if the group would refuse it.</summary>
    public Func<byte[], byte[]?> AddRoute { private get; set; } = command => command;

    /// <summary>Whether publishes to a compacted topic wait for a pass.</summary>
    public Func<Topic, bool> AwaitsPass { private get; set; } = _ => false;

    // With an entry of this term, all those of earlier leaders are applied.
    private bool Leads => _replica.Node.Role == Role.Leader && _replica.Applier.AppliedTerm == _replica.Node.Term;

    private long QuotaRefusals => _replica.Counters.QuotaRefusals;

    /// <summary>Once a round of the loop, where the core takes commands.</summary>
    public void Work()
    {
        if (_table.Count == 0)
            _quotaRefusals = QuotaRefusals;
        if ((_table.Count == 0 && !_table.CanSweep) || _replica.Clock.MonotonicMicros < _roundAtMicros)
            return;
        RaftNode node = _replica.Node;
        if (Leads && _lastFire.Term == node.Term && _replica.Applier.AppliedIndex < _lastFire.Index)
            return;
        // Counted from when it should have begun, because the loop's tick may wake it just too early.
        _roundAtMicros = Math.Max(
            _roundAtMicros + _options.RoundMicros, _replica.Clock.MonotonicMicros + (_options.RoundMicros / 2));
        _table.Sweep(TimerRules.CountMax);
        if (Leads && node.TransferTarget.IsNone)
            Fire();
        _quotaRefusals = QuotaRefusals;
    }

    /// <summary>Adds the timers to a status. Only a leader can tell which are overdue.</summary>
    public TopicSummary AddTo(TopicSummary summary)
    {
        summary.Timers = (ulong)_table.Count;
        summary.TimerBytes = (ulong)_table.UsedBytes;
        if (_table.Count == 0)
            return summary;
        TimerTimes times = Leads ? TimerTimes.Of(_replica.Time) : default;
        summary.TimerTopics.Add(_table.Topics
            .OrderByDescending(timers => timers.Queues.Values.Max(queue => OverdueMicros(queue, times)))
            .ThenByDescending(timers => timers.Count)
            .Take(ListedMax)
            .Select(timers => UsageOf(timers, times)));
        return summary;
    }

    private void Fire()
    {
        var round = new TimerRound(_table, _cron, _options, TimerTimes.Of(_replica.Time));
        List<TopicTimers> chosen = ChooseTopics(round);
        // The most overdue comes last, and so gets what the others have left of their shares.
        for (int left = chosen.Count; left > 0; left--)
        {
            TopicStep step = round.Plan(chosen[left - 1], left, _replica.Log.PayloadBytesMax);
            if (step.Fired.Count == 0 || AddRoute(TopicCommand.Write(step)) is not { } command
                || !_replica.Log.HasRoom(RecordHeader.SizeBytes + command.Length))
                continue;
            LogIndex index = _replica.Proposals.Append(
                RecordKind.Command, _replica.Time.NowMicros, command, CommandVersions.Timers);
            _lastFire = (_replica.Node.Term, index);
        }
    }

    // The most overdue first, so that no topic starves.
    private List<TopicTimers> ChooseTopics(TimerRound round)
    {
        List<(TopicTimers Timers, long DueMicros)> due = [];
        foreach (TopicTimers timers in _table.Topics)
        {
            if (round.FirstDueMicros(timers) is { } dueMicros)
                due.Add((timers, dueMicros));
            else
                timers.HeldAtEnd = null;
        }
        if (due.Count == 0 || DiskObstacle() is not null)
            return [];
        return
        [
            .. due.OrderBy(one => one.DueMicros).ThenBy(one => one.Timers.Topic.Name, StringComparer.Ordinal)
                .Select(one => one.Timers)
                .Where(timers => ObstacleOf(timers) is null)
                .Take(_options.RoundTopicsMax),
        ];
    }

    private TimerObstacle? DiskObstacle()
    {
        if (_store.IsShortOfSpace)
            return DiskFull;
        return _store.IsBehind ? DiskBehind : null;
    }

    // Publishes that are under way can take all room that consumers free before the leader sees it.
    private static bool HaveBeenOvertaken(TopicTimers timers)
    {
        long end = timers.Topic.Partitions.Sum(partition => (long)partition.End);
        timers.HeldAtEnd ??= end;
        return end > timers.HeldAtEnd;
    }

    private TimerObstacle? ObstacleOf(TopicTimers timers)
    {
        Topic topic = timers.Topic;
        // The consumers that would make room may be waiting for the memory that these timers take.
        bool mayOverflow = QuotaRefusals != _quotaRefusals;
        if (Retention.IsFull(topic) && !mayOverflow && !HaveBeenOvertaken(timers))
            return TopicFull;
        if (AwaitsPass(topic))
            return AwaitsCompaction;
        if (_store.Headroom.Refuses(topic))
            return TopicTooLarge;
        var probe = new TopicStep { Kind = TopicStep.Types.Kind.Fire, Topic = topic.Name };
        return AddRoute(TopicCommand.Write(probe)) is null ? SlotNotServed : null;
    }

    private TimerObstacle? ObstacleOf(TimerInfo timer, TimerTimes times)
    {
        long reachedMicros = times.ReachedMicros(timer.IsDelay);
        if (timer.DueMicros > reachedMicros)
            return ClocksDiffer;
        return timer.Cron.Length > 0 ? _cron.FindNext(timer.Cron, timer.Zone, reachedMicros, out _) : null;
    }

    private long OverdueMicros(TimerQueue queue, TimerTimes times) =>
        Math.Max(0, times.ExpectedMicros(queue.Clock.IsDelay) - _table.FirstDueMicros(queue));

    private TimerUsage UsageOf(TopicTimers timers, TimerTimes times)
    {
        TimerQueue mostOverdue = timers.Queues.Values.MaxBy(queue => OverdueMicros(queue, times))!;
        var usage = new TimerUsage
        {
            Topic = timers.Topic.Name,
            Count = (ulong)timers.Count,
            OverdueMs = (ulong)OverdueMicros(mostOverdue, times) / 1_000,
        };
        if (usage.OverdueMs == 0)
            return usage;
        TimerInfo timer = _table.DueBy(mostOverdue, long.MaxValue).First();
        usage.OverdueName = timer.Name;
        (usage.Cause, usage.Cure) = DiskObstacle() ?? ObstacleOf(timers) ?? ObstacleOf(timer, times)
            ?? (_replica.Log.IsDiskFull ? DiskFull : Backlog);
        return usage;
    }
}
