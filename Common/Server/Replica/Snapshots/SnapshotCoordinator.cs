using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>All that a replica does about snapshots: takes them, cuts the log behind them, fetches others'.</summary>
internal sealed class SnapshotCoordinator
{
    private const long LookMicros = 1_000_000;

    private readonly ReplicaOptions _options;
    private readonly RaftNode _node;
    private readonly RecordLog _log;
    private readonly PeerLink _link;
    private readonly ReplicaCounters _counters;
    private readonly ILogger _logger;
    private readonly SnapshotStore _store;
    private readonly LogRetention _retention;
    private readonly ISnapshotFiles? _files;
    private readonly IDiskExecutor _executor;
    private long _lookAt;

    /// <summary>Makes it idle.</summary>
    /// <param name="replica">Has a port for snapshots.</param>
    /// <param name="files">What snapshots describe and do not contain; null: nothing.</param>
    /// <param name="isTermDurable">Whether the disk knows the node's term.</param>
    public SnapshotCoordinator(ReplicaContext replica, ISnapshotFiles? files, Func<bool> isTermDurable)
    {
        (_options, _node, _log, _link) = (replica.Options, replica.Node, replica.Log, replica.Link);
        (_counters, _logger, _files) = (replica.Counters, replica.Logger, files);
        _options.Snapshots.Validate();
        SnapshotPort port = replica.Ports.Snapshots!;
        Taker = new SnapshotTaker(replica, isTermDurable) { Files = files };
        replica.Applier.Snapshots = Taker;
        (_store, _executor) = (port.Store, port.Executor);
        _retention = new LogRetention(_log, _options.Snapshots.KeepBytes, port.LowestPinned, replica.Ports.Reports);
        if (_options.Snapshots.YieldsToFullDisk)
            Pressure = new DiskPressure(_log, _store);
        if (replica.Ports.Fetch is { } fetch)
            Fetch = new SnapshotFetch(_options, port, _node, fetch, isTermDurable, _logger, files);
    }

    /// <summary>Takes snapshots.</summary>
    public SnapshotTaker Taker { get; }

    /// <summary>Watches the free disk space; null: it is ignored.</summary>
    public DiskPressure? Pressure { get; }

    /// <summary>Fetches others'; null: nobody can be asked.</summary>
    public SnapshotFetch? Fetch { get; }

    /// <summary>Monotonic time at which it has something to do, whatever comes; far away while it has not.</summary>
    public long NextWorkMicros => Math.Min(Taker.NextWorkMicros, Fetch?.NextWorkMicros ?? long.MaxValue);

    /// <summary>What the core is told of a snapshot.</summary>
    public static SnapshotMark? Mark(SnapshotInfo? snapshot) => snapshot is null
        ? null
        : new SnapshotMark(snapshot.Index, snapshot.Header.Last.Term, snapshot.Header.Configuration);

    /// <summary>Once a round of the loop, when nothing of the core's waits to be taken.</summary>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="logMicros">The time of the log.</param>
    /// <param name="applied">Last index applied.</param>
    /// <param name="isCatchingUp">Whether the node fetches what others have committed long ago.</param>
    /// <returns>Whether the log was cut.</returns>
    public bool Work(long nowMicros, long logMicros, LogIndex applied, bool isCatchingUp)
    {
        if (Pressure is { } pressure)
        {
            if (pressure.Look(nowMicros, applied, Taker, _files?.ReservedBytes ?? 0)
                && pressure.KeepBytes is not null)
                _lookAt = nowMicros;
            _files?.IsLogShrinking = pressure.IsReclaiming;
            (Taker.IsUrgent, Taker.Restarts.IsDiskShort) = (pressure.WantsSnapshot, pressure.IsShort);
            (_retention.RoomBytes, _retention.OverridesNeeds) = (pressure.KeepBytes, pressure.IsCritical);
        }
        _files?.IsLogFull = _log.IsDiskFull;
        _log.Skipped.Work(nowMicros, _executor, isUrgent: Pressure is { IsShort: true });
        Taker.Work(nowMicros, applied, isCatchingUp);
        if (!CutLog(nowMicros, logMicros, applied))
            return false;
        Pressure?.NoteCut(nowMicros);
        if (_retention.RoomBytes < _options.Snapshots.KeepBytes && _counters.LogCutsForRoom++ == 0)
            _logger.KeepsLessLog(_options.Id);
        _counters.LogCuts++;
        _link.Cut(_log.FirstIndex);
        _node.LogCut(_log.Base.Index);
        _logger.LogCut(_options.Id, _log.FirstIndex);
        return true;
    }

    // What a start from the older snapshot needs is kept in any case; a state in a file may be behind the snapshots
    // after a start.
    private bool CutLog(long nowMicros, long logMicros, LogIndex applied)
    {
        if (nowMicros < _lookAt || !_log.Skipped.IsComplete)
            return false;
        _lookAt = nowMicros + LookMicros;
        LogIndex safe = _store.SafeIndex;
        if (safe < _log.FirstIndex || _files is { NeedsLog: true })
            return false;
        LogIndex settled = LogIndex.Min(applied, LogIndex.Min(_node.Commit, _node.DurableIndex));
        return _retention.Work(
            _node.Configuration, nowMicros, LogIndex.Min(safe, settled).Next, () => NeededByMembers(logMicros));
    }

    // What is young is kept for members that are away for a short while.
    private LogIndex NeededByMembers(long logMicros)
    {
        LogIndex lowest = _retention.RoomBytes is null
            ? _log.FirstSince(logMicros - _options.Snapshots.KeepMicros)
            : _log.LastIndex.Next;
        foreach (PeerStatus peer in _node.Peers)
        {
            if (peer.RecentlyActive)
                lowest = LogIndex.Min(lowest, peer.Match.Next);
        }
        return lowest;
    }
}
