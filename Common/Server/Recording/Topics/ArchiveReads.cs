using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Hosting;

/// <summary>Serves a Logger's archive to readers, replicas, backups and other Loggers. Thread-safe; blocks.</summary>
/// <remarks>
/// Copying and uploading need the archive's lock, so no file is read under it. A fetch has three steps:
/// <see cref="Plan"/> under the lock, <see cref="ArchiveReader.Run"/> without it, and <see cref="TryAccept"/>.
/// </remarks>
/// <param name="archive">The files.</param>
/// <param name="old">Has messages for readers that the archive lacks; null: nothing has.</param>
internal sealed class ArchiveReads(TopicArchive archive, IOldMessages? old = null)
{
    // A search for a time that lies beyond these files gets an empty page that advances, and asks again.
    private const int PlannedExtentsMax = 1_024;

    private readonly ExtentReader _files = new(archive.Storage);
    private ArchiveLanes? _lanes;

    /// <summary>Runs the plans of all ports.</summary>
    public ArchiveLanes Lanes => _lanes ?? LazyInitializer.EnsureInitialized(ref _lanes, () => new(NewReader));

    /// <summary>The index of keys; null: reads by key always scan.</summary>
    public KeyIndex? Index { get; init; }

    /// <summary>The shards of its store, as far as the Logger has heard of them.</summary>
    public KnownShards Shards { get; set; } = KnownShards.None;

    /// <summary>Wakes those who wait for its messages; null while no port serves them.</summary>
    public ArchiveSignal? Signal { get; set; }

    /// <summary>Says how it compares with its cluster now.</summary>
    public Func<ArchiveFreshness> Freshness { get; init; } = () => default;

    /// <summary>What it offers to other Loggers.</summary>
    public ArchiveMessages Messages => new(archive, Freshness);

    /// <summary>Whether it knows all its topics, and where they begin.</summary>
    public bool IsLoaded => archive.IsLoaded && !AwaitsListing;

    /// <summary>Whether it also serves messages from elsewhere than the archive.</summary>
    public bool HasOldMessages => old is not null;

    /// <summary>Whether it does not know yet which old messages it has.</summary>
    public bool AwaitsListing => old is { IsListed: false };

    /// <summary>Whether it has read its own folder, although it may not have listed its bucket.</summary>
    public bool IsOpen => archive.IsLoaded;

    /// <summary>Whether it knows a topic with this name, even one that it cannot describe yet.</summary>
    public bool Has(string name)
    {
        lock (archive.Lock)
            return FindTopic(name, 0) is not null;
    }

    /// <summary>Describes all topics, also deleted ones, as far as they are here.</summary>
    public TopicInfo[] List()
    {
        lock (archive.Lock)
        {
            IEnumerable<TopicInfo> topics =
                archive.Topics.Concat(ForgottenTopics()).Where(topic => !Companions.IsName(topic.Name));
            return [.. topics.Select(DescribeForReaders).OfType<TopicInfo>()];
        }
    }

    /// <summary>
    /// Describes the newest topic with a name, as far as it is here; null if there is none, or it is not known yet
    /// where it begins.
    /// </summary>
    public TopicInfo? Describe(string name)
    {
        lock (archive.Lock)
            return FindTopic(name, 0) is { } topic ? DescribeForReaders(topic) : null;
    }

    /// <summary>The id of a topic that is here, or with 0 that of the newest with a name; 0 if there is none.</summary>
    public ulong IdOf(string name, ulong id)
    {
        lock (archive.Lock)
            return FindTopic(name, id)?.Id ?? 0;
    }

    /// <summary>Whether a topic that is not here may exist all the same. The id 0 stands for any.</summary>
    public bool MayGet(ulong id) => !IsLoaded || id > archive.LastId
        || (id == 0 && (Freshness().State != ArchiveState.Current || Shards.Others.Count > 0));

    /// <summary>Makes a reader for one thread.</summary>
    public ArchiveReader NewReader() => new(archive.Storage, _files, old, Index);

    /// <summary>Finds the files for a fetch. It waits neither for a disk nor for messages.</summary>
    public ArchivePlan Plan(string name, TopicFetch fetch)
    {
        lock (archive.Lock)
        {
            ArchiveFreshness freshness = Freshness();
            if (freshness.State == ArchiveState.Diverged)
                return new(fetch, new TopicPage { State = PageState.Unavailable, Diverged = true });
            TopicInfo? topic = FindTopic(name, fetch.TopicId);
            if (topic is null && MayGet(fetch.TopicId))
                return new(fetch, new TopicPage { Lagging = true });
            if (topic is not null && !archive.Erased.Contains(topic.Files)
                && FindPartition(topic, fetch.Partition) is { } partition)
                return PlanPartition(topic, partition, fetch, freshness);
            bool isRenumbered = IsEarlierId(name, fetch.TopicId);
            return new(fetch, new TopicPage { State = PageState.NoTopic, Renumbered = isRenumbered });
        }
    }

