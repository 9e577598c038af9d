using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Hosting;

/// <summary>Serves a Logger's archive to readers, replicas, backups and other Loggers. Thread-safe; blocks.</summary>
/// <param name="archive">The files.</param>
/// <param name="old">Has messages for readers that the archive lacks; null: nothing has.</param>
internal sealed class ArchiveReads(TopicArchive archive, IOldMessages? old = null)
{
    private readonly ExtentReader _reader = new(archive.Storage);
    private readonly PageBuilder _page = new();

    /// <summary>Wakes those who wait for its messages; null while no port serves them.</summary>
    public ArchiveSignal? Signal { get; set; }

    /// <summary>Whether new messages may fail to arrive, which the readers at the end are then told.</summary>
    public Func<bool> IsCutOff { get; init; } = () => false;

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

    /// <summary>A serialized <see cref="TopicPage"/>. It does not wait for messages.</summary>
    /// <param name="name">The topic.</param>
    /// <param name="fetch">What is wanted.</param>
    /// <param name="download">See <see cref="OldPage.Download"/>.</param>
    public byte[] Fetch(string name, TopicFetch fetch, out Task? download)
    {
        lock (archive.Lock)
            return BuildPage(name, fetch, out download).ToArray();
    }

    /// <summary>Appends the response to a fetch to a frame, which saves a copy of its page.</summary>
    public void AppendResponse(IBufferWriter<byte> frame, ulong id, string name, TopicFetch fetch)
    {
        lock (archive.Lock)
            WireWriter.AppendResponse(frame, id, Code.Ok, BuildPage(name, fetch, out _), "", "", "", 0);
    }

