using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>A look at a partition that is due.</summary>
/// <param name="Partition">The partition.</param>
/// <param name="TimeMicros">The time of the log.</param>
/// <param name="CutoffMicros">Newer messages stay as they are.</param>
/// <param name="GoingShareMin">A pass follows if it would remove this share of the bytes.</param>
internal sealed record CompactionPlan(Partition Partition, long TimeMicros, long CutoffMicros, double GoingShareMin)
{
    /// <summary>The tombstones below this offset have expired.</summary>
    public ulong TombstonesUntil { get; init; }

    /// <summary>Whether a pass would begin the time of the tombstones that it keeps.</summary>
    public bool SetsMark { get; init; }
}

/// <summary>Why a partition cannot be compacted, and what an operator can do.</summary>
internal sealed record CompactionObstacle(string Cause, string Cure);

/// <summary>
/// Decides when the leader looks at a partition. A look reads all of it, so the next waits until the result could be
/// different. What it remembers is not replicated: a new leader looks once more. Needs the lock of the state.
/// </summary>
internal sealed class CompactionSchedule(TopicState state, MessageStore store, CompactionOptions options, IClock clock)
{
    private const double UsualShare = 0.5;
    private const double ShortageShare = 0.125;
    private const double ForcedShare = 0;
    private const double GrowthShareMin = 0.25;

    private readonly Dictionary<Partition, History> _histories = [];
    private readonly Queue<Partition> _turns = [];
    private long _searchAtMicros;

    /// <summary>The next look that is due, for the partitions in turn; null if there is none.</summary>
    /// <param name="timeMicros">The time of the log.</param>
    public CompactionPlan? Next(long timeMicros)
    {
        if (_turns.Count == 0 && clock.MonotonicMicros >= _searchAtMicros)
            BeginSearch();
        while (_turns.TryDequeue(out Partition? partition))
        {
            if (partition is { IsRemoved: false, Topic.Settings.Compact: true }
                && PlanFor(partition, timeMicros, store.IsShortOfSpace) is { } plan)
                return plan;
        }
        return null;
    }

    /// <summary>A look has ended, and so has its pass if there was one.</summary>
    public void NoteEnd(CompactionRun run)
    {
        CompactionPlan plan = run.Plan;
        History history = HistoryOf(plan.Partition);
        history.Looked = new Place(run.Horizon, run.NextMicros ?? plan.TimeMicros);
        history.WasShort = plan.GoingShareMin < UsualShare;
        history.UsedMark = plan.TombstonesUntil;
        history.Failures = 0;
        history.Obstacle = null;
        if (run.IsPass || run.GoingBytes == 0)
            history.Clean = history.Looked;
        // Each new byte makes about one more go, so the next look waits until half of all could.
        long bytes = plan.Partition.BlockBytes + plan.Partition.Extents
            .TakeWhile(extent => !run.IsPass && extent.Key.First < run.Horizon).Sum(extent => (long)extent.Bytes);
        double goingShare = run.IsPass ? 0 : run.GoingBytes / Math.Max(1.0, run.Survey.TotalBytes);
        history.GrowthBytes = (long)(bytes * Math.Max(GrowthShareMin, 1 - (goingShare / UsualShare)));
        PauseForcing(history, run);
    }

    /// <summary>A look or a pass could not go on.</summary>
    public void NoteFailure(Partition partition, CompactionObstacle? obstacle)
    {
        const int DoublingsMax = 6;
        History history = HistoryOf(partition);
        history.RetryAtMicros =
            clock.MonotonicMicros + (options.PauseMicros << Math.Min(history.Failures++, DoublingsMax));
        history.Obstacle = obstacle;
    }

    /// <summary>One of the partitions whose last look has met an obstacle; null if there is none.</summary>
    public (Partition, CompactionObstacle)? FirstBlocked()
    {
        foreach ((Partition partition, History history) in _histories)
        {
            if (history.Obstacle is { } obstacle && partition is { IsRemoved: false, Topic.Settings.Compact: true })
                return (partition, obstacle);
        }
        return null;
    }

    // Whether a message from a place on is older than a time.
    private static bool HasOlder(Partition partition, Place place, long timeMicros) =>
        partition.Find(Math.Max(place.Offset, partition.FirstOriginal)) is { } extent
        && Math.Max(extent.FirstMicros, place.Micros) <= timeMicros;

    private void PauseForcing(History history, CompactionRun run)
    {
        long now = clock.MonotonicMicros;
        long burstMicros = options.ForcedPassesBurst * options.ForcedPassMicros;
        if (run.IsPass && run.Plan.GoingShareMin == ForcedShare)
            history.CreditMicros = Math.Max(history.CreditMicros, now - burstMicros) + options.ForcedPassMicros;
        long pauseMicros = (long)(1e6 * run.Survey.KeptBytes / options.ForcedBytesPerSecond);
        pauseMicros = Math.Min(Math.Max(pauseMicros, options.PauseMicros), options.PatienceMicros);
        history.ForceAtMicros = Math.Max(now + pauseMicros, history.CreditMicros);
    }