    /// <summary>Notes what a reader has found out about the files.</summary>
    /// <returns>False if the archive has changed so that the page is void, and the fetch needs a new plan.</returns>
    public bool TryAccept(ArchivePlan plan, ArchivePage page)
    {
        lock (archive.Lock)
        {
            // The operator may have been told by now that the messages are gone.
            if (plan.Start is { } start && archive.Erased.Contains(start.Files))
                return false;
            if (page.Dated is { } dated && dated.File.Content == dated.Content)
                dated.File.HighestTimeMs ??= dated.HighestTimeMs;
            if (page.Unreadable is not { } extent)
                return true;
            // A file that the limit has removed is not damaged. Nothing could repair it, so the report would stay.
            if (!archive.Has(extent.File))
                return false;
            if (extent.File.Repairs != extent.Repairs)
                return false;
            archive.NoteDamaged(extent.File);
            return true;
        }
    }

    /// <summary>Runs a plan on the calling thread, and new ones until a page is accepted.</summary>
    public ArchivePage Read(string name, ArchivePlan plan, ArchiveReader reader)
    {
        // Each further attempt needs another removal or repair of a file, during the very read of that file.
        while (true)
        {
            ArchivePage page = reader.Run(plan);
            if (TryAccept(plan, page))
                return page;
            plan = Plan(name, plan.Fetch);
        }
    }

    /// <inheritdoc cref="ITopicSource.Answer"/>
    public IMessage? Answer(TopicTransferRequest request)
    {
        // Another Logger would take the abandoned messages for history.
        if (Freshness().State == ArchiveState.Diverged)
            return null;
        if (request.Read is { Extent: { } extent } read)
        {
            ExtentPiece piece = ExtentReader.ReadPiece(archive.Storage, read);
            lock (archive.Lock)
            {
                piece.Trimmed = archive.Find(extent.Files, (int)extent.Partition) is { } partition
                    ? extent.First < partition.TrimmedUntil
                    : extent.Files <= archive.SourceLastId && archive.Find(extent.Files, 0) is not { IsDeleted: false };
            }
            return piece;
        }
        lock (archive.Lock)
        {
            return request switch
            {
                _ when !archive.IsLoaded => null,
                { Catalog: { } asked } => Messages.Catalog(asked),
                { Extents: { } asked } => Extents(asked),
                _ => null,
            };
        }
    }

    private static bool IsSearch(TopicFetch fetch) => fetch.SearchTimeMs != 0 || fetch.NotBeforeMicros > 0;

    private static List<PlannedExtent> PlanExtents(ArchivedPartition partition, TopicFetch fetch)
    {
        List<PlannedExtent> planned = [];
        bool isSearch = IsSearch(fetch) || HintedKeys.AreIn(fetch);
        long roomBytes = fetch.BytesMax == 0 ? TopicLimits.DefaultPageBytes : (long)fetch.BytesMax;
        foreach (ArchivedExtent one in partition.Extents.Skip(partition.IndexOf(fetch.Offset)).Take(PlannedExtentsMax))
        {
            planned.Add(new PlannedExtent(one, one.Content, one.HighestTimeMs, one.Repairs));
            // The page may begin at the very end of the first file.
            if (planned.Count > 1 && !isSearch)
                roomBytes -= one.Bytes;
            if (roomBytes <= 0 || one.Content.End >= HintedKeys.EndOffsetOf(fetch))
                break;
        }
        return planned;
    }

