using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Store;

/// <summary>What a replica knows of the messages that its cluster has removed.</summary>
/// <param name="AreKnown">Whether a topic is trimmed, or it remembers the deletion of one that had messages.</param>
/// <param name="MayHaveDeleted">Whether any topic may have been deleted. A snapshot does not tell.</param>
internal readonly record struct RemovedMessages(bool AreKnown, bool MayHaveDeleted)
{
    /// <summary>Needs the lock of the state.</summary>
    public static RemovedMessages Of(TopicState state)
    {
        TopicDeletions deletions = state.Deleted.After(0);
        bool hasDeleted = deletions.Topics.Any(topic => topic.Partitions.Any(partition => partition.End > 0));
        // Readers lose a message as soon as a trim passes it, even if its file stays.
        bool hasTrimmed = state.Topics.Any(topic => topic.Partitions.Any(partition => partition.First > 0));
        return new RemovedMessages(hasTrimmed || hasDeleted, hasDeleted || deletions.ForgottenId > 0);
    }
}

/// <summary>Keeps a Logger in the cluster while it may have the only copy of trimmed or deleted messages.</summary>
/// <remarks>
/// It may leave if the cluster has removed nothing, if its bucket has everything, or if a Logger that stays reports the
/// same history or a complete one. Every doubt ends in a refusal, since the operator can overrule that.
/// </remarks>
internal sealed class HistoryGuard(TopicService topics, ObserverReports? reports, IClock clock)
{
    // A report counts as present for this long.
    private const long ReportMicros = 5_000_000;

    // Two Loggers get this long to agree, because each examines itself at other moments.
    private const long AgreeMicros = 3_000_000;

    // A request after a pause of this length begins a new wait.
    private const long IdleMicros = 10_000_000;

    private long _beganAtMicros;
    private long _activeUntilMicros = long.MinValue;

    /// <summary>Why some members may not leave now; null if they may.</summary>
    /// <param name="next">The configuration without them.</param>
    /// <param name="leaving">They, as they are members now.</param>
    public OperatorAnswer? Check(Configuration next, Member[] leaving)
    {
        Member[] loggers = [.. leaving.Where(IsLogger)];
        if (reports is null || loggers.Length == 0 || !topics.AreInUse)
            return null;
        RemovedMessages removed = topics.DescribeRemoved();
        Member[] staying = [.. next.Members.Where(member => IsLogger(member) && IsRunning(member))];
        Member? holder = Array.Find(
            loggers, one => HasHistory(one, removed) && !staying.Any(other => Covers(other, one, removed)));
        return holder is null ? null : WaitOrRefuse(holder, staying, leaving);
    }

    private static bool IsLogger(Member member) => member.Kind == MemberKind.Observer;

    private bool IsRunning(Member logger) =>
        clock.MonotonicMicros - reports!.Find(logger)?.ReceivedAtMicros < ReportMicros;

    private HistoryReport HistoryOf(Member logger) => reports!.Find(logger)?.History ?? default;

    private bool HasHistory(Member logger, RemovedMessages removed)
    {
        HistoryReport history = IsRunning(logger) ? HistoryOf(logger) : default;
        if (history.Is(HistoryTraits.InBucket))
            return false;
        return removed.AreKnown || (history.Is(HistoryTraits.Known) ? history.Deleted != 0 : removed.MayHaveDeleted);
    }

    // The last report of a silent Logger will do: what was removed since, a Logger that has caught up has too.
    private bool Covers(Member other, Member holder, RemovedMessages removed)
    {
        HistoryReport kept = HistoryOf(other);
        HistoryReport held = HistoryOf(holder);
        if (!kept.Is(HistoryTraits.Known | HistoryTraits.Sound))
            return false;
        if (!held.Is(HistoryTraits.Known))
            return kept.Lacking == 0 && !removed.MayHaveDeleted;
        return (kept.Lacking == 0 || kept.Lacking == held.Lacking)
            && (held.Deleted == 0 || kept.Deleted == held.Deleted);
    }

    private OperatorAnswer WaitOrRefuse(Member holder, Member[] staying, Member[] leaving)
    {
        long now = clock.MonotonicMicros;
        if (now >= _activeUntilMicros)
            _beganAtMicros = now;
        _activeUntilMicros = now + IdleMicros;
        string risk = $"the Logger {holder.Id} may hold the only copy of trimmed or deleted messages";
        if (staying.Length > 0 && now - _beganAtMicros < AgreeMicros)
            return new OperatorAnswer(Code.Overloaded, risk, TopicRules.VerifyingCure, RefusalReason.Verifying);
        string start = IsRunning(holder) ? "Run" : $"Start {holder.Id}. Run";
        return new OperatorAnswer(
            Code.Refused, risk,
            $"{start} another Logger with -upstream {holder.Id} and without -keep, and try again when it has caught "
                + "up. To give the messages up: Client members remove "
                + $"{string.Join(',', leaving.Select(member => member.Id))} -i-accept-data-loss");
    }
}
