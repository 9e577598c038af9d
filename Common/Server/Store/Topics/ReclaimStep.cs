using Chorus.Common.KeyValue;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// One small step on the thread of the files. It deletes a link that no list names, or else copies some batches from
/// the emptiest segment to their message file, if the segments waste too much. It does the same with old segments,
/// which would otherwise keep deleted keys and messages on the disk without a limit.
/// </summary>
/// <remarks>
/// It does not wait until the log has cut a segment, because the disk may have no room for copies by then.
/// </remarks>
internal sealed class ReclaimStep(TopicPort port, PlaceWriter places, long segmentBytes)
{
    /// <summary>The segments may waste this fraction of what is used in them, and <see cref="WastedSegments"/>.
    /// </summary>
    public const double WastedShare = 0.25;

    /// <summary>Retention empties the oldest segments by itself, so copying from those would be in vain.</summary>
    public const int WastedSegments = 2;

    // A segment is copied only for a gain of this fraction of its length. The headers of records take less.
    private const double GainMin = 1.0 / 512;

    // With more segments to give back, the pauses become shorter, so that it keeps up with any load.
    private const int BacklogSegments = 16;

    // How long a segment with a damaged batch is left to the repair.
    private const int DamagePauseSteps = 40;

    // Nothing waits for the copies from old segments, so they take a smaller share of the disk.
    private const int OldCopySlowdown = 8;

    /// <summary>Monotonic time.</summary>
    public required long NowMicros { get; init; }

    /// <summary>The time in the log.</summary>
    public required long LogMicros { get; init; }

    /// <summary>Segments that begin before this index were cut from the log.</summary>
    public required LogIndex LogFirst { get; init; }

    /// <summary>Segments that begin before this index get no more records.</summary>
    public required LogIndex EndedBefore { get; init; }

    /// <summary>The free space that nothing else needs; negative if some is missing.</summary>
    public required long SpareBytes { get; init; }

    /// <summary>Whether publishes wait for space.</summary>
    public required bool IsShortOfSpace { get; init; }

    /// <summary>False while files are being deleted, which may empty the segments without a copy.</summary>
    public required bool MayCopy { get; init; }

    /// <summary>The time until the next step.</summary>
    public long PauseMicros { get; private set; } = port.ScrubStepMicros;

    /// <summary>Whether there was no list and no link.</summary>
    public bool FoundNothing { get; private set; }

    /// <summary>See <see cref="SegmentReclaimer.UsedBytes"/>.</summary>
    public long UsedBytes { get; private set; }

    /// <summary>See <see cref="SegmentReclaimer.WastedBytes"/>.</summary>
    public long WastedBytes { get; private set; }

    /// <summary>The free space if all of that were given back, as far as copies are worthwhile.</summary>
    public long ReachableFreeBytes { get; private set; }

    /// <summary>Whether these numbers are incomplete, as after a start.</summary>
    public bool IsCounting { get; private set; }

    /// <summary>Whether the waste is twice what a disk with enough space allows.</summary>
    public bool IsOverwhelmed { get; private set; }

    /// <summary>Whether it has freed space, or has come closer to that.</summary>
    public bool HasFreed { get; private set; }

    /// <summary>Whether a segment that was cut could be freed, if there were room for the copies.</summary>
    public bool LacksRoom { get; private set; }

    /// <summary>The extents whose places or batches could not be read.</summary>
    public List<ExtentKey> Damaged { get; } = [];