    private ArchivePlan PlanPartition(
        TopicInfo topic, ArchivedPartition partition, TopicFetch fetch, ArchiveFreshness freshness)
    {
        bool isCurrent = freshness.State == ArchiveState.Current;
        var header = new TopicPage
        {
            TopicId = topic.Id,
            First = FirstOf(partition),
            End = partition.Next,
            ClusterEnd = isCurrent && partition.Lag > 0 ? partition.SourceEnd : 0,
            Lagging = partition.Lag > 0 || archive.SourceLastId == 0,
        };
        var plan = new ArchivePlan(fetch, header)
        {
            Start = new ExtentKey(partition.Files, partition.Number, partition.First),
            IsCutOff = !isCurrent,
        };
        if (fetch.Offset == TopicLimits.RangeOffset)
            return plan;
        if (HasNoTableYet(topic, partition))
            return new(fetch, new TopicPage(header) { State = PageState.Unavailable });
        // Where a damaged last file ends is not known.
        bool isEndKnown = partition.Extents is not [.., { IsUnread: true } last] || !archive.Damaged.Contains(last);
        if (fetch.Offset >= partition.Next && isEndKnown)
            return plan;
        bool isRecent = !IsSearch(fetch) && partition.IsRecent(fetch.Offset, freshness.NowMicros);
        return plan with
        {
            Extents = PlanExtents(partition, fetch),
            GapEnd = partition.FirstAfter(fetch.Offset),
            Lane = isRecent ? ArchiveLane.Recent : ArchiveLane.Backlog,
        };
    }

    // Deleted topics of which only old messages are left.
    private IEnumerable<TopicInfo> ForgottenTopics() =>
        old?.Topics.Where(topic => archive.Find(topic.Files, 0) is null && topic.Files <= archive.LastId) ?? [];

    private TopicInfo? FindTopic(string name, ulong id) => archive.Find(name, id)
        ?? ForgottenTopics().Where(topic => topic.Name == name && (id == 0 || topic.Id == id)).MaxBy(topic => topic.Id);

    // A topic's files keep its first id.
    private bool IsEarlierId(string name, ulong id) => archive.Topics.Concat(ForgottenTopics())
        .Any(topic => topic.Name == name && topic.Files <= id && id < topic.Id);

    private ArchivedPartition? FindPartition(TopicInfo topic, uint number)
    {
        if (archive.Find(topic.Files, (int)number) is { } partition)
            return partition;
        if (old is null || number >= topic.Settings.Partitions)
            return null;
        ulong end = old.RangeOf(topic.Files, (int)number)?.End ?? 0;
        return new ArchivedPartition(topic.Files, (int)number) { Next = end };
    }

    private ulong FirstOf(ArchivedPartition partition) => AwaitsListing
        ? 0
        : Math.Min(partition.First, old?.RangeOf(partition.Files, partition.Number)?.First ?? ulong.MaxValue);

    // Readers would skip the old messages if they were told that the topic begins with the archive.
    private TopicInfo? DescribeForReaders(TopicInfo topic)
    {
        TopicInfo info = AwaitsListing ? Describe(topic, partition => partition.First) : Describe(topic, FirstOf);
        if (AwaitsListing && info.Partitions.Any(partition => partition.First > 0))
            return null;
        info.Compacted = IsCompacted(topic);
        info.Deleted = archive.IsEnded(topic);
        foreach ((int number, PartitionInfo range) in info.Partitions.Index())
        {
            ArchivedPartition partition = FindPartition(topic, (uint)number)!;
            if (HasNoTableYet(topic, partition))
                range.End = partition.SourceEnd;
            else
                range.Uncopied = partition.Lag;
        }
        return info;
    }

    private bool IsCompacted(TopicInfo topic) =>
        topic.Settings.Compact || archive.Find(Companions.NameOf(topic.Name, topic.Files), 0) is not null;

    // A new Logger must not show a table as empty while it is still finding out what it can copy.
    private bool HasNoTableYet(TopicInfo topic, ArchivedPartition partition) =>
        partition is { Next: 0, TrimmedUntil: > 0 } && IsCompacted(topic);

    private ExtentList Extents(ExtentListRequest asked)
    {
        var list = new ExtentList { IsArchive = true };
        if (archive.Find(asked.Files, (int)asked.Partition) is { } partition)
        {
            list.Extents.Add(partition.Extents.Skip(partition.IndexOf(asked.Offset)).Take(TopicLimits.ListedExtentsMax)
                .Select(extent => extent.Describe()));
        }
        return list;
    }

    private TopicInfo Describe(TopicInfo topic, Func<ArchivedPartition, ulong> first)
    {
        TopicInfo info = topic.Clone();
        for (int number = 0; number < topic.Settings.Partitions; number++)
        {
            ArchivedPartition partition = FindPartition(topic, (uint)number)!;
            info.Partitions.Add(new PartitionInfo
            {
                First = first(partition),
                End = partition.Next,
                TableFirst = partition.TableFirst,
                Purged = partition.Purged,
                Bytes = (ulong)partition.Bytes,
            });
        }
        return info;
    }
}
