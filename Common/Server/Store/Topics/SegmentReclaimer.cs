using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Gives back the space of linked segments, in small steps. It deletes a link that no list names. While the others
/// waste too much, it copies the batches of the emptiest one to their message files. It does the same
/// with old segments, which would otherwise keep deleted keys and messages on the disk without a limit.
/// </summary>
/// <remarks>
/// It does not wait until the log has cut a segment. A cut must free space at once, also on a disk that has no room
/// for copies any more.
/// </remarks>
internal sealed class SegmentReclaimer(ReplicaContext replica, TopicPort port, PlaceWriter places, TopicDisk disk)
{
    /// <summary>The segments may waste this fraction of what is used in them, and <see cref="SpareSegments"/>.
    /// </summary>
    public const double WastedShare = 0.25;

    /// <summary>Retention empties the oldest segments by itself, so copying from those would be in vain.</summary>
    public const int SpareSegments = 2;

    // Even on a disk that is short of space, a segment is copied only for a gain of this fraction of its length.
    private const double GainMin = 1.0 / 16;

    // With more segments to give back, the pauses become shorter, so that it keeps up with any load.
    private const int BacklogSegments = 16;

    // How long a segment with a damaged batch is left to the repair.
    private const int DamagePauseSteps = 40;

    // Nothing waits for the copies from old segments, so they take a smaller share of the disk.
    private const int OldCopySlowdown = 8;

    private readonly RecordLog _log = replica.Log;

    // Used by the thread of the files.
    private readonly Queue<ExtentKey> _unread = new();

    private bool _isRunning;
    private bool _isWanted = !places.Use.IsEmpty;
    private long _nextAtMicros;

    /// <summary>Whether so much is wasted that no further batches should stay in the log.</summary>
    public bool IsBehind { get; private set; }

    /// <summary>Whether it is giving back space.</summary>
    public bool IsFreeing { get; private set; }

    /// <summary>Called for an extent whose batch could not be copied.</summary>
    public required Action<ExtentKey> Damaged { get; init; }

    /// <summary>A batch may have been left in its segment.</summary>
    public void NoteUse() => _isWanted = true;

    /// <summary>Whether <see cref="Begin"/> should be called.</summary>
    public bool IsDue(long nowMicros) => _isWanted && !_isRunning && nowMicros >= _nextAtMicros;

    /// <summary>Hands the disk one step.</summary>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="stored">The last index whose batches are all written or listed.</param>
    /// <param name="isShortOfSpace">Whether publishes wait for space.</param>
    /// <param name="mayCopy">False while files are being deleted, which may empty the segments without a copy.</param>
    public void Begin(long nowMicros, LogIndex stored, bool isShortOfSpace, bool mayCopy)
    {
        var step = new Step(_log.FirstIndex, _log.SegmentStartOf(stored), isShortOfSpace, mayCopy)
        {
            NowMicros = nowMicros,
            OldBeforeMicros = replica.Clock.UnixMicros - replica.Time.WallAheadMicros - port.LinkedMicrosMax,
            PauseMicros = port.ScrubStepMicros,
        };
        _isRunning = true;
        disk.Run(() => Run(step), _ =>
        {
            _isRunning = false;
            _isWanted = !step.IsLast;
            _nextAtMicros = nowMicros + step.PauseMicros;
            IsBehind = step.IsBehind;
            IsFreeing = step.HasFreed;
            if (step.DamagedExtent is { } key)
                Damaged(key);
        });
    }

