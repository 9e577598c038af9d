using Chorus.Common.Protocol;
using Chorus.Common.State;
using Chorus.Raft;
using Microsoft.Extensions.Logging;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Replica;

/// <summary>
/// Keeps a learner from becoming a voter while its memory quota is below the state. The smallest quota among the
/// voters counts, so its promotion would stop all writes that grow the state. Used by the loop's thread.
/// </summary>
internal sealed class LearnerQuotas(
    RaftNode node, Applier applier, IStateSize size, VoterResources voters, ILogger logger)
{
    private const string Cure = "with more memory or a higher -maxmemory";

    private readonly Dictionary<NodeId, Report> _reports = [];
    private readonly HashSet<(NodeId, ulong)> _promotable = [];
    private readonly HashSet<NodeId> _logged = [];

    private readonly record struct Report(Term Term, ulong Incarnation, ulong QuotaBytes);

    /// <summary>Whether a learner answers whose quota is not known, so the leader should ask soon.</summary>
    public bool IsUrgent { get; private set; }

    // A new leader may not have applied all of the state yet.
    private bool KnowsState => node.Role == Role.Leader && applier.AppliedTerm == node.Term;

    private bool IsStateEmpty => KnowsState && size.UsedBytes == 0;

    /// <summary>Takes a member's response to the leader's survey.</summary>
    public void Take(NodeId member, ulong incarnation, ulong quotaBytes) =>
        _reports[member] = new Report(node.Term, incarnation, quotaBytes);

    /// <summary>Tells the core which learners it may promote. Called at every tick.</summary>
    public void Work()
    {
        _promotable.Clear();
        IsUrgent = false;
        node.LimitPromotions(IsStateEmpty ? null : _promotable);
        if (node.Role != Role.Leader)
            return;
        for (int i = 0; i < node.Configuration.Members.Count; i++)
        {
            if (node.Configuration.Members[i] is { Kind: MemberKind.Learner } learner)
                Judge(learner);
        }
    }

    /// <summary>Why a learner's quota keeps it from voting; null if it does not, or is not known.</summary>
    public string? WaitOf(Member learner) => ProblemOf(learner) is { } problem ? $"{problem}: restart it {Cure}" : null;

    /// <summary>Refuses to promote a learner whose quota is too small, or not yet known.</summary>
    /// <returns>Null if the changes may be made.</returns>
    public OperatorAnswer? CheckPromotions(IEnumerable<MemberChange> changes)
    {
        if (IsStateEmpty)
            return null;
        foreach (Member learner in
            from change in changes
            where change.Action == MemberChange.Types.Action.Promote
            join member in node.Configuration.Target.Members on change.Id equals member.Id.Value
            where member.Kind == MemberKind.Learner && Answers(member)
            select member)
        {
            if (ProblemOf(learner) is { } problem)
                return new(Code.Refused, $"{learner.Id} cannot become a voter: {problem}", $"Restart it {Cure}");
            if (!KnowsState || QuotaOf(learner) is null)
                return new(Code.Overloaded, $"{learner.Id} has not yet reported its memory quota", Responder.TryLater);
        }
        return null;
    }

    private void Judge(Member learner)
    {
        if (!Answers(learner))
        {
            // It may come back with another quota.
            _reports.Remove(learner.Id);
            _logged.Remove(learner.Id);
        }
        else if (QuotaOf(learner) is null)
            IsUrgent |= size.UsedBytes > 0;
        else if (ProblemOf(learner) is { } problem)
        {
            if (!learner.IsHeld && _logged.Add(learner.Id))
                logger.LearnerLacksMemory(node.Self, learner.Id, problem);
        }
        else if (KnowsState)
            _promotable.Add((learner.Id, learner.Incarnation));
    }

    private string? ProblemOf(Member learner)
    {
        // Where a voter's quota is below the state already, one that is no smaller changes nothing. Otherwise a full
        // cluster could not replace a member.
        long used = size.UsedBytes, inForce = voters.SmallestQuota().Bytes;
        long needed = inForce > 0 ? Math.Min(used, inForce) : used;
        return learner.Kind == MemberKind.Learner && QuotaOf(learner) is > 0 and { } quota && quota < (ulong)needed
            ? $"its memory quota is {quota} bytes, and the state takes {used}"
            : null;
    }

    private ulong? QuotaOf(Member member) =>
        _reports.TryGetValue(member.Id, out Report report)
        && report.Term == node.Term && report.Incarnation == member.Incarnation
            ? report.QuotaBytes
            : null;

    private bool Answers(Member member) => node.Peers.Any(peer => peer.Id == member.Id && peer.RecentlyActive);
}
