using Chorus.Common.KeyValue;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>
/// Looks for damage in an archive: often by the lengths of the files, and slowly by reading them from the disk. On its
/// way it hands each gap to the <see cref="ArchiveRefill"/>. Used by one thread.
/// </summary>
internal sealed class ArchiveScrub(TopicArchive archive, ArchiveRefill refill, ArchivePace pace, IClock clock)
{
    private const int LengthsPerRound = 64;
    private const int StepsPerRound = 16;
    private const int BytesPerMicro = 16;
    private const long CreditMicros = 250_000;

    private readonly Queue<ArchivedExtent> _unmeasured = new();

    // A step without an extent is about the messages before the first one.
    private Stack<(ArchivedPartition Partition, ArchivedExtent? Extent)> _steps = new();
    private long _measureAtMicros;
    private long _stepAtMicros = clock.MonotonicMicros + pace.CheckMicros;

    /// <summary>Does what is due.</summary>
    public void Work()
    {
        long now = clock.MonotonicMicros;
        CheckLengths(now);
        if (_steps.Count == 0 && now >= _stepAtMicros)
            Begin(now);
        for (int i = 0; i < StepsPerRound && now >= _stepAtMicros && _steps.TryPop(out var step); i++)
        {
            _stepAtMicros = _steps.Count == 0
                ? now + pace.ScrubPauseMicros
                : Math.Max(_stepAtMicros, now - CreditMicros) + ((step.Extent?.Bytes ?? 0) / BytesPerMicro);
            if (step.Extent is null)
                refill.WantHistory(step.Partition, step.Partition.First);
            else if (archive.Has(step.Extent) && IsWhole(step.Extent))
                FindGap(step.Partition, step.Extent);
        }
    }

    private void CheckLengths(long now)
    {
        if (_unmeasured.Count == 0 && now >= _measureAtMicros)
        {
            _measureAtMicros = now + pace.CheckMicros;
            archive.Refresh(onlyIfMissing: true);
            foreach (ArchivedExtent extent in archive.Partitions.SelectMany(partition => partition.Extents))
                _unmeasured.Enqueue(extent);
        }
        for (int i = 0; i < LengthsPerRound && _unmeasured.TryDequeue(out ArchivedExtent? extent); i++)
        {
            if (archive.Has(extent) && ExtentReader.LengthOf(archive.Storage, extent.Key) < extent.Bytes)
                archive.NoteDamaged(extent);
        }
    }

    // Unread files come first: one may have been lost after them, and the replicas may still have it.
    private void Begin(long now)
    {
        _steps = new(archive.Partitions
            .SelectMany(partition => partition.Extents.Prepend(null).Select(extent => (partition, extent)))
            .OrderBy(step => step.extent is { IsUnread: false }).Reverse());
        _stepAtMicros = _steps.Count == 0 ? now + pace.ScrubPauseMicros : now;
        archive.Refresh(onlyIfMissing: false);
    }

    private bool IsWhole(ArchivedExtent extent)
    {
        ExtentPrefix found = ExtentReader.Verify(archive.Storage, extent.Key, extent.Bytes);
        if (extent.IsUnread && found.Bytes == extent.Bytes)
            archive.NoteRead(extent, found);
        if (found != extent.Content)
            archive.NoteDamaged(extent);
        return found == extent.Content;
    }

    // The gap after a file. What a bucket has is none.
    private void FindGap(ArchivedPartition partition, ArchivedExtent before)
    {
        var place = new ExtentKey(partition.Files, partition.Number, before.Content.End);
        var gap = new OffsetGap(place, partition.FirstAfter(before.Key.First));
        if (place.First < gap.Until && archive.Stored?.GapsIn(gap) is not [])
            refill.Want(gap);
    }
}
