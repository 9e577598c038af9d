using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Simulation.Network;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>A replica and a Logger's archive with one topic of small extents, and an index of keys at each.</summary>
internal sealed class KeyReadWorld : IDisposable
{
    public const string Topic = "inbox";
    public const int ExtentBytes = 64 << 10;

    private readonly MessageDisk _archiveDisk = new(new MemoryStorage());
    private readonly InlineSources _sources;
    private readonly ArchiveWorker _worker;
    private ArchiveReads _reads = null!;

    public KeyReadWorld(bool compacts = false, bool compresses = false, bool leavesBatchesInLog = false)
    {
        Messages.Index = (ReplicaIndex, new InlineDiskExecutor());
        Messages.Compaction = new CompactionOptions { BlockBytes = 4_000, ForcedBytesPerSecond = 1 << 30 };
        Messages.LargeBatchBytes = leavesBatchesInLog ? 3_000 : int.MaxValue;
        Archive = new TopicArchive(new MemoryStorage(), _archiveDisk, keepBytes: null);
        Archive.Load(0, default);
        _sources = new InlineSources((_, request) => Node.Replica.Store.Topics!.Answer(request));
        _worker = _sources.NewWorker("logger", Archive, Messages.Cluster.Clock);
        Restart();
        var settings = new TopicSettings { Partitions = 16, Bytes = 16 << 20 };
        if (compresses)
            settings.Compression = Compression.Zstd;
        if (compacts)
        {
            settings.Compact = true;
            CompactionSettings.Declare(settings, CompactionSettings.MaxLag, 1);
        }
        Kind kind = compacts ? Kind.CreateCompacted : Kind.CreateConfigured;
        Messages.Do(new TopicStep { Kind = kind, Topic = Topic, Settings = settings });
    }

    public MessageWorld Messages { get; } = new(voters: 1);

    public Node Node => Messages.Cluster.Nodes[0];

    public TopicArchive Archive { get; }

    public IndexKeeper LoggerKeeper { get; private set; } = null!;

    public MessageDisk ReplicaIndex { get; } = new(new MemoryStorage());

    public MessageDisk LoggerIndex { get; } = new(new MemoryStorage());

    /// <summary>Hints for some keys. A star at the end makes one a prefix.</summary>
    public static FetchHints HintsOf(params string[] patterns) => new()
    {
        Keys = { patterns.Where(one => !one.EndsWith('*')).Select(ByteString.CopyFromUtf8) },
        Prefixes = { patterns.Where(one => one.EndsWith('*')).Select(one => ByteString.CopyFromUtf8(one[..^1])) },
    };

    public MessageDisk IndexOf(FetchRoute route) => route == FetchRoute.Logger ? LoggerIndex : ReplicaIndex;

    public MessageDisk FilesOf(FetchRoute route) => route == FetchRoute.Logger ? _archiveDisk : Messages[Node];

    public void Publish(IEnumerable<string?> keys, int batchMessages = 30, uint partition = 0, int valueBytes = 150)
    {
        foreach (string?[] batch in keys.Chunk(batchMessages))
        {
            var messages = new TopicMessages();
            byte[] value = Encoding.UTF8.GetBytes($"{Messages.Cluster.NowMicros}".PadRight(valueBytes));
            foreach (string? key in batch)
                messages.Messages.Add(new PublishOptions { Key = key }.ToMessage(value));
            Messages.Do(new TopicStep
            {
                Kind = Kind.Publish,
                Topic = Topic,
                Partition = partition,
                KnowsPartitioner = true,
                Messages = messages.ToByteString(),
            });
        }
    }

    /// <summary>Lets the replica write and build, and the Logger copy and build, after a leap of the clock.</summary>
    public void Work(int leapSeconds = 0, int milliseconds = 60)
    {
        Messages.Cluster.Clock.MonotonicMicros += leapSeconds * 1_000_000L;
        Messages.Cluster.Run(milliseconds);
        _sources.Poll(_worker, Messages.Cluster.Clock, new(["replica"], []));
        LoggerKeeper.Work();
    }

    /// <summary>Starts the replica and both indexes again.</summary>
    public void Restart()
    {
        Messages.Restart(Node);
        Messages.RunUntil(() => Node.Status().Role == "leader");
        Assert.Equal(Code.Ok, Messages.Cluster.Ask(Replica.ResourceWorld.Set("applied", 1)).Code);
        var index = new KeyIndex(LoggerIndex);
        _reads = new ArchiveReads(Archive) { Index = index };
        var extents = new ArchiveExtents(Archive, old: null);
        LoggerKeeper = new IndexKeeper(index, extents, new InlineDiskExecutor(), Messages.Cluster.Clock)
        {
            SpareBytes = () => long.MaxValue,
            MarginBytes = 1,
            Failed = error => Assert.IsType<InvalidDataException>(error),
        };
        LoggerKeeper.Work();
    }

