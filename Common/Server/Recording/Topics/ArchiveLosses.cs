using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>The offsets of a partition from a place on, up to but without another one.</summary>
internal readonly record struct OffsetGap(ExtentKey Place, ulong Until)
{
    /// <summary>How many they are.</summary>
    public ulong Count => Until - Place.First;
}

/// <summary>The offsets that a Logger's bucket has. Thread-safe; no call waits for the network.</summary>
internal interface IStoredOffsets
{
    /// <summary>Whether it knows them.</summary>
    bool IsListed { get; }

    /// <summary>Changes whenever they do.</summary>
    long Version { get; }

    /// <summary>The offset from which it must have a partition, after retention; null if none is recorded.</summary>
    ulong? StartOf(ulong files, int partition);

    /// <summary>The first offset that it has of a partition; null if it has none.</summary>
    ulong? FirstOf(ulong files, int partition);

    /// <summary>The parts of a range that it lacks.</summary>
    List<OffsetGap> GapsIn(OffsetGap range);

    /// <summary>Whether an operator has given a gap up, also at another Logger or before a restore.</summary>
    bool IsAccepted(OffsetGap gap);

    /// <summary>Has it record that an operator has given some gaps up.</summary>
    void Accept(IEnumerable<OffsetGap> gaps);
}

/// <summary>
/// Finds the messages that a Logger should have, and that are neither in its archive nor in its bucket. They are
/// reported, also after a restart, until they turn up, expire, or an operator gives them up. Used by one thread.
/// </summary>
internal sealed class ArchiveLosses(TopicArchive archive)
{
    // The partitions that lacked more than was given up, and what the bucket had, at the last count.
    private List<ArchivedPartition> _lacking = [];
    private long? _storedVersion;

    /// <summary>The gaps of the partitions that lack more than was given up.</summary>
    public List<OffsetGap> Gaps { get; private set; } = [];

    /// <summary>The missing messages that were not given up. Any thread.</summary>
    public ulong Count { get; private set; }

    /// <summary>Names some of them; empty if there are none. Any thread.</summary>
    public string Notice { get; private set; } = "";

    /// <summary>What the replicas may be told once the archive is flushed; null if the gaps are too many.</summary>
    /// <param name="copiedIndex">See <see cref="TopicArchive.CopiedIndex"/>.</param>
    public CopyReport? Report(ulong copiedIndex)
    {
        // Until a bucket is listed, all that is not here may be missing there too.
        IEnumerable<OffsetGap> gaps = archive.AreLossesCounted
            ? Gaps
            : archive.Partitions.SelectMany(one => one.GapsFrom(one.KeptFrom ?? one.First));
        ReportedGap[] reported =
            [.. gaps.Select(gap => new ReportedGap(gap.Place.Files, gap.Place.Partition, gap.Place.First, gap.Until))];
        if (reported.Length > CopyReport.GapsMax)
        {
            reported =
            [
                .. reported.GroupBy(gap => (gap.Files, gap.Partition))
                    .Select(same => same.First() with { Until = same.Last().Until }),
            ];
        }
        return reported.Length > CopyReport.GapsMax ? null : new CopyReport(new LogIndex(copiedIndex), reported);
    }

    /// <summary>Counts again, if it is known what the bucket has.</summary>
    public void Update()
    {
        archive.AreLossesCounted = !archive.WaitsForUpload || archive.Stored is { IsListed: true };
        if (!archive.AreLossesCounted)
            return;
        List<OffsetGap> gaps = [];
        List<ArchivedPartition> lacking = [];
        ulong count = 0;
        foreach (ArchivedPartition partition in TakeUncounted()
            .Where(partition => partition.Next > 0 && !archive.IsCompanion(partition.Files)))
        {
            List<OffsetGap> found = GapsOf(partition);
            ulong missing = (ulong)found.Sum(gap => (long)gap.Count);
            lock (archive.Lock)
            {
                if (missing != partition.Missing)
                    archive.NoteChange(partition);
                partition.Missing = missing;
                partition.AcceptedLoss = Math.Min(partition.AcceptedLoss, missing);
                count += missing - partition.AcceptedLoss;
                if (missing > partition.AcceptedLoss)
                {
                    gaps.AddRange(found);
                    lacking.Add(partition);
                }
                else if (found.Count > 0)
                {
                    HandOver(partition, found);
                }
            }
        }
        _lacking = lacking;
        Gaps = gaps;
        Notice = gaps is [.., var last] ? Describe(count, last) : "";
        Count = count;
    }

    // The partitions that may lack messages. All others have not changed since a count has found them whole.
    private IEnumerable<ArchivedPartition> TakeUncounted()
    {
        HashSet<ArchivedPartition> changed;
        lock (archive.Lock)
            changed = archive.Changes.TakeUncounted();
        long? countedVersion = _storedVersion;
        _storedVersion = archive.Stored?.Version;
        return _storedVersion == countedVersion ? _lacking.Union(changed).Where(archive.Has) : archive.Partitions;
    }

    // The bucket remembers these gaps from now on. A count that stayed here would excuse the next loss.
    private void HandOver(ArchivedPartition partition, List<OffsetGap> accepted)
    {
        if (archive.Stored is not { } stored)
            return;
        stored.Accept(accepted);
        partition.Missing = 0;
        partition.AcceptedLoss = 0;
        archive.NoteChange();
    }

    private List<OffsetGap> GapsOf(ArchivedPartition partition)
    {
        IStoredOffsets? stored = archive.Stored;
        ulong first = Math.Min(partition.First, stored?.FirstOf(partition.Files, partition.Number) ?? ulong.MaxValue);
        ulong from = stored?.StartOf(partition.Files, partition.Number) ?? Math.Min(first, partition.KeptFrom ?? first);
        lock (archive.Lock)
        {
            if (partition.KeptFrom != from)
                archive.NoteChange();
            partition.KeptFrom = from;
        }
        IEnumerable<OffsetGap> local = partition.GapsFrom(from);
        return [.. stored is null ? local : local.SelectMany(stored.GapsIn).Where(gap => !stored.IsAccepted(gap))];
    }

    private string Describe(ulong count, OffsetGap gap)
    {
        string topic = archive.NameOf(gap.Place.Files);
        return $"it lacks {Plural.Grouped(count, "message")}, such as {gap.Place.First} to {gap.Until - 1} of "
            + $"partition {gap.Place.Partition} of topic {topic}";
    }
}
