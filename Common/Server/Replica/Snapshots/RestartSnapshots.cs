using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Decides when a replica takes a restart snapshot (<see cref="SnapshotStore.Restart"/>). Used by the loop's thread.
/// </summary>
internal sealed class RestartSnapshots(ReplicaContext replica)
{
    // Bytes of log for each byte of a snapshot. Where the disk limits writes, they slow down by nearly the inverse.
    private const int LogPerSnapshot = 16;

    // A stop takes one that is written in about this time.
    private const double StopSecondsMax = 0.25;

    private readonly SnapshotOptions _options = replica.Options.Snapshots;
    private readonly SnapshotStore _store = replica.Ports.Snapshots!.Store;
    private readonly RecordLog _log = replica.Log;
    private readonly IStateSize? _size = replica.Machine.Find<IStateSize>();
    private long _restUntil;

    /// <summary>Whether the disk has no space to spare for one.</summary>
    public bool IsDiskShort { get; set; }

    // The state may have grown since the last one. Small entries take about twice as much in memory as in the file.
    private long SnapshotBytes => Math.Max((_size?.UsedBytes ?? 0) / 2, _store.Restart?.LengthBytes ?? 0);

    /// <summary>Whether one is due while the replica runs.</summary>
    public bool IsDue(long nowMicros, LogIndex applied) =>
        IsDueAfter(Math.Max(_options.RestartBytes, LogPerSnapshot * SnapshotBytes), nowMicros, applied);

    /// <summary>Whether one is worth its time when the replica stops.</summary>
    public bool IsDueAtStop(long nowMicros, LogIndex applied) =>
        SnapshotBytes <= _options.HurriedBytesPerSecond * StopSecondsMax
        && IsDueAfter(Math.Max(_options.RestartBytes / LogPerSnapshot, SnapshotBytes), nowMicros, applied);

    /// <summary>One could not be taken.</summary>
    public void Rest(long nowMicros) => _restUntil = nowMicros + _options.RetryMicros;

    private bool IsDueAfter(long logBytes, long nowMicros, LogIndex applied) =>
        _options.RestartBytes > 0 && !IsDiskShort && nowMicros >= _restUntil
        && _log.BytesBetween((_store.Start?.Index ?? LogIndex.Zero).Next, applied.Next) > logBytes;
}
