using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Hosting;

/// <summary>Serves a Logger's archive to readers, replicas, backups and other Loggers. Thread-safe; blocks.</summary>
internal sealed class ArchiveReads(TopicArchive archive)
{
    private readonly ExtentReader _reader = new(archive.Storage);
    private readonly PageBuilder _page = new();

    /// <summary>Whether the archive knows its topics.</summary>
    public bool IsLoaded => archive.IsLoaded;

    /// <summary>Describes all topics, also deleted ones, as far as they are here.</summary>
    public TopicInfo[] List()
    {
        lock (archive.Lock)
            return [.. archive.Topics.Select(topic => Describe(topic, partition => partition.First))];
    }

    /// <summary>Describes the newest topic with a name, as far as it is here; null if there is none.</summary>
    public TopicInfo? Describe(string name)
    {
        lock (archive.Lock)
            return archive.Find(name, 0) is { } topic ? Describe(topic, partition => partition.First) : null;
    }

    /// <summary>A serialized <see cref="TopicPage"/>. It does not wait for messages.</summary>
    public byte[] Fetch(string name, TopicFetch fetch)
    {
        lock (archive.Lock)
        {
            _page.Begin(fetch);
            TopicInfo? topic = archive.Find(name, fetch.TopicId);
            if (topic is null || archive.Find(topic.Files, (int)fetch.Partition) is not { } partition)
            {
                bool mayCome = topic is null && (!archive.IsLoaded || fetch.TopicId > archive.LastId);
                return _page.Finish(
                    new TopicPage { State = mayCome ? PageState.Ok : PageState.NoTopic, Lagging = mayCome }).ToArray();
            }
            var rest = new TopicPage
            {
                TopicId = topic.Id,
                First = partition.First,
                End = partition.Next,
                Lagging = partition.Lag > 0 || archive.SourceLastId == 0,
            };
            Fill(partition, fetch, rest);
            return _page.Finish(rest).ToArray();
        }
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
    private TopicCatalog Catalog(TopicCatalogRequest asked) => asked.KnownVersion == archive.Version
        ? new TopicCatalog { Version = archive.Version, Unchanged = true }
        : new TopicCatalog
        {
            Version = archive.Version,
            LastId = archive.SourceLastId,
            IsArchive = true,
            Topics = { archive.Topics.Select(topic => Describe(topic, one => Math.Min(one.TrimmedUntil, one.Next))) },
        };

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
            ArchivedPartition partition = archive.Find(topic.Files, number)!;
            info.Partitions.Add(new PartitionInfo
            {
                First = first(partition),
                End = partition.Next,
                Bytes = (ulong)partition.Extents.Sum(extent => (long)extent.Bytes),
            });
        }
        return info;
    }
}
