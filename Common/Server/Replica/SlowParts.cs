using Chorus.Common.Log;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>Names a slow disk or link in the log, and says when it has recovered.</summary>
internal sealed partial class SlowParts(RaftNode node, RecordLog log, RoundTrips trips, IClock clock, ILogger logger)
{
    private const long StalledFlushMicros = 8_000_000;
    private const long HangMicros = 10_000_000;
    private const long CheckMicros = 1_000_000;

    // A part that hovers around its limit gets two lines in this time.
    private const long RecoveryLineMicros = 30_000_000;

    private readonly SlownessWatch _flushes = new(SlownessWatch.SlowFlushMicros);

    // When each slow part was named. The node's own id stands for its disk, the others for their links.
    private readonly Dictionary<NodeId, long> _namedAt = [];
    private long _checkAtMicros;

    // The commit index that later entries wait behind, and since when; null while none waits.
    private (LogIndex Commit, long SinceMicros)? _wait;

    /// <summary>How long flushes take at least; 0 unless the disk is slow.</summary>
    public long FlushMicros => Math.Max(StalledMicros, _flushes.RecentSlowMicros(clock.MonotonicMicros));

    /// <summary>Whether the disk has stopped responding, or its work waits for anything but room.</summary>
    public bool DiskHangs => log.StalledMicros >= HangMicros && !log.IsDiskFull;

    /// <summary>Whether entries wait and none is committed, as when the disks of other voters hang.</summary>
    public bool CommitsHang =>
        _wait is { } wait && wait.Commit == node.Commit && clock.MonotonicMicros - wait.SinceMicros >= HangMicros;

    private long StalledMicros =>
        log.StalledMicros >= StalledFlushMicros && log.WaitsFor is null ? log.StalledMicros : 0;

    /// <summary>The disk has finished a batch.</summary>
    public void Flushed(long micros) => _flushes.Add(micros, clock.MonotonicMicros);

    /// <summary>Called once a tick.</summary>
    public void Work(long nowMicros)
    {
        if (nowMicros < _checkAtMicros)
            return;
        _checkAtMicros = nowMicros + CheckMicros;
        if (node.LastIndex <= node.Commit)
            _wait = null;
        else if (_wait?.Commit != node.Commit)
            _wait = (node.Commit, nowMicros);
        long flushMicros = Math.Max(StalledMicros, _flushes.SlowMicros);
        if (flushMicros > 0 && _namedAt.TryAdd(node.Self, nowMicros))
            DiskSlow(logger, log.Location, flushMicros / 1_000);
        else if (flushMicros == 0 && TryForget(node.Self, nowMicros))
            DiskRecovered(logger);
        foreach (PeerStatus peer in node.Peers)
        {
            long tripMicros = trips.SlownessOf(peer.Id)?.SlowMicros ?? 0;
            if (tripMicros > 0 && _namedAt.TryAdd(peer.Id, nowMicros))
                LinkSlow(logger, peer.Id, tripMicros / 1_000);
            else if (tripMicros == 0 && TryForget(peer.Id, nowMicros))
                LinkRecovered(logger, peer.Id);
        }
    }

    private bool TryForget(NodeId part, long nowMicros) =>
        _namedAt.TryGetValue(part, out long at) && nowMicros - at >= RecoveryLineMicros && _namedAt.Remove(part);

    [LoggerMessage(670, LogLevel.Warning,
        "its disk is slow: flushes in {Folder} take {Ms} ms or longer. Every write waits for the disks of a "
            + "majority. Check whether the disk is throttled or shared")]
    private static partial void DiskSlow(ILogger logger, string folder, long ms);

    [LoggerMessage(671, LogLevel.Information, "its disk is no longer slow")]
    private static partial void DiskRecovered(ILogger logger);

    [LoggerMessage(672, LogLevel.Warning,
        "the link to {Member} is slow: round trips take {Ms} ms or longer. Check its delay and bandwidth, and the "
            + "load on both machines")]
    private static partial void LinkSlow(ILogger logger, NodeId member, long ms);

    [LoggerMessage(673, LogLevel.Information, "the link to {Member} is no longer slow")]
    private static partial void LinkRecovered(ILogger logger, NodeId member);
}
