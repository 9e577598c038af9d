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

    /// <summary>Whether a pass follows even if it would remove nothing.</summary>
    public bool AlwaysCopies { get; init; }

    /// <summary>The round that asks for the pass, and says where it ends; null if a size limit is not the reason.
    /// </summary>
    public SizeRound? Round { get; init; }
}

/// <summary>Why a partition cannot be compacted, and what an operator can do.</summary>
internal sealed record CompactionObstacle(string Cause, string Cure);

/// <summary>
/// Decides when the leader looks at a partition. A look reads all of it, so the next waits until the result could be
/// different. What it remembers is not replicated: a new leader looks once more. Needs the lock of the state.
/// </summary>
internal sealed class CompactionSchedule(MessageStore store, SizeRounds rounds, CompactionOptions options, IClock clock)
{
    private const double ShortageShare = 0.125;
    private const double ForcedShare = 0;

    // Below this fraction of the least growth, a partition is not worth a look for the number of its messages.
    private const int SmallPartitionFraction = 16;

    private readonly Dictionary<Partition, History> _histories = [];

    /// <summary>Whether publishes are refused until passes have made room, so that these should not pause.</summary>
    public bool HoldsPublishes => store.IsShortOfSpace || rounds.HoldsPublishes;

    /// <summary>The look at a partition that is due; null if none is.</summary>
    /// <param name="partition">A compacted partition.</param>
    /// <param name="timeMicros">The time of the log.</param>
    /// <param name="lagSkippedAtMicros">See <see cref="Log.LagSkip"/>. Tombstones age from then on.</param>
    public CompactionPlan? PlanFor(Partition partition, long timeMicros, long lagSkippedAtMicros)
    {
        History history = HistoryOf(partition);
        if (clock.MonotonicMicros < history.RetryAtMicros)
            return null;
        CompactionSettings times = history.Times;
        long lagMicros = Math.Min(options.LagMicros, times.LagMsMax * 1_000 ?? long.MaxValue);
        bool lacksSpace = store.LacksSpaceFor(partition.Topic);
        long cutoffMicros = timeMicros - Math.Max(lacksSpace ? 0 : lagMicros, times.LagMsMin * 1_000);
        var plan = new CompactionPlan(partition, timeMicros, cutoffMicros, times.GoingShareMin);
        CompactionProgress progress = partition.Compaction ?? new CompactionProgress();
        if (progress.HasCursor)
            return plan with { TombstonesUntil = progress.TombstonesUntil };

        long markAgeMicros = timeMicros - Math.Max(progress.MarkMicros, lagSkippedAtMicros);
        bool isMarkDue = markAgeMicros >= (times.TombstoneMs * 1_000) + options.TombstoneMarginMicros;
        ulong tombstonesUntil = isMarkDue ? progress.Mark : 0;
        plan = plan with { TombstonesUntil = tombstonesUntil, SetsMark = tombstonesUntil == progress.Mark };
        if (rounds.Find(partition) is not { } round)
            return KeepIfDue(plan, history);
        // Any other pass would add later messages to the blocks that the round measures.
        if (!round.Horizons.ContainsKey(partition))
            return null;
        return plan with { CutoffMicros = long.MaxValue, AlwaysCopies = true, Round = round };
    }

    /// <summary>Forgets all partitions.</summary>
    public void Clear() => _histories.Clear();

    /// <summary>Forgets those of deleted topics.</summary>
    public void ForgetRemoved()
    {
        foreach (Partition partition in _histories.Keys)
        {
            if (partition.IsRemoved)
                _histories.Remove(partition);
        }
    }

