using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Google.Protobuf;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Store;

/// <summary>
/// Keeps a member in the cluster while it may hold the only copy of trimmed messages that a Logger lacks. Replicas keep
/// such files for a Logger that is away, but not if they began from a later snapshot, or ran short of space.
/// </summary>
/// <remarks>
/// Files are known by the index of the command that has trimmed them. A member may leave if some remaining replica has
/// all files from the index on that a Logger needs, or from the oldest on that the member keeps for that Logger.
/// </remarks>
internal sealed class BacklogGuard(RaftNode node, TopicService topics, ObserverReports? reports, IClock clock)
{
    // Replicas and Loggers get this long to report, and a report counts for as long.
    private const long ReportMicros = 5_000_000;

    // A Logger that runs gets this long to copy the files, which it confirms only every few seconds.
    private const long CopyMicros = 30_000_000;

    // The questions end when no request has needed them for this long.
    private const long IdleMicros = 10_000_000;

    private readonly Dictionary<NodeId, (KeptFiles Files, ulong Incarnation, long AtMicros)> _kept = [];
    private long _beganAtMicros;
    private LogIndex _beganAtCommit;
    private long _activeUntilMicros = long.MinValue;

    /// <summary>Whether the other replicas are asked what they keep.</summary>
    public bool IsActive => clock.MonotonicMicros < _activeUntilMicros;

    /// <summary>Adds to the leader's question to a replica; returns what takes the answer, if that matters.</summary>
    public Action<Status>? Ask(NodeId member, StatusRequest question)
    {
        if (!IsActive)
            return null;
        question.WantsKeptFiles = true;
        return answer =>
        {
            if (TopicSummary.Parser.ParseOrNull(answer.Topics.Span)?.Kept is { } files)
                _kept[member] = (files, answer.Incarnation, clock.MonotonicMicros);
        };
    }

    /// <summary>Adds to this node's answer.</summary>
    public void Answer(StatusRequest question, Status answer)
    {
        if (!question.WantsKeptFiles)
            return;
        TopicSummary summary = TopicSummary.Parser.ParseFrom(answer.Topics);
        summary.Kept = topics.DescribeKeptFiles();
        answer.Topics = summary.ToByteString();
    }

    /// <summary>Why some members may not leave now; null if they may.</summary>
    /// <param name="next">The configuration without them.</param>
    /// <param name="leaving">They, as they are members now.</param>
    public OperatorAnswer? Check(Configuration next, Member[] leaving)
    {
        if (reports is null || !topics.AreInUse)
            return null;
        Member[] loggers = [.. next.Members.Where(member => member.Kind == MemberKind.Observer)];
        ulong keptFrom = next.Members.Select(CompleteFrom).Append(topics.TrimmedCompleteFrom.Value).Min();
        foreach (Member holder in leaving)
        {
            if (Array.Find(loggers, logger => NeededFrom(logger, holder) < keptFrom || MayFillGap(logger, holder))
                is { } lacking)
                return WaitOrRefuse(holder, lacking, isReplaced: next.Find(holder.Id) is not null);
        }
        return null;
    }

    private KeptFiles? KeptBy(Member replica) =>
        _kept.TryGetValue(replica.Id, out var known) && known.Incarnation == replica.Incarnation
        && clock.MonotonicMicros - known.AtMicros < ReportMicros
            ? known.Files
            : null;

    // A replica that lags may go on from a snapshot, and learns only then that it lacks files. The index is fixed,
    // since under load no follower has applied the newest one.
    private ulong CompleteFrom(Member replica) =>
        KeptBy(replica) is { } kept && kept.Applied >= _beganAtCommit.Value ? kept.CompleteFrom : ulong.MaxValue;

    // The index of a Logger passes its gaps. Often the gap has arisen because this replica is silent.
    private bool MayFillGap(Member logger, Member holder) =>
        holder.Kind != MemberKind.Observer && reports!.Find(logger) is { Gaps.Length: > 0 }
        && (holder.Id == node.Self ? topics.DescribeKeptFiles() : KeptBy(holder)) is not { FillsGap: false };

    private bool IsRunning(Member logger) =>
        clock.MonotonicMicros - reports!.Find(logger)?.ReceivedAtMicros < ReportMicros;

    // The first index whose files a Logger lacks and a member may have.
    private ulong NeededFrom(Member logger, Member holder)
    {
        ulong needed = TrimmedFiles.NeededFrom(reports!.Find(logger)).Value;
        // Another Logger that has come no further has nothing to give.
        if (reports.Find(holder) is { } other && TrimmedFiles.NeededFrom(other).Value <= needed)
            return ulong.MaxValue;
        // A new Logger confirms nothing before it has copied the history of the others, which no replica has.
        if (holder.Kind == MemberKind.Observer && needed == TrimmedFiles.Complete.Value)
            return 0;
        return Math.Max(needed, KeptBy(holder)?.AwaitedFrom.GetValueOrDefault(logger.Id.Value) ?? 0);
    }

    private OperatorAnswer WaitOrRefuse(Member holder, Member logger, bool isReplaced)
    {
        long now = clock.MonotonicMicros;
        if (!IsActive)
            (_beganAtMicros, _beganAtCommit) = (now, node.Commit);
        _activeUntilMicros = now + IdleMicros;
        foreach (NodeId gone in _kept.Keys.Where(id => node.Configuration.Find(id) is null).ToArray())
            _kept.Remove(gone);
        bool isRunning = IsRunning(logger);
        string risk = $"{holder.Id} may hold the last copy of trimmed messages that the Logger {logger.Id} lacks";
        if (now - _beganAtMicros < (isRunning ? CopyMicros : ReportMicros))
            return new OperatorAnswer(Code.Overloaded, risk, TopicRules.VerifyingCure, RefusalReason.Verifying);
        string cure = isRunning
            ? $"Try again when {logger.Id} has copied them; Client status shows what holds it up"
            : $"Start {logger.Id}, and try again when it has caught up. {AdviceIfGone(holder)}";
        if (MayFillGap(logger, holder))
            cure += $". If {logger.Id} reports a loss that is final, run Client topic accept-loss for that topic";
        return new OperatorAnswer(
            Code.Refused, risk,
            $"{cure}. To give the messages up: Client members {(isReplaced ? "replace" : "remove")} {holder.Id} "
                + "-i-accept-data-loss");
    }

    // Silent Loggers may each have what the others lack, so none of them could be the first to leave.
    private string AdviceIfGone(Member holder)
    {
        NodeId[] silent =
        [
            .. node.Configuration.Target.Members
                .Where(member => member.Kind == MemberKind.Observer && !IsRunning(member)).Select(member => member.Id),
        ];
        return silent.Contains(holder.Id)
            ? $"If {string.Join(" and ", silent)} are gone for good, remove them together: "
                + $"Client members remove {string.Join(',', silent)}"
            : "If it is gone for good, remove it first";
    }
}