    private void BeginSearch()
    {
        _searchAtMicros = clock.MonotonicMicros + options.SearchMicros;
        foreach (Partition partition in _histories.Keys)
        {
            if (partition.IsRemoved)
                _histories.Remove(partition);
        }
        foreach (Topic topic in state.Topics.Where(topic => topic.Settings.Compact))
            Array.ForEach(topic.Partitions, _turns.Enqueue);
    }

    private History HistoryOf(Partition partition)
    {
        TopicSettings settings = partition.Topic.Settings;
        if (!_histories.TryGetValue(partition, out History? history))
            _histories[partition] = history = new History(CompactionSettings.Of(settings), settings);
        else if (!ReferenceEquals(history.Source, settings))
        {
            var times = CompactionSettings.Of(settings);
            history.Source = settings;
            if (times != history.Times)
                _histories[partition] = history = new History(times, settings);
        }
        return history;
    }

    private CompactionPlan? PlanFor(Partition partition, long timeMicros, bool isShortOfSpace)
    {
        History history = HistoryOf(partition);
        if (clock.MonotonicMicros < history.RetryAtMicros)
            return null;
        CompactionSettings times = history.Times;
        long lagMicros = isShortOfSpace ? 0 : Math.Min(options.LagMicros, times.LagMsMax * 1_000 ?? long.MaxValue);
        long cutoffMicros = timeMicros - Math.Max(lagMicros, times.LagMsMin * 1_000);
        CompactionProgress progress = partition.Compaction ?? new CompactionProgress();
        if (progress.HasCursor)
            return new(partition, timeMicros, cutoffMicros, UsualShare) { TombstonesUntil = progress.TombstonesUntil };

        long markAgeMicros = timeMicros - progress.MarkMicros;
        bool isMarkDue = markAgeMicros >= (times.TombstoneMs * 1_000) + options.TombstoneMarginMicros;
        ulong tombstonesUntil = isMarkDue ? progress.Mark : 0;
        bool hasExpired = tombstonesUntil > history.UsedMark;
        bool HasWaited(Place from, long micros) =>
            HasOlder(partition, from, Math.Min(cutoffMicros, timeMicros - micros));
        bool isForced = times.LagMsMax is { } lagMsMax && clock.MonotonicMicros >= history.ForceAtMicros
            && (hasExpired || HasWaited(history.Clean, lagMsMax * 1_000));
        bool mayDropTombstones = hasExpired && times.LagMsMax is null;
        bool mayMakeRoom = isShortOfSpace && HasWaited(history.WasShort ? history.Looked : history.Clean, 0);
        bool isOverdue = HasWaited(history.Looked, options.PatienceMicros);
        bool isDue = isForced || mayDropTombstones || mayMakeRoom || isOverdue
            || HasGrown(partition, history, cutoffMicros) || CompactionMutants.IdlePartitionsNeverRest;
        if (!isDue || partition.First == partition.End)
        {
            history.Obstacle = null;
            return null;
        }
        double share = isShortOfSpace ? ShortageShare : UsualShare;
        return new(partition, timeMicros, cutoffMicros, isForced ? ForcedShare : share)
        {
            TombstonesUntil = tombstonesUntil,
            SetsMark = tombstonesUntil == progress.Mark,
        };
    }

    private bool HasGrown(Partition partition, History history, long cutoffMicros)
    {
        long bytes = 0;
        Extent? extent = partition.Find(history.Looked.Offset);
        for (; extent?.LastMicros <= cutoffMicros; extent = partition.Find(extent.End))
            bytes += extent.Bytes;
        return bytes >= Math.Max(options.GrowthBytesMin, history.GrowthBytes ?? partition.BlockBytes);
    }

    // An offset, and a time that no message from there on is older than.
    private readonly record struct Place(ulong Offset, long Micros);

    private sealed class History(CompactionSettings times, TopicSettings source)
    {
        public CompactionSettings Times => times;

        /// <summary>The settings that have those times.</summary>
        public TopicSettings Source { get; set; } = source;

        public CompactionObstacle? Obstacle { get; set; }

        /// <summary>The horizon of the last look.</summary>
        public Place Looked { get; set; }

        /// <summary>That of the last look after which nothing was left to remove.</summary>
        public Place Clean { get; set; }

        /// <summary>Whether the last look would have begun a pass for less than the usual gain.</summary>
        public bool WasShort { get; set; }

        /// <summary>The mark that was due at the last look.</summary>
        public ulong UsedMark { get; set; }

        /// <summary>The growth that is worth another look; null before the first.</summary>
        public long? GrowthBytes { get; set; }

        public long ForceAtMicros { get; set; } = long.MinValue;

        /// <summary>The time up to which forced passes have used their allowance.</summary>
        public long CreditMicros { get; set; } = long.MinValue;

        public long RetryAtMicros { get; set; } = long.MinValue;

        public int Failures { get; set; }
    }
}