    /// <summary>A look has ended, and so has its pass if there was one.</summary>
    public void NoteEnd(CompactionRun run)
    {
        CompactionPlan plan = run.Plan;
        plan.Round?.Horizons.Remove(plan.Partition);
        History history = HistoryOf(plan.Partition);
        history.Looked = new Place(run.Horizon, run.NextMicros ?? plan.TimeMicros);
        history.WasShort = plan.GoingShareMin <= ShortageShare;
        history.UsedMark = plan.TombstonesUntil;
        history.Failures = 0;
        history.Obstacle = null;
        if (run.IsPass || run.GoingBytes == 0)
            history.Clean = history.Looked;
        AwaitGrowth(history, run);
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

    // The next look waits until enough could go: each new byte replaces about one, and each tombstone a message.
    private void AwaitGrowth(History history, CompactionRun run)
    {
        Partition partition = run.Plan.Partition;
        double wantedShare = history.Times.GoingShareMin;
        double goingShare = run.IsPass ? 0 : run.GoingBytes / Math.Max(1.0, run.Survey.TotalBytes);
        double missingShare = Math.Max(wantedShare / 4, wantedShare - goingShare);
        long bytes = partition.BlockBytes + partition.Extents
            .TakeWhile(extent => !run.IsPass && extent.Key.First < run.Horizon).Sum(extent => (long)extent.Bytes);
        history.GrowthBytes = (long)(bytes * missingShare / (1 - wantedShare));
        double messages = (double)partition.MessageCount - (partition.End - run.Horizon);
        history.GrowthMessages = (long)(messages * missingShare);
        history.LookedAtMicros = clock.MonotonicMicros;
        history.CountAtMicros =
            clock.MonotonicMicros + (long)(1e6 * run.Survey.TotalBytes / options.CountedBytesPerSecond);
    }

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

    private CompactionPlan? KeepIfDue(CompactionPlan plan, History history)
    {
        Partition partition = plan.Partition;
        CompactionSettings times = history.Times;
        bool hasExpired = plan.TombstonesUntil > history.UsedMark;
        bool HasWaited(Place from, long micros) =>
            HasOlder(partition, from, Math.Min(plan.CutoffMicros, plan.TimeMicros - micros));
        bool isForced = times.LagMsMax is { } lagMsMax && clock.MonotonicMicros >= history.ForceAtMicros
            && (hasExpired || HasWaited(history.Clean, lagMsMax * 1_000));
        bool mayDropTombstones = hasExpired && times.LagMsMax is null;
        bool lacksSpace = store.LacksSpaceFor(partition.Topic);
        bool mayMakeRoom = lacksSpace && HasWaited(history.WasShort ? history.Looked : history.Clean, 0);
        bool isOverdue = HasWaited(history.Looked, options.PatienceMicros);
        bool isDue = isForced || mayDropTombstones || mayMakeRoom || isOverdue
            || HasGrown(partition, history, plan.CutoffMicros) || MayBeMostlyDeleted(plan, history);
        if (!isDue || partition.First == partition.End)
        {
            history.Obstacle = null;
            return null;
        }
        if (isForced)
        {
            // Removed messages stay on the disk until a pass has covered the rest of their file.
            bool holdsRemoved = partition.Extents is [{ } oldest, ..] && oldest.Key.First < partition.FirstOriginal;
            return plan with { GoingShareMin = ForcedShare, AlwaysCopies = holdsRemoved };
        }
        return lacksSpace ? plan with { GoingShareMin = Math.Min(ShortageShare, times.GoingShareMin) } : plan;
    }

    // Tombstones take little space and can free much, so their number counts too.
    private bool MayBeMostlyDeleted(CompactionPlan plan, History history)
    {
        Partition partition = plan.Partition;
        if (partition.Bytes < options.GrowthBytesMin / SmallPartitionFraction
            || clock.MonotonicMicros < history.CountAtMicros || !HasOlder(partition, history.Looked, plan.CutoffMicros))
            return false;
        ulong from = Math.Max(history.Looked.Offset, partition.FirstOriginal);
        ulong until = partition.End;
        // It is not known how many messages of a file that still grows are old enough. They count once in a while.
        if (clock.MonotonicMicros < history.LookedAtMicros + options.LagMicros)
            until = partition.Find(from, notBeforeMicros: plan.CutoffMicros + 1)?.Key.First ?? until;
        long wanted = history.GrowthMessages ?? (long)(partition.BlockMessages * history.Times.GoingShareMin);
        return until > from && (long)(until - from) >= wanted;
    }

    private bool HasGrown(Partition partition, History history, long cutoffMicros)
    {
        long bytes = 0;
        Extent? extent = partition.Find(history.Looked.Offset);
        for (; extent?.LastMicros <= cutoffMicros; extent = partition.Find(extent.End))
            bytes += extent.Bytes;
        double share = history.Times.GoingShareMin;
        long firstGrowthBytes = (long)(partition.BlockBytes * share / (1 - share));
        return bytes >= Math.Max(options.GrowthBytesMin, history.GrowthBytes ?? firstGrowthBytes);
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

        /// <summary>The same as a number of messages.</summary>
        public long? GrowthMessages { get; set; }

        /// <summary>When that number may lead to a look again.</summary>
        public long CountAtMicros { get; set; } = long.MinValue;

        /// <summary>When the last look ended.</summary>
        public long LookedAtMicros { get; set; } = long.MinValue;

        public long ForceAtMicros { get; set; } = long.MinValue;

        /// <summary>The time up to which forced passes have used their allowance.</summary>
        public long CreditMicros { get; set; } = long.MinValue;

        public long RetryAtMicros { get; set; } = long.MinValue;

        public int Failures { get; set; }
    }
}