    /// <summary>Does the work, and sets the results.</summary>
    public void Run()
    {
        FoundNothing = places.Use.IsEmpty;
        ReadLists();
        LinkedSegment[] ended = [.. places.Use.Counted.Where(segment => segment.Link.First < EndedBefore)];
        foreach (LinkedSegment segment in ended.Where(segment => segment.Length is null).Take(port.ListsPerStep))
            segment.Length = ExtentBytes.LengthOf(port.Storage, segment.Link.FileName);
        UsedBytes = places.Use.Counted.Sum(segment => segment.UsedBytes);
        WastedBytes = ended.Sum(segment => segment.WastedBytes);

        long pinnedBytes = ended.Where(segment => segment.UsedBytes > 0).Sum(segment => segment.WastedBytes);
        double allowedBytes = (WastedShare * ended.Sum(segment => segment.UsedBytes)) + (WastedSegments * segmentBytes);
        IsOverwhelmed = pinnedBytes > 2 * allowedBytes;
        allowedBytes = IsShortOfSpace ? 0 : Math.Clamp(SpareBytes, 0, allowedBytes);
        LinkedSegment[] wasteful = [.. ended.Where(segment => segment.WastedBytes > GainMin * segment.Length)];
        ReachableFreeBytes = port.Storage.FreeBytes + wasteful.Sum(segment => segment.WastedBytes);
        IsCounting |= ended.Any(segment => segment.Length is null);
        if (IsCounting)
            PauseMicros = 0;

        long movedBytes = DeleteUnused();
        if (movedBytes == 0 && MayCopy && pinnedBytes > allowedBytes)
            movedBytes = CopyFromEmptiest(wasteful);
        HasFreed = movedBytes > 0;
        if (movedBytes == 0 && MayCopy)
            movedBytes = OldCopySlowdown * CopyFromEmptiest([.. ended.Where(IsOld)]);
        if (movedBytes == 0)
            return;
        double haste = Math.Max(1, (WastedBytes - allowedBytes) / segmentBytes / BacklogSegments);
        PauseMicros = IsShortOfSpace ? 0 : (long)(1e6 * movedBytes / (haste * port.DeletedBytesPerSecond));
    }

    private bool IsCut(LinkedSegment segment) => segment.Link.First < LogFirst;

    private bool IsOld(LinkedSegment segment) =>
        IsCut(segment) && segment.FirstMicros < LogMicros - port.LinkedMicrosMax;

    // A list that cannot be read stays unread, until the repair has made it unnecessary.
    private void ReadLists()
    {
        foreach (ExtentKey key in places.Use.Unread.Take(port.ListsPerStep).ToArray())
        {
            if (places.Recount(key) is null)
                Damaged.Add(key);
            else
                IsCounting = true;
        }
    }

    private long DeleteUnused()
    {
        LinkedSegment? unused = places.Use.Counted.FirstOrDefault(segment => segment.UsedBytes == 0);
        if (unused is null)
            return 0;
        places.Delete(unused.Link);
        // While the log has the segment, only a name goes.
        return IsCut(unused) ? Math.Max(1, unused.Length ?? segmentBytes) : 1;
    }

    private long CopyFromEmptiest(LinkedSegment[] candidates)
    {
        if (candidates.Length == 0)
            return 0;
        long freeBytes = port.Storage.FreeBytes;

        // Copies from a segment that the log still has free nothing yet, so they must not take the room for the
        // snapshots that allow its cut.
        bool Fits(LinkedSegment segment) => segment.UsedBytes <= (IsCut(segment) ? freeBytes : SpareBytes);

        LacksRoom |= candidates.Any(IsCut) && !candidates.Any(Fits);
        LinkedSegment? emptiest = candidates.Where(segment => segment.RetryAtMicros <= NowMicros && Fits(segment))
            .MinBy(segment => (double)segment.UsedBytes / segment.Length);
        if (emptiest is null)
            return 0;
        long usedBytes = emptiest.UsedBytes;
        ExtentKey key = emptiest.Extents.First();
        if (!places.TryCopyOut(key, emptiest.Link))
        {
            emptiest.RetryAtMicros = NowMicros + (DamagePauseSteps * port.ScrubStepMicros);
            Damaged.Add(key);
        }
        return Math.Max(0, usedBytes - emptiest.UsedBytes);
    }
}