    private void Run(Step step)
    {
        step.IsLast = places.Use.IsEmpty;
        ReadLists(step);
        LinkedSegment[] ended = [.. places.Use.Counted.Where(segment => segment.Link.First < step.EndedBefore)];
        foreach (LinkedSegment segment in ended.Where(segment => segment.Length is null).Take(port.ListsPerStep))
            segment.Length = ExtentBytes.LengthOf(port.Storage, segment.Link.FileName);
        long wastedBytes = ended.Where(segment => segment.UsedBytes > 0).Sum(segment => segment.WastedBytes);
        double allowedBytes =
            (WastedShare * ended.Sum(segment => segment.UsedBytes)) + (SpareSegments * _log.SegmentBytes);
        step.IsBehind = wastedBytes > 2 * allowedBytes;

        long movedBytes = DeleteUnused(step);
        if (movedBytes == 0 && step.MayCopy && (wastedBytes > allowedBytes || step.IsShortOfSpace))
            movedBytes = CopyFromEmptiest(step, ended.Where(one => one.WastedBytes > GainMin * one.Length));
        step.HasFreed = movedBytes > 0;
        if (movedBytes == 0 && step.MayCopy && !step.IsShortOfSpace)
            movedBytes = OldCopySlowdown * CopyFromEmptiest(step, ended.Where(step.IsOld));
        if (movedBytes == 0)
            return;
        double backlog = (ended.Sum(segment => segment.WastedBytes) - allowedBytes) / _log.SegmentBytes;
        double bytesPerSecond = port.DeletedBytesPerSecond * Math.Max(1, backlog / BacklogSegments);
        step.PauseMicros = step.IsShortOfSpace ? 0 : (long)(1e6 * movedBytes / bytesPerSecond);
    }

    // A list that cannot be read stays unread, and is tried again after a pause.
    private void ReadLists(Step step)
    {
        if (_unread.Count == 0)
        {
            foreach (ExtentKey key in places.Use.Unread)
                _unread.Enqueue(key);
        }
        for (int i = 0; i < port.ListsPerStep && _unread.TryDequeue(out ExtentKey key); i++)
        {
            if (places.Recount(key) is not null)
                step.PauseMicros = 0;
        }
    }

    private long DeleteUnused(Step step)
    {
        LinkedSegment? unused = places.Use.Counted.FirstOrDefault(segment => segment.UsedBytes == 0
            || (TopicMutants.SegmentsInUseDeleted && segment.Link.First < step.LogFirst));
        if (unused is null)
            return 0;
        places.Delete(unused.Link);
        // While the log has the segment, only a name goes.
        return unused.Link.First < step.LogFirst ? Math.Max(1, unused.Length ?? _log.SegmentBytes) : 1;
    }

    private long CopyFromEmptiest(Step step, IEnumerable<LinkedSegment> candidates)
    {
        long? freeBytes = null;

        // Copies from a segment that the log still has free nothing yet. They must leave room for the snapshots that
        // allow its cut.
        bool Fits(LinkedSegment segment) =>
            segment.UsedBytes + (segment.Link.First < step.LogFirst ? 0 : port.ReserveBytes)
            <= (freeBytes ??= port.Storage.FreeBytes);

        LinkedSegment? emptiest = candidates.Where(segment => segment.RetryAtMicros <= step.NowMicros && Fits(segment))
            .MinBy(segment => (double)segment.UsedBytes / segment.Length);
        if (emptiest is null || TopicMutants.SparseSegmentsStay)
            return 0;
        long usedBytes = emptiest.UsedBytes;
        ExtentKey key = emptiest.Extents.First();
        if (!places.TryCopyOut(key, emptiest.Link))
        {
            emptiest.RetryAtMicros = step.NowMicros + (DamagePauseSteps * port.ScrubStepMicros);
            step.DamagedExtent = key;
        }
        return Math.Max(0, usedBytes - emptiest.UsedBytes);
    }

    /// <summary>What the loop tells the thread of the files, and what it gets back.</summary>
    /// <param name="LogFirst">Segments that begin before this index were cut from the log.</param>
    /// <param name="EndedBefore">Segments that begin before this index get no more records.</param>
    /// <param name="IsShortOfSpace">See <see cref="Begin"/>.</param>
    /// <param name="MayCopy">See <see cref="Begin"/>.</param>
    private sealed record Step(LogIndex LogFirst, LogIndex EndedBefore, bool IsShortOfSpace, bool MayCopy)
    {
        public long NowMicros { get; init; }

        public long OldBeforeMicros { get; init; }

        public long PauseMicros { get; set; }

        public bool IsLast { get; set; }

        public bool IsBehind { get; set; }

        public bool HasFreed { get; set; }

        public ExtentKey? DamagedExtent { get; set; }

        public bool IsOld(LinkedSegment segment) =>
            segment.Link.First < LogFirst && segment.FirstMicros < OldBeforeMicros;
    }
}