    /// <inheritdoc cref="ITopicSource.Answer"/>
    public IMessage? Answer(TopicTransferRequest request)
    {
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
                { Catalog: { } asked } => Catalog(asked),
                { Extents: { } asked } => Extents(asked),
                _ => null,
            };
        }
    }

    // Valid while the lock is held.
    private ReadOnlySpan<byte> BuildPage(string name, TopicFetch fetch, out Task? download)
    {
        download = null;
        _page.Begin(fetch);
        TopicInfo? topic = FindTopic(name, fetch.TopicId);
        if (topic is null || FindPartition(topic, fetch.Partition) is not { } partition)
        {
            bool mayCome = topic is null && (!IsLoaded || fetch.TopicId > archive.LastId);
            return _page.Finish(mayCome
                ? new TopicPage { Lagging = true }
                : new TopicPage { State = PageState.NoTopic, Renumbered = IsEarlierId(name, fetch.TopicId) });
        }
        var rest = new TopicPage
        {
            TopicId = topic.Id,
            First = FirstOf(partition),
            End = partition.Next,
            Lagging = partition.Lag > 0 || archive.SourceLastId == 0,
        };
        if (fetch.Offset == TopicLimits.RangeOffset)
        {
            if (old is not null && partition.First > 0)
                download = FindOldFirst(old, partition, rest);
            return _page.Finish(rest);
        }
        if (HasNoTableYet(topic, partition))
        {
            rest.State = PageState.Unavailable;
            return _page.Finish(rest);
        }
        if (fetch.SearchTimeMs == 0 || !TrySkipEarlierFiles(partition, fetch.SearchTimeMs))
            Fill(partition, fetch, rest);
        if (old is not null && rest.State != PageState.Ok)
            download = FillOld(old, partition, fetch, rest);
        rest.Lagging |= rest.State == PageState.Ok && fetch.Offset >= partition.Next && IsCutOff();
        return _page.Finish(rest);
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
        foreach ((int number, PartitionInfo range) in info.Partitions.Index())
        {
            if (FindPartition(topic, (uint)number) is { } partition && HasNoTableYet(topic, partition))
                range.End = partition.SourceEnd;
        }
        return info;
    }

    private bool IsCompacted(TopicInfo topic) =>
        topic.Settings.Compact || archive.Find(Companions.NameOf(topic.Name, topic.Files), 0) is not null;

    // A new Logger must not show a table as empty while it is still finding out what it can copy.
    private bool HasNoTableYet(TopicInfo topic, ArchivedPartition partition) =>
        partition is { Next: 0, TrimmedUntil: > 0 } && IsCompacted(topic);

    private static Task? FindOldFirst(IOldMessages source, ArchivedPartition partition, TopicPage rest)
    {
        OldPage found = source.FindFirst(partition.Files, partition.Number, partition.First);
        if (found.State == PageState.Unavailable)
        {
            rest.State = PageState.Unavailable;
            rest.Lagging = true;
        }
        else
        {
            rest.First = found.First;
        }
        return found.Download;
    }

    // It reads at most one file whose times are not known yet, because it holds the lock. The reader asks again.
    private bool TrySkipEarlierFiles(ArchivedPartition partition, long timeMs)
    {
        ulong offset = _page.Next;
        foreach (ArchivedExtent extent in partition.Extents.Skip(partition.IndexOf(offset)))
        {
            if (_page.Next < extent.Key.First || _page.Next >= extent.Content.End)
                break;
            bool wasKnown = extent.HighestTimeMs is not null;
            extent.HighestTimeMs ??= extent.ReadHighestTimeMs(archive.Storage);
            if (extent.HighestTimeMs is null || extent.HighestTimeMs >= timeMs)
                break;
            _page.Next = extent.Content.End;
            if (!wasKnown)
                break;
        }
        return _page.Next > offset;
    }

    // For messages that the archive has removed, never had, or has damaged.
    private Task? FillOld(IOldMessages source, ArchivedPartition partition, TopicFetch fetch, TopicPage rest)
    {
        bool isTrimmed = rest.State == PageState.Trimmed;
        _page.Begin(fetch);
        OldPage found = source.Fill(partition.Files, fetch, isTrimmed ? rest.First : fetch.Offset, _page);
        if (found.State != PageState.Trimmed)
        {
            rest.State = found.State;
            rest.First = FirstOf(partition);
            // Tells readers that the messages will come, so that they wait and report no gap.
            rest.Lagging |= found.State == PageState.Unavailable;
            rest.Damaged = found.IsDamaged;
        }
        else if (isTrimmed)
        {
            rest.First = Math.Min(rest.First, found.First);
        }
        return found.Download;
    }

    private void Fill(ArchivedPartition partition, TopicFetch fetch, TopicPage rest)
    {
        List<ArchivedExtent> extents = partition.Extents;
        int at = partition.IndexOf(fetch.Offset);
        if (fetch.NotBeforeMicros > 0
            && extents.CountWhile(fetch.NotBeforeMicros, (one, time) => one.FirstMicros(archive.Storage) < time) - 1
                is var last && last >= at)
            (at, _page.Next) = (last, Math.Max(fetch.Offset, extents[last].Key.First));
        // Where a damaged last file ends is not known.
        bool isEndKnown = extents is not [.., { IsUnread: true } newest] || !archive.Damaged.Contains(newest);
        for (; at < extents.Count && extents[at].Key.First <= _page.Next
            && (_page.Next < partition.Next || !isEndKnown); at++)
        {
            if (!_reader.TryFill(extents[at].Key, extents[at].Bytes, _page))
            {
                archive.NoteDamaged(extents[at]);
                rest.State = _page.Next > fetch.Offset ? PageState.Ok : PageState.Unavailable;
                return;
            }
            if (_page.IsFull)
                return;
        }
        if (_page.Next == fetch.Offset && fetch.Offset < partition.Next)
            (rest.State, rest.First) = (PageState.Trimmed, at < extents.Count ? extents[at].Key.First : partition.Next);
    }

    // Deleted topics are listed like the others, so that a Logger that follows this one learns their names.
    private TopicCatalog Catalog(TopicCatalogRequest asked)
    {
        var catalog = new TopicCatalog
        {
            Version = archive.Version,
            Unchanged = asked.KnownVersion == archive.Version,
            Index = archive.CopiedIndex,
            IsCutOff = IsCutOff(),
        };
        if (catalog.Unchanged)
            return catalog;
        catalog.LastId = archive.SourceLastId;
        catalog.IsArchive = true;
        foreach (TopicInfo topic in archive.Topics)
            catalog.Topics.Add(Describe(topic, one => Math.Min(one.TrimmedUntil, one.Next)));
        return catalog;
    }

    private ExtentList Extents(ExtentListRequest asked)
    {
        var list = new ExtentList();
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
                Bytes = (ulong)partition.Extents.Sum(extent => (long)extent.Bytes),
            });
        }
        return info;
    }
}
