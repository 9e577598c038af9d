using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Holds the reads with <see cref="ShardQuery.ClosesMicros"/> on the leader until their time is closed: a committed
/// record has that time or a later one, so no further write can get an earlier one. Used by the loop's thread.
/// </summary>
/// <remarks>
/// The writes of clients close a time as well. Otherwise one empty record serves all reads that wait, at most once a
/// heartbeat.
/// </remarks>
internal sealed class TimeClosings(ReplicaContext replica)
{
    // After this a read is refused as overloaded. Its client may have gone, or sends it again.
    private const long WaitMicrosMax = 2 * TimeLimits.AheadMicrosMax;

    private static readonly byte[] Report = ShardCommand.Report();

    private readonly RaftNode _node = replica.Node;
    private readonly Responder _responder = replica.Responder;
    private readonly List<Waiter> _waiters = [];
    private long _appendAtMicros;

    /// <summary>Takes a report if it is to close a time.</summary>
    public bool TryTake(in ReplyTarget target, ReadOnlySpan<byte> query)
    {
        if (!ShardCommand.TryReadQuery(query, out _, out ShardQuery? asked) || asked.ClosesMicros == 0)
            return false;
        long clocksMicros = replica.TimeNotes.ClocksAt(replica.Time.NowMicros);
        // The notes follow a step of the clocks only after a moment, so the time waits if any of them has reached it.
        long latestMicros = Math.Max(replica.Clock.UnixMicros, replica.Time.Voters.Agreed()?.NotPassedMicros ?? 0);
        long limitMicros = Math.Max(clocksMicros, latestMicros) + TimeLimits.AheadMicrosMax;
        if (_node.Role == Role.Leader && asked.ClosesMicros > limitMicros)
        {
            _responder.Refuse(
                target, Code.Refused, RefusalReason.Future, $"it is {TimeText.Of(clocksMicros)} at the cluster", "");
            return true;
        }
        _waiters.Add(new Waiter(target, asked.ClosesMicros, _node.Term, replica.Clock.MonotonicMicros + WaitMicrosMax));
        return true;
    }

    /// <summary>Once a round, where records may be appended.</summary>
    public void Work()
    {
        if (_waiters.Count == 0)
            return;
        long nowMicros = replica.TimeNotes.ClocksAt(replica.Time.NowMicros);
        bool mayAppend = replica.Clock.MonotonicMicros >= _appendAtMicros && _node.TransferTarget.IsNone;
        _waiters.RemoveAll(waiter => TryFinish(waiter, appends: mayAppend && waiter.TimeMicros <= nowMicros));
    }

    // Whether the read was answered, or is now an ordinary one.
    private bool TryFinish(Waiter waiter, bool appends)
    {
        if (_node.Role != Role.Leader || _node.Term != waiter.Term)
        {
            _responder.Fail(
                waiter.Target, Code.NotLeader, "only the leader can close a time", Responder.TryLater,
                replica.Link.ClientAddressOf(_node.Leader));
            return true;
        }
        if (waiter.Index is null && appends && !IsInLog(waiter))
        {
            if (!replica.Proposals.HasRoom(waiter.Target, RecordHeader.SizeBytes))
                return true;
            replica.TimeNotes.AppendEmpty();
            long heartbeatMicros = replica.Options.Raft.HeartbeatTicks * replica.Options.TickMicros;
            _appendAtMicros = replica.Clock.MonotonicMicros + heartbeatMicros;
        }
        if (IsInLog(waiter))
            waiter.Index ??= replica.Log.LastIndex;
        if (waiter.Index <= _node.Commit && _node.TryRead(ReadKind.Index, out ulong ticket))
        {
            replica.Applier.Reads.Add(ReadKind.Index, ticket, waiter.Target, Report);
            return true;
        }
        if (replica.Clock.MonotonicMicros < waiter.UntilMicros)
            return replica.Proposals.Disks.RefusesForFollowers(waiter.Target);
        _responder.Fail(waiter.Target, Code.Overloaded, "the leader has committed no later record", Responder.TryLater);
        return true;
    }

    private bool IsInLog(Waiter waiter) => replica.TimeNotes.ClocksAt(replica.Log.LastTimeMicros) >= waiter.TimeMicros;

    private sealed record Waiter(ReplyTarget Target, long TimeMicros, Term Term, long UntilMicros)
    {
        // A record that closes the time, once there is one.
        public LogIndex? Index { get; set; }
    }
}
