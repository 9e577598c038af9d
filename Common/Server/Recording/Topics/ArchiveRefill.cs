using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Asks the other members for the messages of an archive's gaps. Used by one thread; blocks.</summary>
/// <remarks>
/// A Logger that was away, or a replica, may have them. The gaps that <see cref="ArchiveLosses"/> reports are tried
/// again and again, after a pause that doubles. The others, such as the history from before this Logger, are tried once
/// for each pass of the scrub, and again when a Logger responds that was silent then. See "Gaps and damage" in
/// docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveRefill(
    string name, TopicArchive archive, ExtentCopier copier, IClock clock, ILogger logger)
{
    private const long PauseMicrosMin = 2_000_000;
    private const long PauseMicrosMax = 60_000_000;
    private const long ProbeMicros = 10_000_000;
    private const int GapsPerRound = 16;
    private const long RoundBytesMax = 16 << 20;

    // Loggers do not list where a file ends. These have turned out to end before a gap.
    private readonly HashSet<(ExtentKey Place, uint Bytes)> _useless = [];
    private readonly HashSet<OffsetGap> _untried = [];

    // The gaps about which each Logger has not answered. One request to each shows whether it is back.
    private readonly Dictionary<string, HashSet<OffsetGap>> _unanswered = [];
    private long _probeAtMicros;
    private ulong _missing;
    private long _pauseMicros;
    private long _retryAtMicros = long.MinValue;

    /// <summary>Has a gap tried once.</summary>
    public void Want(OffsetGap gap) => _untried.Add(gap);

    /// <summary>The same for the messages of a partition before an offset, unless the archive removes old files.
    /// </summary>
    public void WantHistory(ArchivedPartition partition, ulong until)
    {
        // What was removed for the limit, or after its upload, must not come back.
        if (until > 0 && archive is { HasLimit: false, WaitsForUpload: false, HasRemoved: false })
            Want(new OffsetGap(new ExtentKey(partition.Files, partition.Number, 0), until));
    }

    /// <summary>Tries some gaps, if it is time.</summary>
    /// <param name="losses">What is missing.</param>
    /// <param name="sources">Transfer addresses of replicas and Loggers.</param>
    /// <param name="loggers">Those of the Loggers that are not followed.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(ArchiveLosses losses, IReadOnlyList<string> sources, IReadOnlyList<string> loggers)
    {
        bool hasGrown = losses.Count > _missing;
        if (_untried.Count == 0 && losses.Gaps.Count > 0 && (hasGrown || clock.MonotonicMicros >= _retryAtMicros))
        {
            _untried.UnionWith(losses.Gaps);
            _pauseMicros = hasGrown ? PauseMicrosMin : Math.Clamp(2 * _pauseMicros, PauseMicrosMin, PauseMicrosMax);
            _missing = losses.Count;
        }
        _missing = Math.Min(_missing, losses.Count);
        ProbeSilentSources(sources);
        long untilBytes = copier.Bytes + RoundBytesMax;
        foreach (OffsetGap gap in _untried.Take(GapsPerRound).ToArray().TakeWhile(_ => copier.Bytes < untilBytes))
        {
            _untried.Remove(gap);
            _retryAtMicros = clock.MonotonicMicros + _pauseMicros;
            ulong end = Fill(gap, sources, untilBytes);
            if (end > gap.Place.First && end < gap.Until)
                _untried.Add(gap with { Place = gap.Place with { First = end } });
            else if (end < gap.Until && !losses.Gaps.Contains(gap))
                NoteUnanswered(gap, loggers);
        }
        return _untried.Count > 0;
    }

    private void NoteUnanswered(OffsetGap gap, IReadOnlyList<string> loggers)
    {
        foreach (string source in loggers.Where(copier.IsSilent))
        {
            _unanswered.TryAdd(source, []);
            _unanswered[source].Add(gap);
            _probeAtMicros = clock.MonotonicMicros + ProbeMicros;
        }
    }

    private void ProbeSilentSources(IReadOnlyList<string> sources)
    {
        if (_unanswered.Count == 0 || clock.MonotonicMicros < _probeAtMicros)
            return;
        foreach ((string source, HashSet<OffsetGap> gaps) in _unanswered.ToArray())
        {
            if (sources.Contains(source) && copier.AskForExtents(source, gaps.First().Place) is null)
                continue;
            // A source that is no longer named may have returned at another address.
            _untried.UnionWith(gaps);
            _unanswered.Remove(source);
        }
        _probeAtMicros = clock.MonotonicMicros + ProbeMicros;
    }

    // Returns the offset up to which it has copied what the sources have.
    private ulong Fill(OffsetGap gap, IReadOnlyList<string> sources, long untilBytes)
    {
        ulong end = gap.Place.First;
        if (archive.Find(gap.Place.Files, gap.Place.Partition) is not { } partition
            || List(partition, gap, sources) is not { Length: > 0 } offers)
            return end;
        // A start takes a file that the index does not place in a gap for a durable one.
        archive.SaveFiles();
        copier.Expect(offers.DistinctBy(offer => offer.Extent.First).SelectMany(offer => ExtentCopy.RequestsFor(
            ExtentKey.Of(offer.Extent), partition.Find(offer.Extent.First)?.Bytes ?? 0, offer.Extent.Bytes)));
        try
        {
            foreach ((string source, ExtentInfo offered) in offers.TakeWhile(_ => copier.Bytes < untilBytes))
            {
                string[] from = [source, .. sources.Where(other => other != source)];
                if (IsNew(partition, offered) && archive.Copy(partition, offered, copier, from) is { } filled)
                    end = Note(gap, offered, filled, end);
            }
        }
        finally
        {
            copier.Expect([]);
        }
        return end;
    }

    // What the sources have of a gap, in the order of the offsets.
    private (string Source, ExtentInfo Extent)[] List(
        ArchivedPartition partition, OffsetGap gap, IReadOnlyList<string> sources)
    {
        // A file before the one at which the gap begins is of no use, and the limit may have removed it.
        ulong floor = partition.First <= gap.Place.First && partition.Extents.Count > 0
            ? partition.Extents[partition.IndexOf(gap.Place.First)].Key.First
            : 0;
        List<(string Source, ExtentInfo Extent)> offers = [];
        ulong until = gap.Until;
        foreach (string source in sources)
        {
            IList<ExtentInfo> listed = copier.AskForExtents(source, gap.Place)?.Extents ?? [];
            offers.AddRange(listed.Select(extent => (source, extent)));
            // The rest of a long list comes with the next request. A later file of another source must not skip it.
            if (listed.Count == TopicLimits.ListedExtentsMax)
                until = Math.Min(until, listed[^1].First + 1);
        }
        return
        [
            .. offers
                .Where(offer => offer.Extent.First >= floor && offer.Extent.First < until)
                .Where(offer => offer.Extent.First >= gap.Place.First
                    || !_useless.Contains((gap.Place, offer.Extent.Bytes)))
                .Where(offer => IsNew(partition, offer.Extent))
                .DistinctBy(offer => (offer.Extent.First, offer.Extent.Bytes))
                .OrderBy(offer => offer.Extent.First),
        ];
    }

    private ulong Note(OffsetGap gap, ExtentInfo offered, ArchivedExtent filled, ulong end)
    {
        ulong first = Math.Max(end, offered.First);
        if (filled.Content.End > first)
        {
            logger.ArchiveFillsGap(name, first, filled.Content.End - 1, archive.PathOf(filled.Key));
            return filled.Content.End;
        }
        if (filled.Bytes >= offered.Bytes)
            _useless.Add((gap.Place, offered.Bytes));
        return end;
    }

    private bool IsNew(ArchivedPartition partition, ExtentInfo offered)
    {
        lock (archive.Lock)
        {
            return partition.Find(offered.First) is not { } own
                || (own.Bytes < offered.Bytes && !own.IsUnread && !archive.Damaged.Contains(own));
        }
    }
}
