using Chorus.Common.Health;
using Chorus.Common.Protocol;
using Chorus.Common.State;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Notes since when a replica has had no leader or has applied nothing and, while it leads, since when each member has
/// been silent or has stored nothing. <see cref="ReplicaFindings"/> judges that. Used by the loop's thread.
/// </summary>
internal sealed class ProgressWatch(ReplicaContext replica)
{
    private const long LookMicros = 200_000;

    // After a restart, the requests that the leader has queued meanwhile arrive together, and are out of date.
    private const long UnheardConfirmationMicros = 2_000_000;

    // One of the leader's requests may be lost.
    private const long UnheardValidMicros = (2 * MemberSurvey.AskMicros) + 2_000_000;

    private const long QuotaRefusalValidMicros = 30_000_000;

    private readonly RaftNode _node = replica.Node;
    private readonly IClock _clock = replica.Clock;
    private readonly IStateSize? _size = replica.Machine.Find<IStateSize>();
    private Dictionary<NodeId, MemberMark> _members = [];
    private long _lookAtMicros;
    private long _leaderlessSinceMicros = replica.Clock.MonotonicMicros;
    private long _applyStalledSinceMicros = replica.Clock.MonotonicMicros;
    private LogIndex _applied;
    private LogIndex? _goal;
    private bool _isGoalOwnLog;
    private bool _hasCaughtUp;
    private Term _term;
    private (long FirstMicros, long LastMicros)? _unheardReports;
    private LogIndex _commit;
    private long _diskRefusals;
    private long? _diskRefusedSinceMicros;
    private long _quotaRefusals;
    private (long AtMicros, long StateBytes)? _lastQuotaRefusal;

    private readonly record struct MemberMark(LogIndex Match, long StoredAtMicros, long HeardAtMicros);

    /// <summary>Called once a tick.</summary>
    public void Work(long nowMicros)
    {
        if (nowMicros >= _lookAtMicros)
            Look(nowMicros);
    }

    /// <summary>The leader has asked for this node's state, and has said whether it hears this node.</summary>
    public void NoteSurvey(StatusRequest request)
    {
        long now = _clock.MonotonicMicros;
        Look(now);
        if (request.NotHeard)
            _unheardReports = (_unheardReports?.FirstMicros ?? now, now);
        else
            _unheardReports = null;
    }

    /// <summary>What is known as of now.</summary>
    public ReplicaFacts Facts()
    {
        long now = _clock.MonotonicMicros;
        Look(now);
        return new ReplicaFacts
        {
            LeaderlessMicros = now - _leaderlessSinceMicros,
            ApplyStallMicros = now - _applyStalledSinceMicros,
            IsStarting = !_hasCaughtUp,
            IsUnheard = _unheardReports is { } reports
                && reports.LastMicros - reports.FirstMicros >= UnheardConfirmationMicros,
            DiskRefusalMicros = now - (_diskRefusedSinceMicros ?? now),
            ForeignCallers = replica.ForeignCallers.Recent,
            RefusesAtQuota = _lastQuotaRefusal is not null,
            Members = _members.ToDictionary(
                member => member.Key.Value,
                member => new MemberProgress(now - member.Value.HeardAtMicros, now - member.Value.StoredAtMicros)),
            Process = replica.Options.DescribeProcess?.Invoke() ?? new ProcessFacts(),
        };
    }

    private void Look(long now)
    {
        _lookAtMicros = now + LookMicros;
        if (_node.Term != _term)
        {
            _term = _node.Term;
            _members.Clear();
            _unheardReports = null;
        }
        if (!_node.Leader.IsNone)
            _leaderlessSinceMicros = now;
        bool isReportOld = _node.Leader.IsNone || now - _unheardReports?.LastMicros > UnheardValidMicros;
        if (isReportOld)
            _unheardReports = null;
        LookAtApplying(now);
        LookAtQuota(now);
        LookAtFullDisk(now);
        if (_node.Role == Role.Leader)
            _members = _node.Peers.ToDictionary(peer => peer.Id, peer => MarkOf(peer, now));
        else
            _members.Clear();
    }

    private void LookAtApplying(long now)
    {
        LogIndex applied = replica.Applier.AppliedIndex;
        if (applied != _applied || applied >= LogIndex.Max(_node.Commit, _node.LeaderCommit))
            (_applied, _applyStalledSinceMicros) = (applied, now);
        // All of a new leader's log is committed soon, and it includes what was committed before. If it loses its
        // office first, it may lose the end of that log, too.
        if (_isGoalOwnLog && _node.Role != Role.Leader)
            (_goal, _isGoalOwnLog) = (null, false);
        if (_goal is null && !_node.Leader.IsNone)
        {
            _isGoalOwnLog = _node.Role == Role.Leader;
            _goal = _isGoalOwnLog ? _node.LastIndex : _node.LeaderCommit;
        }
        _hasCaughtUp |= _goal is { } goal && applied >= goal;
    }

    private void LookAtQuota(long now)
    {
        long stateBytes = _size?.UsedBytes ?? 0;
        if (replica.Counters.QuotaRefusals != _quotaRefusals)
            (_quotaRefusals, _lastQuotaRefusal) = (replica.Counters.QuotaRefusals, (now, stateBytes));
        if (_lastQuotaRefusal is { } last
            && (now - last.AtMicros > QuotaRefusalValidMicros || stateBytes < last.StateBytes))
            _lastQuotaRefusal = null;
    }

    // A leader that hopes to make room tells its clients to retry, and may go on doing so without success.
    private void LookAtFullDisk(long now)
    {
        long refusals = 0;
        foreach ((Code code, long count) in replica.Counters.Refusals)
            refusals += code is Code.Overloaded or Code.DiskFull ? count : 0;
        if (_node.Role != Role.Leader || !replica.Log.IsDiskFull || _node.Commit != _commit)
            _diskRefusedSinceMicros = null;
        else if (refusals != _diskRefusals)
            _diskRefusedSinceMicros ??= now;
        (_commit, _diskRefusals) = (_node.Commit, refusals);
    }

    private MemberMark MarkOf(PeerStatus peer, long now)
    {
        if (!_members.TryGetValue(peer.Id, out MemberMark before))
            return new MemberMark(peer.Match, now, now);
        bool isStoring = peer.Match != before.Match || peer.Match >= _node.LastIndex;
        return new MemberMark(
            peer.Match, isStoring ? now : before.StoredAtMicros, peer.RecentlyActive ? now : before.HeardAtMicros);
    }
}
