using System.Runtime.ExceptionServices;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;

namespace Chorus.Common.Hosting;

/// <summary>Asks the other members for the messages of an archive's gaps. Used by one thread.</summary>
/// <remarks>
/// A Logger that was away, or a replica, may have them. The gaps that <see cref="ArchiveLosses"/> reports are tried
/// again and again, after a pause that doubles. All others, such as the history from before this Logger, are tried
/// rarely, and whenever a silent Logger returns. See "Gaps and damage" in docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveRefill(ArchiveParts parts, ArchiveLosses losses)
{
    private const long PauseMicrosMin = 2_000_000;
    private const long PauseMicrosMax = 60_000_000;
    private const long ProbeMicros = 5_000_000;
    private const int GapsAtOnceMax = 16;

    private readonly TopicArchive _archive = parts.Archive;
    private readonly List<GapCopy> _attempts = [];

    // Each gap with the lowest offset at which a file of use may begin.
    private readonly Queue<(OffsetGap Gap, ulong Floor)> _untried = new();

    // Loggers do not list where a file ends. These have turned out to end before a gap.
    private readonly HashSet<(ExtentKey Key, int Bytes)> _useless = [];

    // The pause before all gaps are tried again doubles, since an error may last, or a Logger may come and go.
    private readonly SourceHealth _retries = new(PauseMicrosMin, PauseMicrosMax);
    private string[] _silent = [];
    private long _allAtMicros = parts.Clock.MonotonicMicros + parts.Pace.CheckMicros;
    private long _lossesAtMicros;
    private long _probeAtMicros;
    private long _pauseMicros = PauseMicrosMin;
    private ulong _missing;

    private long NowMicros => parts.Clock.MonotonicMicros;

    /// <summary>Takes the outcomes of some attempts, and begins the next.</summary>
    /// <exception cref="IOException">One of them could not write its file.</exception>
    public void Work(ArchiveSources sources)
    {
        WatchLoggers(sources.Loggers);
        if (_attempts.Any(attempt => !attempt.IsOver))
            return;
        _attempts.ForEach(Conclude);
        Exception? error = _attempts.Find(attempt => attempt.Error is not null)?.Error;
        _attempts.Clear();
        if (error is not null)
        {
            TryAllSoon();
            ExceptionDispatchInfo.Throw(error);
        }
        if (_untried.Count == 0)
            BeginPass();
        int count = Math.Min(_untried.Count, GapsAtOnceMax);
        long bytesMax = RangeCopy.UsualBytesMax / Math.Max(1, count);
        for (int i = 0; i < count; i++)
        {
            (OffsetGap gap, ulong floor) = _untried.Dequeue();
            if (PartitionOf(gap) is { } partition)
                _attempts.Add(new GapCopy(this, partition, gap, floor, sources.All) { BytesMax = bytesMax });
        }
        _attempts.ForEach(parts.Queue.Add);
    }

    private void TryAllSoon() => _allAtMicros = Math.Min(_allAtMicros, NowMicros + _retries.Fail(NowMicros));

    private void WatchLoggers(string[] loggers)
    {
        string[] silent = [.. loggers.Where(parts.Client.IsSilent)];
        // One that is no longer named may have returned at another address.
        if (_silent.Except(silent).Any())
            TryAllSoon();
        _silent = silent;
        if (NowMicros < _probeAtMicros)
            return;
        _probeAtMicros = NowMicros + ProbeMicros;
        // Any request shows whether a Logger is back.
        foreach (string logger in silent)
            parts.Client.AskForExtents(logger, default);
    }

    private void BeginPass()
    {
        bool hasGrown = losses.Count > _missing;
        bool triesAll = NowMicros >= _allAtMicros;
        _missing = losses.Count;
        if (!triesAll && !hasGrown && NowMicros < _lossesAtMicros)
            return;
        foreach (OffsetGap gap in losses.Gaps.Union(triesAll ? _archive.Partitions.SelectMany(GapsOf) : []))
            _untried.Enqueue((gap, FloorOf(gap)));
        if (triesAll)
            _allAtMicros = NowMicros + parts.Pace.ScrubPauseMicros;
        _pauseMicros = hasGrown ? PauseMicrosMin : Math.Min(2 * _pauseMicros, PauseMicrosMax);
        _lossesAtMicros = NowMicros + _pauseMicros;
    }

    // What was removed for the limit must not come back, nor what a bucket has.
    private IEnumerable<OffsetGap> GapsOf(ArchivedPartition partition)
    {
        bool wantsHistory = _archive is { HasLimit: false, WaitsForUpload: false, HasRemoved: false };
        return partition.GapsFrom(wantsHistory ? 0 : partition.First)
            .Where(gap => _archive.Stored?.GapsIn(gap) is not []);
    }

    private ArchivedPartition? PartitionOf(OffsetGap gap) => _archive.Find(gap.Place.Files, gap.Place.Partition);

    // A file before the one at which the gap begins is of no use, and the limit may have removed it.
    private ulong FloorOf(OffsetGap gap) =>
        PartitionOf(gap) is { Extents.Count: > 0 } partition && partition.First <= gap.Place.First
            ? partition.Extents[partition.IndexOf(gap.Place.First)].Key.First
            : 0;

    private void Conclude(GapCopy attempt)
    {
        _lossesAtMicros = NowMicros + _pauseMicros;
        OffsetGap gap = attempt.Gap;
        foreach ((ExtentPrefix content, int offeredBytes) in attempt.Tried)
        {
            ulong first = Math.Max(gap.Place.First, content.Key.First);
            if (content.End > first)
                parts.Logger.ArchiveFillsGap(parts.Name, first, content.End - 1, _archive.PathOf(content.Key));
            else if (content.Bytes >= offeredBytes)
                _useless.Add((content.Key, offeredBytes));
        }
        if (attempt.Tried is not [.., (var last, _)])
            return;
        // The rest is tried at once, also after a file that no source could send.
        ulong floor = last.Key.First + 1;
        ulong from = Math.Max(gap.Place.First, Math.Max(floor, last.End));
        if (from < gap.Until)
            _untried.Enqueue((gap with { Place = gap.Place with { First = from } }, floor));
    }

    private sealed class GapCopy(
        ArchiveRefill refill, ArchivedPartition partition, OffsetGap gap, ulong floor, string[] sources)
        : RangeCopy(refill._archive, partition, gap.Place.First, sources)
    {
        public OffsetGap Gap => gap;

        protected override bool MayLeaveHole => true;

        public override void Prepare(ExtentCopy copy)
        {
            // After a crash, a file that lies behind the end of the stored index counts as durable unless it is the
            // last. That is not true of a file in a gap, so the index must reach beyond the gap first.
            if (Archive.HasUnsavedGap)
                Archive.Flush(savesIndex: true);
        }

        protected override bool IsOfUse(ExtentInfo offer) => offer.First >= floor && offer.First < gap.Until
            && !refill._useless.Contains((ExtentKey.Of(offer), (int)offer.Bytes));
    }
}
