using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Copies new messages into a Logger's archive. Used by one thread; blocks.</summary>
/// <param name="name">The name of the Logger.</param>
/// <param name="archive">Loaded.</param>
/// <param name="copier">Reaches the sources.</param>
/// <param name="clock">Time.</param>
/// <param name="logger">Where lines go.</param>
internal sealed class ArchiveMirror(
    string name, TopicArchive archive, ExtentCopier copier, IClock clock, ILogger logger)
{
    // Of one partition in one round, so that its backlog does not outlast the retention of the others.
    private const long RoundBytesMax = 16 << 20;
    private const long StalledMicrosMax = 30_000_000;

    // With many partitions, a replica before 0.8.0 serves a batch up to a second after it lists it.
    private const long UnwrittenMicrosMax = 2_000_000;

    // A source also counts as cut off during an election. Asking the others then would only wait for the dead leader.
    private const long ElectionMicrosMax = 3_000_000;

    // A long round asks for the catalog again after this time, or its readers would count the archive as cut off.
    private const long RefreshMicros = 4_000_000;

    private const long Never = long.MinValue;

    private readonly Dictionary<string, long> _silentSinceMicros = [];
    private long _heardAtMicros = Never;
    private long _caughtUpAtMicros = Never;
    private ulong _catalogIndex;
    private long? _cutOffSinceMicros;

    // What was trimmed and not copied yet at an index. Under load there may never be a moment without any such.
    private (ulong Index, Dictionary<ArchivedPartition, ulong> Ends) _goal = (0, []);
    private (string Source, ulong Version) _known = ("", 0);

    /// <summary>Messages that the sources had and the archive lacked, after the last round.</summary>
    public long Lag { get; private set; }

    /// <summary>When a catalog last came, except from a cut-off source, on the monotonic clock. Any thread.</summary>
    public long? HeardAtMicros => _heardAtMicros == Never ? null : _heardAtMicros;

    /// <summary>See <see cref="TopicCatalog.ServedSlots"/>; empty if the source has not said. Any thread.</summary>
    public ByteString ServedSlots { get; private set; } = ByteString.Empty;

    /// <summary>The same for the last catalog of which it has copied all that it can get.</summary>
    public long? CaughtUpAtMicros => _caughtUpAtMicros == Never ? null : _caughtUpAtMicros;

    /// <summary>Messages that were given up since the start.</summary>
    public long LostTotal { get; private set; }

    /// <summary>How often since the start a topic may have been deleted with messages that nobody can count.</summary>
    public long MissedTopicsTotal { get; private set; }

    /// <summary>Asks for the catalog, and copies what is new.</summary>
    /// <param name="replicas">Transfer addresses, the preferred first. That one may be a Logger's.</param>
    /// <param name="loggers">Those of the other Loggers, which are asked for what the replicas lack.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(IReadOnlyList<string> replicas, IReadOnlyList<string> loggers)
    {
        if (TakeCatalog(replicas) is not { } source)
            return false;
        try
        {
            archive.SaveTopics();
            string[] near = [source, .. replicas.Where(other => other != source)];
            string[] all = [.. near, .. loggers];
            bool hasMore = false;
            long heardAtMicros = _heardAtMicros;
            long askedAtMicros = clock.MonotonicMicros;
            foreach (ArchivedPartition partition in archive.Partitions.Where(partition => partition.Lag > 0).ToArray())
            {
                if (clock.MonotonicMicros - askedAtMicros >= RefreshMicros)
                {
                    TakeCatalog([source]);
                    archive.SaveTopics();
                    askedAtMicros = clock.MonotonicMicros;
                }
                // With a limit, a new archive would copy the history of another one only to delete it.
                hasMore |= Advance(partition, partition is { Next: 0, OwedFrom: > 0 } && archive.HasLimit ? near : all);
            }
            NoteProgress();
            if (!hasMore)
                NoteCaughtUp(heardAtMicros);
            return hasMore;
        }
        finally
        {
            Lag = archive.Partitions.Sum(partition => (long)partition.Lag);
        }
    }

    /// <summary>A source has said that it has never had a topic, and therefore sends no catalog.</summary>
    public void NoteNoTopics()
    {
        // The cluster has had a topic, so that source is behind: a new member, or one that replays its log.
        if (archive.LastId > 0)
            return;
        _heardAtMicros = clock.MonotonicMicros;
        NoteCaughtUp(_heardAtMicros);
    }

    private void NoteCaughtUp(long catalogAtMicros)
    {
        _caughtUpAtMicros = catalogAtMicros;
        if (HeardAtMicros is { } heardAt && archive.Partitions.All(partition => partition.Lag == 0))
            archive.CompleteAtUnixMicros = clock.UnixMicros - (clock.MonotonicMicros - heardAt);
    }

    private void NoteProgress()
    {
        if (_goal.Ends.Any(end => end.Key.Next < end.Value))
            return;
        Dictionary<ArchivedPartition, ulong> ends = archive.Partitions.Where(one => one.Next < one.TrimmedUntil)
            .ToDictionary(one => one, one => one.TrimmedUntil);
        archive.CopiedIndex = ends.Count == 0 ? _catalogIndex : _goal.Index;
        _goal = (_catalogIndex, ends);
        if (ends.Count == 0)
            _silentSinceMicros.Clear();
    }

    // Returns the source that has responded.
    private string? TakeCatalog(IReadOnlyList<string> sources)
    {
        if (FindCatalog(sources) is not var (source, catalog))
            return null;
        if (!catalog.Unchanged)
        {
            // Another Logger lists deleted topics until its limit removes them, and counts its own losses.
            foreach (string what in catalog.IsArchive ? [] : Unexplained(catalog))
            {
                MissedTopicsTotal++;
                logger.ArchiveMissesTopic(name, what);
            }
            archive.Take(catalog);
        }
        _known = (source, catalog.Version);
        ServedSlots = catalog.ServedSlots;
        if (!catalog.IsCutOff)
            _heardAtMicros = clock.MonotonicMicros;
        _catalogIndex = Math.Max(_catalogIndex, catalog.Index);
        return source;
    }

    // If all sources that respond are cut off, the first one still has what it has.
    private (string Source, TopicCatalog Catalog)? FindCatalog(IReadOnlyList<string> sources)
    {
        (string, TopicCatalog)? outdated = null;
        foreach (string source in sources)
        {
            var asked = new TopicCatalogRequest
            {
                KnownVersion = _known.Source == source ? _known.Version : 0,
                DeletedAfter = archive.DeletedAfter,
            };
            if (copier.AskForCatalog(source, asked) is not { } catalog)
                continue;
            if (outdated is null)
                _cutOffSinceMicros = catalog.IsCutOff ? _cutOffSinceMicros ?? clock.MonotonicMicros : null;
            if (!catalog.IsCutOff || clock.MonotonicMicros - _cutOffSinceMicros < ElectionMicrosMax)
                return (source, catalog);
            outdated ??= (source, catalog);
        }
        return outdated;
    }

    // The deletions that have happened, or may have, and that a new catalog does not describe.
    private IEnumerable<string> Unexplained(TopicCatalog catalog)
    {
        TopicInfo[] listed = [.. catalog.Topics, .. catalog.Deletions?.Topics ?? []];
        HashSet<ulong> named = [.. listed.SelectMany(topic => (ulong[])[topic.Files, topic.Id])];
        HashSet<ulong> nameless = [.. catalog.Deleted.Select(last => last.Files).Where(id => !named.Contains(id))];
        foreach (TopicInfo topic in archive.Topics.Where(topic => topic.Files <= catalog.LastId
            && !Companions.IsName(topic.Name)
            && !named.Contains(topic.Files) && (catalog.Deletions is not null || !nameless.Contains(topic.Files))
            && archive.Find(topic.Files, 0) is { IsDeleted: false } first
            && (first.OwedFrom is not null || topic.Files > archive.SinceId)))
            yield return $"the last messages of the deleted topic {topic.Name}";
        ulong newest = catalog.Deletions?.ForgottenId
            ?? nameless.Append(named.Contains(catalog.LastId) ? 0 : catalog.LastId).Max();
        if (newest > Math.Max(archive.LastId, archive.SinceId))
            yield return "a topic that was created and deleted since it last asked";
    }

    // True if it has stopped only to give other partitions their turn.
    private bool Advance(ArchivedPartition partition, string[] sources)
    {
        if (List(partition, sources) is not var (source, extents))
            return false;
        GiveUp(partition, extents.FirstOrDefault());
        partition.BacklogSource = partition.Next < partition.TrimmedUntil ? source : null;
        partition.SilentSinceMicros = null;
        (ulong next, long before) = (partition.Next, copier.Bytes);
        // An older replica serves its newest batches a moment late, which is no reason to ask the others.
        long? stalledMicros = clock.MonotonicMicros - partition.StalledSinceMicros;
        bool asksAll = stalledMicros >= (partition.Next < partition.TrimmedUntil ? 0 : UnwrittenMicrosMax);
        string[] from = asksAll ? [source, .. sources.Where(other => other != source)] : [source];
        int done = 0;
        while (done < extents.Count && copier.Bytes - before < RoundBytesMax
            && TryCopy(partition, extents[done], from))
            done++;
        if (partition.Next > next || done == extents.Count)
        {
            // One wait covers all damaged files of a backlog, or the replicas would trim faster than it advances.
            if (!HasWaitedEnough(partition) || partition.Next >= partition.TrimmedUntil)
                partition.StalledSinceMicros = null;
            return partition.Next > next && partition.Lag > 0 && done > 0;
        }
        // Another Logger may list a damaged file for ever, while the replicas go on trimming.
        partition.StalledSinceMicros ??= clock.MonotonicMicros;
        if (HasWaitedEnough(partition))
            GiveUp(partition, extents.ElementAtOrDefault(done + 1));
        return false;
    }

    private bool HasWaitedEnough(ArchivedPartition partition) =>
        clock.MonotonicMicros - partition.StalledSinceMicros >= StalledMicrosMax;

    // The list that continues the archive, or else the one that leaves the smallest gap. Null if the first source,
    // whose catalog says what is trimmed, does not respond, or while a source that may fill the gap is waited for.
    private (string Source, List<ExtentInfo> Extents)? List(ArchivedPartition partition, string[] sources)
    {
        (string Source, List<ExtentInfo> Extents) best = (sources[0], []);
        bool isBacklogSilent = false;
        bool awaitsSource = false;
        foreach (string source in sources)
        {
            ExtentList? list = copier.AskForExtents(source, new(partition.Files, partition.Number, partition.Next));
            if (list is null && source == sources[0])
                return null;
            awaitsSource |= IsAwaited(source, isSilent: list is null);
            isBacklogSilent |= list is null && source == partition.BacklogSource;
            List<ExtentInfo> news = [.. list?.Extents.Where(extent => IsNew(partition, extent)) ?? []];
            if (news.Count > 0 && (best.Extents.Count == 0 || news[0].First < best.Extents[0].First))
                best = (source, news);
            if (best.Extents is [{ } first, ..] && first.First <= partition.Next)
                return best;
        }
        if (partition.Next >= partition.TrimmedUntil)
            return best;
        if (!isBacklogSilent)
            return awaitsSource && partition is not { Next: 0, OwedFrom: > 0 } ? null : best;
        partition.SilentSinceMicros ??= clock.MonotonicMicros;
        return clock.MonotonicMicros - partition.SilentSinceMicros >= StalledMicrosMax ? best : null;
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
        if (partition.Tail?.Key.First != extent.First)
            archive.FlushLast(partition);
        lock (archive.Lock)
            partition.NoteCopying(clock.MonotonicMicros);
        return archive.Copy(partition, extent, copier, sources)?.Bytes >= extent.Bytes;
    }

    // Skips what the cluster has trimmed before the next extent that is available.
    private void GiveUp(ArchivedPartition partition, ExtentInfo? available)
    {
        (ulong from, ulong until) =
            (partition.Next, Math.Min(partition.TrimmedUntil, available?.First ?? ulong.MaxValue));
        if (until <= from)
            return;
        archive.SkipTo(partition, until);
        if (archive.IsCompanion(partition.Files))
            return;
        string topic = archive.Topics.FirstOrDefault(one => one.Files == partition.Files)?.Name ?? "(deleted)";
        ulong owed = from > 0 ? from : partition.OwedFrom ?? until;
        if (owed < until)
        {
            LostTotal += (long)(until - owed);
            logger.ArchiveGap(name, owed, until - 1, partition.Number, topic);
        }
        else if (!partition.IsDeleted)
            logger.ArchiveBegins(name, partition.Number, topic, until);
    }
}
