using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Gives back the space of linked segments. It decides on the loop how much they may waste, and has the thread of the
/// files run one <see cref="ReclaimStep"/> after the other.
/// </summary>
internal sealed class SegmentReclaimer(
    ReplicaContext replica, TopicPort port, PlaceWriter places, TrimmedFiles trimmed, TopicDisk disk)
{
    // A little more than DiskPressure keeps free.
    private const int SnapshotsFree = 3;
    private const int SegmentsFree = 4;

    private const long WarningMicros = 60_000_000;

    private readonly RecordLog _log = replica.Log;
    private ReclaimStep? _last;
    private bool _isRunning;
    private bool _isWanted = !places.Use.IsEmpty;
    private long _nextAtMicros;
    private long _warnAtMicros;

    /// <summary>Whether it is giving back space.</summary>
    public bool IsFreeing => _last is { HasFreed: true };

    /// <summary>The length of the batches in linked segments, a moment ago.</summary>
    public long UsedBytes => _last?.UsedBytes ?? 0;

    /// <summary>The rest of those segments, as far as the log has ended them.</summary>
    public long WastedBytes => _last?.WastedBytes ?? 0;

    /// <summary>Called for an extent whose places or batches cannot be read.</summary>
    public required Action<ExtentKey> Damaged { get; init; }

    /// <summary>Whether further batches may stay in the log. On a tight disk, a cut of the log must free space.
    /// </summary>
    public bool AllowsMore(long freeBytes) => _last is not { IsOverwhelmed: true } && SpareOf(freeBytes) > 0;

    /// <summary>The free space that it can bring about; unlimited while a start has not counted the waste.</summary>
    public long ReachableOf(long freeBytes) => _last switch
    {
        _ when !_isWanted => freeBytes,
        { IsCounting: false } => Math.Max(freeBytes, _last.ReachableFreeBytes),
        _ => long.MaxValue,
    };

    /// <summary>A batch may have been left in its segment.</summary>
    public void NoteUse() => _isWanted = true;

    /// <summary>Whether <see cref="Begin"/> should be called.</summary>
    public bool IsDue(long nowMicros) => _isWanted && !_isRunning && nowMicros >= _nextAtMicros;

    /// <summary>Hands the disk one step.</summary>
    /// <param name="current">The index whose batches are being stored. Its segment may get further places.</param>
    /// <param name="freeBytes">Free space of the disk.</param>
    /// <param name="isShortOfSpace">Whether publishes wait for space.</param>
    public void Begin(LogIndex current, long freeBytes, bool isShortOfSpace)
    {
        var step = new ReclaimStep(port, places, _log.SegmentBytes)
        {
            NowMicros = replica.Clock.MonotonicMicros,
            LogMicros = replica.Clock.UnixMicros - replica.Time.WallAheadMicros,
            LogFirst = _log.FirstIndex,
            EndedBefore = _log.SegmentStartOf(current),
            SpareBytes = SpareOf(freeBytes),
            IsShortOfSpace = isShortOfSpace,
            MayCopy = !trimmed.IsPacing,
        };
        _isRunning = true;
        disk.Run(step.Run, _ => End(step));
    }

    // The free space that neither snapshots, nor the log, nor the files that wait for a Logger need.
    private long SpareOf(long freeBytes) => trimmed.SpareOf(freeBytes) - (SegmentsFree * _log.SegmentBytes)
        - (SnapshotsFree * (replica.Ports.Snapshots?.Store.Newest?.LengthBytes ?? 0));

    private void End(ReclaimStep step)
    {
        _last = step;
        _isRunning = false;
        _isWanted = !step.FoundNothing;
        _nextAtMicros = step.NowMicros + step.PauseMicros;
        step.Damaged.ForEach(Damaged);
        if (!step.LacksRoom || step.NowMicros < _warnAtMicros)
            return;
        _warnAtMicros = step.NowMicros + WarningMicros;
        replica.Logger.ReclaimNeedsRoom(replica.Options.Id, step.WastedBytes >> 20, (2 * _log.SegmentBytes) >> 20);
    }
}
