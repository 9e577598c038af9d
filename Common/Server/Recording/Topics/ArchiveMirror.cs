using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// Keeps a Logger's archive up to date: copies in rounds of requests whatever the stream does not carry. Used by one
/// thread; blocks.
/// </summary>
/// <remarks>
/// A partition is either carried by the stream, or has left it. A round lists the files of those that have left, copies
/// what continues them, and hands them back. If nothing continues one, it waits, or gives the messages up. Only this
/// class does that, and only it advances the index up to which the replicas may delete trimmed files. See "Gaps and
/// damage" in docs/design/copying.md.
/// </remarks>
/// <param name="name">The name of the Logger.</param>
/// <param name="archive">Loaded.</param>
/// <param name="copier">Reaches the sources.</param>
/// <param name="catalogs">Knows what they have said.</param>
/// <param name="choice">Chooses among them.</param>
/// <param name="refill">Asks again for what is given up.</param>
/// <param name="stream">Null if all is copied in rounds.</param>
/// <param name="clock">Time.</param>
/// <param name="logger">Where lines go.</param>
internal sealed class ArchiveMirror(
    string name, TopicArchive archive, ExtentCopier copier, ArchiveCatalogs catalogs, ArchiveChoice choice,
    ArchiveRefill refill, ArchiveStream? stream, IClock clock, ILogger logger)
{
    // Of one partition in one round, so that its backlog does not outlast the retention of the others.
    private const long RoundBytesMax = 16 << 20;
    private const long StalledMicrosMax = 30_000_000;

    // The same for a source that lists a file, and whose responses with that file do not arrive.
    private const long SlowListerMicrosMax = 600_000_000;

    // With many partitions, a replica before 0.8.0 serves a batch up to a second after it lists it.
    private const long UnwrittenMicrosMax = 2_000_000;

    // So many partitions share the round trips for their lists, and then those for their files.
    private const int GroupPartitionsMax = 128;

    private const long Never = long.MinValue;

    private readonly Dictionary<string, long> _silentSinceMicros = [];
    private long _caughtUpAtMicros = Never;

    // What was trimmed and not copied yet at an index. Under load there may never be a moment without any such.
    private (ulong Index, Dictionary<ArchivedPartition, ulong> Ends) _goal = (0, []);

    /// <summary>Messages that the sources had and the archive lacked, after the last round.</summary>
    public long Lag { get; private set; }

    /// <summary>The sum of the ends of its partitions, after the last round.</summary>
    public ulong Copied { get; private set; }

    /// <summary>When the last catalog came of which it has copied all that it can get. Any thread.</summary>
    public long? CaughtUpAtMicros => _caughtUpAtMicros == Never ? null : _caughtUpAtMicros;

    /// <summary>Messages that were given up since the start.</summary>
    public long LostTotal { get; private set; }

    /// <summary>One round.</summary>
    /// <param name="replicas">Transfer addresses, the preferred first. That one may be a Logger's.</param>
    /// <param name="loggers">Those of the other Loggers, which are asked for what the replicas lack.</param>
    /// <param name="mayStream">Whether it may open the stream.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(IReadOnlyList<string> replicas, IReadOnlyList<string> loggers, bool mayStream = true)
    {
        try
        {
            if (choice.Choose(replicas, mayStream, Copied, (ulong)Lag) is not { } source)
                return false;
            archive.SaveTopics();
            stream?.LeaveStuckPartitions();
            string[] near = [source, .. replicas.Where(other => other != source)];
            long? heardAtMicros = stream?.Source is null ? catalogs.HeardAtMicros : stream.DrainedAtMicros;
            // The stream goes on during the round, so each partition's goal is fixed before any list is asked for. A
            // trim that became known after a list had been made would pass for a gap.
            Backlog[] backlogs =
            [
                .. archive.Partitions.Where(partition => partition.Lag > 0 && stream?.Carries(partition) != true)
                    .Select(partition => new Backlog(partition, partition.TrimmedUntil, partition.SourceEnd)),
            ];
            ArchivedPartition[] empty = [.. backlogs.Select(one => one.Partition).Where(one => one.Next == 0)];
            bool hasMore = false;
            foreach (Backlog[] group in backlogs.Chunk(GroupPartitionsMax))
                hasMore |= Advance(group, near, [.. near, .. loggers]);
            // A silent Logger may have what was skipped.
            foreach (ArchivedPartition partition in loggers.Any(copier.IsSilent) ? empty : [])
                refill.WantHistory(partition, partition.First);
            NoteProgress();
            bool awaitsStream = backlogs.Any(backlog => backlog.IsResumed && backlog.Partition.Next < backlog.End);
            if (!hasMore && !awaitsStream && heardAtMicros is { } catalogAtMicros)
                NoteCaughtUp(catalogAtMicros);
            return hasMore;
        }
        finally
        {
            copier.Expect([]);
            Lag = archive.Partitions.Sum(partition => (long)partition.Lag);
            Copied = archive.Partitions.Aggregate(0ul, (sum, partition) => sum + partition.Next);
        }
    }

    /// <summary>A source has said that it has never had a topic, and therefore sends no catalog.</summary>
    public void NoteNoTopics()
    {
        // The cluster has had a topic, so that source is behind: a new member, or one that replays its log.
        if (archive.LastId > 0)
            return;
        catalogs.NoteHeard();
        NoteCaughtUp(clock.MonotonicMicros);
    }

    /// <summary>Dates the archive, if it has all that the last catalog has listed.</summary>
    public void NoteIfComplete()
    {
        if (catalogs.HeardAtMicros is { } heardAt && archive.Partitions.All(partition => partition.Lag == 0))
            archive.CompleteAtUnixMicros = clock.UnixMicros - (clock.MonotonicMicros - heardAt);
    }

    private void NoteCaughtUp(long catalogAtMicros)
    {
        _caughtUpAtMicros = catalogAtMicros;
        NoteIfComplete();
    }

    private void NoteProgress()
    {
        if (_goal.Ends.Any(end => end.Key.Next < end.Value))
            return;
        Dictionary<ArchivedPartition, ulong> ends = archive.Partitions.Where(one => one.Next < one.TrimmedUntil)
            .ToDictionary(one => one, one => one.TrimmedUntil);
        archive.CopiedIndex = ends.Count == 0 ? catalogs.Index : _goal.Index;
        _goal = (catalogs.Index, ends);
        if (ends.Count == 0)
            _silentSinceMicros.Clear();
    }

    // True if a partition has stopped only to give the others their turn.
    private bool Advance(Backlog[] group, string[] near, string[] all)
    {
        List<(Backlog Backlog, Listing Listing)> listed = [];
        copier.Expect(group.Select(backlog => ExtentCopier.ListRequest(backlog.Place)));
        foreach (Backlog backlog in group)
        {
            choice.Refresh(near[0]);
            ArchivedPartition partition = backlog.Partition;
            // With a limit, a new archive would copy the history of another one only to delete it.
            string[] sources = partition is { Next: 0, OwedFrom: > 0 } && archive.HasLimit ? near : all;
            if (List(backlog, sources, near.Length) is not var (source, extents))
                continue;
            GiveUp(backlog, extents.FirstOrDefault());
            partition.BacklogSource = partition.Next < backlog.TrimmedUntil ? source : null;
            partition.SilentSinceMicros = null;
            backlog.IsResumed = source == stream?.Source && stream.TryResume(partition);
            if (!backlog.IsResumed)
                listed.Add((backlog, new Listing([source, .. sources.Where(other => other != source)], extents)));
        }
        listed = [.. listed.OrderBy(one => Array.IndexOf(all, one.Listing.Sources[0]))];
        copier.Expect(listed.SelectMany(one => RequestsFor(one.Backlog.Partition, one.Listing.Extents)));
        bool hasMore = false;
        foreach ((Backlog backlog, Listing listing) in listed)
        {
            choice.Refresh(near[0]);
            bool goesOn = Copy(backlog, listing.Extents, listing.Sources);
            // The stream's source is unlikely to have more of a history that it could not continue.
            if (backlog.Partition.Next >= backlog.TrimmedUntil)
                backlog.IsResumed = stream?.TryResume(backlog.Partition) ?? false;
            hasMore |= goesOn && !backlog.IsResumed;
        }
        return hasMore;
    }

    // What Copy asks for if all goes well.
    private static IEnumerable<TopicTransferRequest> RequestsFor(ArchivedPartition partition, List<ExtentInfo> extents)
    {
        long bytes = 0;
        foreach (ExtentInfo extent in extents)
        {
            if (bytes >= RoundBytesMax || extent.Bytes > ArchiveLoader.FileBytesMax)
                yield break;
            int heldBytes = partition.Find(extent.First)?.Bytes ?? 0;
            bytes += extent.Bytes - heldBytes;
            foreach (var request in ExtentCopy.RequestsFor(ExtentKey.Of(extent), heldBytes, extent.Bytes))
                yield return request;
        }
    }

    // True if it has stopped only to give other partitions their turn.
    private bool Copy(Backlog backlog, List<ExtentInfo> extents, string[] sources)
    {
        ArchivedPartition partition = backlog.Partition;
        (ulong next, long before) = (partition.Next, copier.Bytes);
        // An older replica serves its newest batches a moment late, which is no reason to ask the others.
        long? stalledMicros = clock.MonotonicMicros - partition.StalledSinceMicros;
        bool asksAll = stalledMicros >= (partition.Next < backlog.TrimmedUntil ? 0 : UnwrittenMicrosMax);
        string[] from = asksAll ? sources : [sources[0]];
        int done = 0;
        while (done < extents.Count && copier.Bytes - before < RoundBytesMax
            && TryCopy(partition, extents[done], from))
            done++;
        if (partition.Next > next || done == extents.Count)
        {
            // One wait covers all damaged files of a backlog, or the replicas would trim faster than it advances.
            if (!HasWaitedEnough(partition) || partition.Next >= backlog.TrimmedUntil)
                partition.StalledSinceMicros = null;
            return partition.Next > next && partition.Lag > 0 && done > 0;
        }
        // Another Logger may list a damaged file for ever, while the replicas go on trimming.
        partition.StalledSinceMicros ??= clock.MonotonicMicros;
        // A source that has not responded may have the file, and be only slow or out of reach.
        bool awaitsSource = copier.IsSilent(sources[0]) && stalledMicros < SlowListerMicrosMax;
        foreach (string source in from.Skip(1))
            awaitsSource |= IsAwaited(source, copier.IsSilent(source));
        if (HasWaitedEnough(partition) && !awaitsSource && !catalogs.IsCutOff)
            GiveUp(backlog, extents.ElementAtOrDefault(done + 1));
        return false;
    }

    private bool HasWaitedEnough(ArchivedPartition partition) =>
        clock.MonotonicMicros - partition.StalledSinceMicros >= StalledMicrosMax;

    // The list that continues the archive, or else the one that leaves the smallest gap. Null if the first source,
    // whose catalog says what is trimmed, does not respond, or while a source that may fill the gap is waited for.
    private (string Source, List<ExtentInfo> Extents)? List(Backlog backlog, string[] sources, int nearCount)
    {
        ArchivedPartition partition = backlog.Partition;
        (string Source, List<ExtentInfo> Extents) best = (sources[0], []);
        List<ExtentList?> lists = [];
        foreach (string source in sources)
        {
            ExtentList? list = copier.AskForExtents(source, backlog.Place);
            if (list is null && source == sources[0])
                return null;
            lists.Add(list);
            if (partition.Next < backlog.TrimmedUntil && backlog.IsCoveredBy(list))
                _silentSinceMicros.Remove(source);
            List<ExtentInfo> news = [.. list?.Extents.Where(extent => IsNew(partition, extent)) ?? []];
            // The upstream is about to copy the same messages over the link.
            if (news.Count == 0 && source == sources[0] && choice.IsCatchingUp(source))
                return null;
            if (news.Count > 0 && (best.Extents.Count == 0 || news[0].First < best.Extents[0].First))
                best = (source, news);
            if (best.Extents is [{ } first, ..] && first.First <= partition.Next)
                return best;
        }
        return partition.Next >= backlog.TrimmedUntil || IsGapProven(backlog, sources, lists, nearCount) ? best : null;
    }

    // Whether lists that do not continue a partition show that nobody has its next messages.
    //
    // Once the Logger has given messages up, it tells the replicas that they may delete them. But a replica that has
    // just restarted lists only what it has applied again, and omits the files that are on its disk for later records.
    // So its list counts only if it has applied all messages up to the trim, and until then it is as good as silent.
    // Silent sources are waited for only for a time, because a member may be gone for good. That time must not pass
    // while the link to all replicas is down, and the only list is that of a Logger on this side of it.
    private bool IsGapProven(Backlog backlog, string[] sources, List<ExtentList?> lists, int nearCount)
    {
        ArchivedPartition partition = backlog.Partition;
        bool owesNothing = partition is { Next: 0, OwedFrom: > 0 };
        bool hasReplica = lists.Take(nearCount).Any(list => backlog.IsCoveredBy(list) && !list!.IsArchive);
        bool trustsLogger = lists[0]!.IsArchive && (!catalogs.IsCutOff || owesNothing);
        if (!hasReplica && !trustsLogger)
        {
            _silentSinceMicros.Clear();
            partition.SilentSinceMicros = null;
            return false;
        }
        bool awaitsSource = false;
        bool isBacklogSilent = false;
        // Only other Loggers keep what was trimmed before this one came.
        foreach ((string source, ExtentList? list) in sources.Zip(lists).Skip(owesNothing ? nearCount : 0))
        {
            awaitsSource |= IsAwaited(source, isSilent: !backlog.IsCoveredBy(list));
            isBacklogSilent |= !backlog.IsCoveredBy(list) && source == partition.BacklogSource;
        }
        if (!isBacklogSilent)
            return !awaitsSource;
        partition.SilentSinceMicros ??= clock.MonotonicMicros;
        return clock.MonotonicMicros - partition.SilentSinceMicros >= StalledMicrosMax;
    }

    // It may be restarting together with this Logger. If it takes longer, ArchiveRefill closes the gap.
    private bool IsAwaited(string source, bool isSilent)
    {
        if (!isSilent)
        {
            _silentSinceMicros.Remove(source);
            return false;
        }
        _silentSinceMicros.TryAdd(source, clock.MonotonicMicros);
        return clock.MonotonicMicros - _silentSinceMicros[source] < StalledMicrosMax;
    }

    private static bool IsNew(ArchivedPartition partition, ExtentInfo extent) =>
        partition.Tail is { } tail && tail.Key.First == extent.First
            ? extent.Bytes > tail.Bytes
            : extent.First >= partition.Next;

    private bool TryCopy(ArchivedPartition partition, ExtentInfo extent, string[] sources)
    {
        // The next round asks all sources about a gap.
        if (extent.First > partition.Next)
            return false;
        archive.PrepareAppend(partition, extent.First, clock.MonotonicMicros);
        return archive.Copy(partition, extent, copier, sources)?.Bytes >= extent.Bytes;
    }

    // Skips what the cluster has trimmed before the next extent that is available.
    private void GiveUp(Backlog backlog, ExtentInfo? available)
    {
        ArchivedPartition partition = backlog.Partition;
        (ulong from, ulong until) =
            (partition.Next, Math.Min(backlog.TrimmedUntil, available?.First ?? ulong.MaxValue));
        if (until <= from)
            return;
        archive.SkipTo(partition, until);
        if (archive.IsCompanion(partition.Files))
            return;
        string topic = archive.NameOf(partition.Files);
        ulong owed = from > 0 ? from : partition.OwedFrom ?? until;
        if (owed < until)
        {
            LostTotal += (long)(until - owed);
            logger.ArchiveGap(name, owed, until - 1, partition.Number, topic);
        }
        else if (!partition.IsDeleted)
            logger.ArchiveBegins(name, partition.Number, topic, until);
    }

    // A partition that a round copies, with its range at the source when the round began.
    private sealed record Backlog(ArchivedPartition Partition, ulong TrimmedUntil, ulong End)
    {
        public ExtentKey Place => new(Partition.Files, Partition.Number, Partition.Next);

        /// <summary>Whether the round has handed it back to the stream.</summary>
        public bool IsResumed { get; set; }

        /// <summary>Whether a list shows all that its source has of the trimmed messages.</summary>
        public bool IsCoveredBy(ExtentList? list) =>
            list is not null && (!list.HasKnownUntil || list.KnownUntil >= TrimmedUntil);
    }

    // The extents that the first of some sources has listed.
    private sealed record Listing(string[] Sources, List<ExtentInfo> Extents);
}