    /// <summary>Replaces both indexes by those of another history.</summary>
    public void TakeIndexesOf(KeyReadWorld other)
    {
        foreach (FetchRoute route in (FetchRoute[])[FetchRoute.Port, FetchRoute.Logger])
        {
            IndexOf(route).List().ToList().ForEach(IndexOf(route).Delete);
            foreach (string name in other.IndexOf(route).List())
                IndexOf(route).Replace(name, "copy", other.IndexOf(route).Read(name));
        }
        Restart();
    }

    /// <summary>Has everything in a partition indexed.</summary>
    public void Warm(uint partition = 0)
    {
        Work();
        Read(FetchRoute.Client, new TopicFetch { Partition = partition, Hints = HintsOf("absent") });
        Read(FetchRoute.Logger, new TopicFetch { Partition = partition, Hints = HintsOf("absent") });
        Work();
    }

    public ReadResult Fetch(FetchRoute route, TopicFetch fetch)
    {
        if (route == FetchRoute.Logger)
            return ReadResult.Of(fetch, new FetchedPage(_reads.Fetch(Topic, fetch)));
        if (route == FetchRoute.Port)
        {
            var page = new PageBuilder();
            Node.Replica.Store.Topics!.Reads.ReadFile(Topic, fetch, page);
            return ReadResult.Of(fetch, new FetchedPage(page.Payload));
        }
        var request = new Request { Read = ByteString.CopyFrom(FetchedPage.Query(Topic, fetch)) };
        return ReadResult.Of(fetch, new FetchedPage(Messages.Cluster.Ask(request).Payload.Memory));
    }

    public KeyRead Check(FetchRoute route, params string[] patterns) =>
        Check(route, new TopicFetch { Hints = HintsOf(patterns) });

    /// <summary>Reads with hints, and compares the messages and gaps with those of a plain scan.</summary>
    public KeyRead Check(FetchRoute route, TopicFetch fetch)
    {
        KeyRead scan = Read(route, new TopicFetch(fetch) { BytesMax = 0 }, sendsHints: false);
        KeyRead hinted = Read(route, fetch);
        Assert.Equal(string.Join('\n', scan.Lines), string.Join('\n', hinted.Lines));
        return hinted;
    }

    /// <summary>Reads to the end. Only ordinary pages are filtered here, so a narrowed one must be exact.</summary>
    public KeyRead Read(FetchRoute route, TopicFetch first, bool sendsHints = true)
    {
        long bytesBefore = FilesOf(route).ReadBytes + IndexOf(route).ReadBytes;
        List<string> lines = [];
        List<ReadResult> pages = [];
        var fetch = new TopicFetch(first) { Hints = sendsHints ? first.Hints : null };
        ulong until = HintedKeys.EndOffsetOf(first);
        while (fetch.Offset < until && Fetch(route, fetch) is { Outcome: not ReadOutcome.AtEnd } page)
        {
            pages.Add(page);
            bool isNarrowed = page.Page.Head.Narrowed;
            Assert.False(isNarrowed && (page.Next > until || !sendsHints));
            Assert.False(isNarrowed && page.Page.Batches.Any(batch => batch.Offset < fetch.Offset));
            lines.AddRange(
                from stored in page.Messages()
                where isNarrowed || ((ulong)stored.Offset < until && Matches(first.Hints, stored))
                select $"{stored.Offset} at {stored.TimeMicros}: {Crc32C.Compute(stored.Bytes.Span):x}");
            if (page.Outcome != ReadOutcome.Messages)
                lines.Add($"{page.Outcome} {page.Offset} to {page.Next}");
            if (page.Next == fetch.Offset)
                break;
            fetch.Offset = page.Next;
        }
        return new KeyRead(lines, pages, FilesOf(route).ReadBytes + IndexOf(route).ReadBytes - bytesBefore);
    }

    public void Dispose()
    {
        Archive.Dispose();
        Messages.Dispose();
    }

    private static bool Matches(FetchHints hints, StoredMessage message) =>
        message.Field(TopicMessage.KeyFieldNumber) is { } key
        && (hints.Keys.Any(one => key.Span.SequenceEqual(one.Span))
            || hints.Prefixes.Any(prefix => key.Span.StartsWith(prefix.Span)));
}

/// <summary>The messages and gaps of a read, its pages, and what it has read of message files and runs.</summary>
internal sealed record KeyRead(List<string> Lines, List<ReadResult> Pages, long Bytes)
{
    public bool IsNarrowed => Pages.All(page => page.Outcome != ReadOutcome.Messages || page.Page.Head.Narrowed);
}
