using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Keeps a replica's own log from filling its disk. When free space runs short, it asks for snapshots before they are
/// due, and lowers the length of log that is kept by as much as is missing. Used by the loop's thread.
/// </summary>
internal sealed class DiskPressure(RecordLog log, SnapshotStore store)
{
    private const long LookMicros = 100_000;

    // The next segment, and what is written while two snapshots are taken.
    private const int ReservedSegments = 3;

    // A log whose disk was full looks for room once a second.
    private const long RecoveryMicros = 1_500_000;

    private readonly FreeSpaceProbe _freeSpace = new(store.Storage);
    private long _lookAtMicros;
    private long _freedUntilMicros;
    private bool _needsEntry;

    /// <summary>Whether a snapshot should be taken now, and quickly.</summary>
    public bool WantsSnapshot { get; private set; }

    /// <summary>Whether the next two snapshots may not fit.</summary>
    public bool IsShort { get; private set; }

    /// <summary>The bytes of log that there is room for; null while the disk is not short.</summary>
    public long? KeepBytes { get; private set; }

    /// <summary>Whether the log is cut even where members, observers or transfers still need it.</summary>
    public bool IsCritical => log.RoomBytes < log.SegmentBytes / 2;

    /// <summary>Whether snapshots and cuts are about to free disk space, or have just done so.</summary>
    public bool IsReclaiming { get; private set; }

    /// <summary>Whether a leader should append an empty entry, so that another snapshot can be taken.</summary>
    public bool TakeNeedForEntry()
    {
        bool needs = _needsEntry;
        _needsEntry = false;
        return needs;
    }

    /// <summary>Looks at the disk if it is time; returns whether it did.</summary>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="applied">Last index applied.</param>
    /// <param name="taker">Takes the snapshots.</param>
    /// <param name="reservedBytes">Free space below which other files of the replica cannot grow.</param>
    public bool Look(long nowMicros, LogIndex applied, SnapshotTaker taker, long reservedBytes = 0)
    {
        if (nowMicros < _lookAtMicros)
            return false;
        long freeBytes = 0;
        if (!log.IsRemoving && !_freeSpace.TryMeasure(log.Reader, out freeBytes))
            return false;
        _lookAtMicros = nowMicros + LookMicros;
        (WantsSnapshot, KeepBytes, _needsEntry) = (false, null, false);
        // The free space does not show yet what has been cut.
        if (log.IsRemoving)
        {
            NoteCut(nowMicros);
            return false;
        }
        LogIndex newest = store.Newest?.Index ?? LogIndex.Zero;
        long snapshotBytes = store.Newest?.LengthBytes ?? 0;
        long missingBytes = (ReservedSegments * log.SegmentBytes) + (2 * snapshotBytes) + reservedBytes - freeBytes;
        // With a margin, since those files count what waits to be written, too.
        bool isBlocked = log.IsDiskFull || freeBytes < reservedBytes + (reservedBytes / 8);
        if (missingBytes > 0)
            KeepBytes = Math.Max(0, log.BytesBetween(log.FirstIndex, log.LastIndex.Next) - missingBytes);

        // The state may have grown by as much as the log since the newest snapshot.
        IsShort = missingBytes > -2 * log.BytesBetween(newest.Next, applied.Next);
        LogIndex lastSegment = log.CutToKeep(0);
        long gainBytes = log.BytesBetween(store.SafeIndex.Next, lastSegment);
        bool helps = IsShort && freeBytes > snapshotBytes && applied.Next >= lastSegment
            && gainBytes > (isBlocked ? 0 : snapshotBytes / 2) && !taker.IsResting(nowMicros);
        WantsSnapshot = helps && applied > newest;
        _needsEntry = helps && isBlocked && newest == log.LastIndex && log.HasRoomForEmptyEntry;
        bool canCut = KeepBytes is { } keep
            && log.FirstIndex < LogIndex.Min(log.CutToKeep(keep), store.SafeIndex.Next) && gainBytes == 0;
        IsReclaiming = WantsSnapshot || _needsEntry || canCut || nowMicros < _freedUntilMicros;
        return true;
    }

    /// <summary>The log has been cut.</summary>
    public void NoteCut(long nowMicros)
    {
        (_freedUntilMicros, IsReclaiming) = (nowMicros + RecoveryMicros, true);
        _freeSpace.Invalidate();
    }
}
