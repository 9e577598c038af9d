using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Shows the figures of a replica to other threads, every now and then at the end of a round.</summary>
internal sealed class StatusPublisher(
    ReplicaView view, NodeId self, RaftNode node, RecordLog log, Applier applier, StatusReport report,
    IClock clock)
{
    /// <summary>Pause between two of them: making one takes some hundredth of a millisecond.</summary>
    public const long EveryMicros = 200_000;

    private long _nextMicros;
    private long _waitedAt;
    private long _leaderlessSince = clock.MonotonicMicros;
    private long _stalledSince = clock.MonotonicMicros;
    private LogIndex _applied;
    private LogIndex? _goal;
    private bool _hasCaughtUp;

    /// <summary>Shows new figures, if it is time.</summary>
    public void Work()
    {
        long now = clock.MonotonicMicros;
        if (now < _nextMicros)
            return;
        _nextMicros = now + EveryMicros;
        // A disk that waits for room or for descriptors does its work: it says what it waits for.
        if (log.WaitsFor is not null)
            _waitedAt = now;
        if (!node.Leader.IsNone)
            _leaderlessSince = now;
        if (applier.AppliedIndex != _applied || _applied >= LogIndex.Max(node.Commit, node.LeaderCommit))
            (_applied, _stalledSince) = (applier.AppliedIndex, now);
        view.Show(new ReplicaFigures
        {
            Status = report.Describe(),
            AtMicros = now,
            DiskBusyMicros = Math.Min(log.StalledMicros, now - _waitedAt),
            LeaderlessMicros = now - _leaderlessSince,
            ApplyStallMicros = now - _stalledSince,
            HasCaughtUp = HasCaughtUp(),
            IsMember = node.Configuration.Find(self) is not null,
        });
    }

    // Of a new leader's log all is committed soon, and what was committed before stands in it.
    private bool HasCaughtUp()
    {
        if (_goal is null && !node.Leader.IsNone)
            _goal = node.Role == Role.Leader ? node.LastIndex : node.LeaderCommit;
        _hasCaughtUp = _hasCaughtUp || (_goal is { } goal && applier.AppliedIndex >= goal);
        return _hasCaughtUp;
    }
}
