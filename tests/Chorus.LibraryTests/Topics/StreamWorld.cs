using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Topics;

/// <summary>A replica's topics and distant archives that copy them, in simulated time and on one thread.</summary>
internal sealed class StreamWorld : IClock, IMessageSink, IMessageSource
{
    private static readonly Guid ClusterId = new("00000000-0000-0000-0000-000000000001");

    private readonly List<Extent> _trimmed = [];
    private readonly Dictionary<string, Source> _sources = [];
    private readonly List<Logger> _loggers = [];

    public StreamWorld()
    {
        State.Sink = this;
        Network = new DelayedNetwork(this);
        Listen("replica");
    }

    public TopicState State { get; } = new();

    public MemoryStorage Files { get; } = new();

    public DelayedNetwork Network { get; }

    /// <summary>False makes the replica one of 0.9.0.</summary>
    public bool Streams { get; set; } = true;

    /// <summary>The addresses whose streams have one end of 0.10.0, so that they carry whole catalogs.</summary>
    public HashSet<string> OlderStreams { get; } = [];

    /// <summary>Runs once, while the stream next reads a file without the lock.</summary>
    public Action? DuringRead { get; set; }

    /// <summary>Runs in every millisecond.</summary>
    public Action? Ticked { get; set; }

    /// <summary>The log of the Loggers that start from now on; null: they ask for no references.</summary>
    public LogView? Log { get; private set; }

    /// <summary>The limit of the Loggers that start from now on.</summary>
    public long? KeepBytes { get; set; }

    public ulong Index { get; private set; }

    public long MonotonicMicros { get; private set; }

    public long UnixMicros => MonotonicMicros;

    public Lock Lock => State.Lock;

    public MarkSets Marks { get; } = new();

    public BatchOrigins Origins { get; } = new();

    public Topic Create(string name, uint partitions = 1, ulong bytes = 0) =>
        State.Create(name, new TopicSettings { Partitions = partitions, Bytes = bytes }, UnixMicros + 1);

    public void Publish(Partition partition, int count = 1, int bytes = 100)
    {
        byte[] batch = MessageWorld.Publish("", bytes).Messages.ToByteArray();
        for (int i = 0; i < count; i++, Index++)
            State.Append(partition, batch, MessageBatch.Measure(batch), UnixMicros);
    }

    public void Trim(Partition partition, ulong offset) => State.Trim(partition, offset, new LogIndex(++Index));

    public void Delete(Topic topic) => State.Delete(topic, new LogIndex(++Index));

    public void ShowLog(ulong lastIndex) => (Log ??= new LogView()).Show(
        new LogExtent(ClusterId, new LogIndex(1), default(RecordHeader) with { Index = new LogIndex(lastIndex) }, []));

    public void DeleteTrimmedFiles()
    {
        _trimmed.ForEach(extent => Files.Delete(extent.Key.FileName));
        _trimmed.Clear();
    }

    /// <summary>Serves the replica's topics at an address.</summary>
    public void Listen(string address, TransferServerOptions? options = null) =>
        _sources[address] = new Source(this, address, this, Answer, options);

    public void Kill(string address)
    {
        _sources.Remove(address);
        Network.Close(address);
    }

    public Logger Start(string name, params string[] near)
    {
        var logger = new Logger(this, name) { Near = near };
        _sources[name] = new Source(this, name, logger.Reads.Messages, logger.Reads.Answer, null);
        _loggers.Add(logger);
        return logger;
    }

    public void Run(int milliseconds)
    {
        long untilMicros = MonotonicMicros + (milliseconds * 1_000L);
        while (MonotonicMicros < untilMicros)
            Tick();
    }

    /// <summary>Returns after how many milliseconds a condition has first held.</summary>
    public long RunUntil(Func<bool> holds)
    {
        long startMicros = MonotonicMicros;
        while (!holds())
        {
            Assert.True(MonotonicMicros - startMicros < 120_000_000, "the condition does not hold in time");
            Tick();
        }
        return (MonotonicMicros - startMicros) / 1_000;
    }

    public void AssertSameFiles(IStorage copy)
    {
        Assert.NotEmpty(Files.List());
        foreach (string name in Files.List())
            Assert.True(new MessageDisk(Files).Read(name).AsSpan().SequenceEqual(ReadAll(copy, name)), name);
    }

    public TopicCatalog Status() => new() { Unchanged = true, Index = Index, Streams = Streams };

    public TopicCatalog Catalog(TopicCatalogRequest request) =>
        new(TopicCatalogs.Catalog(request, State, _trimmed)) { Index = Index, Streams = Streams };

    public PartitionInfo? RangeOf(PartitionKey partition) =>
        State.PartitionOf(partition.ExtentAt(0)) is { } found ? TopicCatalogs.RangeOf(found) : null;

    public int LengthOf(ExtentKey key) => (State.Find(key) ?? _trimmed.Find(one => one.Key == key))?.Bytes ?? 0;

    public int Read(ExtentKey key, int position, Span<byte> into)
    {
        Assert.False(Lock.IsHeldByCurrentThread);
        DuringRead?.Invoke();
        DuringRead = null;
        return ExtentReader.Read(Files, key, position, into);
    }

    void IMessageSink.Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        using var writer = new ExtentWriter(Files);
        writer.Write(key, position, [.. header, .. messages]);
        Marks.MarkPartition(key.Files, key.Partition);
    }

    void IMessageSink.Remove(Extent extent, LogIndex index) => _trimmed.Add(extent);

    void IMessageSink.NoteTrim(Partition partition) => Marks.MarkPartition(partition.Topic.Files, partition.Number);

    void IMessageSink.NoteTopicChange() => Marks.MarkCatalog();

    private static byte[] ReadAll(IStorage storage, string name)
    {
        using IStorageFile file = storage.Open(name, writable: false);
        byte[] bytes = new byte[file.Length];
        file.Read(0, bytes);
        return bytes;
    }

    private IMessage? Answer(TopicTransferRequest request) => request switch
    {
        { Read: { } read } => ExtentReader.ReadPiece(Files, read),
        { Catalog: { } asked } => Catalog(asked),
        _ => TopicCatalogs.Answer(request, State, _trimmed),
    };

    private void Tick()
    {
        MonotonicMicros += 1_000;
        Ticked?.Invoke();
        Network.Deliver();
        foreach (Source source in _sources.Values)
            source.Work();
        foreach (Logger logger in _loggers.Where(logger => !logger.IsFrozen))
            logger.Work();
    }

    internal sealed class Logger
    {
        private readonly StreamWorld _world;
        private readonly DelayedNetwork.Client _requests;
        private long _dueMicros;

        public Logger(StreamWorld world, string name)
        {
            _world = world;
            Archive = new TopicArchive(Directory, Disk, world.KeepBytes);
            Archive.Load(world.UnixMicros, default);
            Stream = new DelayedNetwork.Client(world.Network);
            _requests = new DelayedNetwork.Client(world.Network) { Sent = Requests.Add };
            var client = new TopicTransferClient(_requests, ClusterId, world, firstId: 0);
            var pace = new ArchivePace { CheckMicros = 1_000_000 };
            var parts = new ArchiveParts(name, Archive, client, pace, world, NullLogger.Instance)
            {
                Signal = () => Signal,
                Waiting = world.Log is null ? null : new WaitingChunks(Archive, world.Log, world),
            };
            Worker = new ArchiveWorker(parts, Stream, ClusterId) { ShortageBytes = () => ShortageBytes };
            var contact = new ArchiveContact(Archive, new ArchiveDivergence(Directory), world);
            contact.Note(isSearching: false, awaitsGroups: false);
            Reads = new ArchiveReads(Archive)
            {
                Freshness = () => IsDiverged ? new() { State = ArchiveState.Diverged } : contact.Judge(Worker),
            };
        }

        public MemoryStorage Directory { get; } = new();

        public MessageDisk Disk { get; } = new(new MemoryStorage());

        public TopicArchive Archive { get; }

        public ArchiveWorker Worker { get; }

        public ArchiveReads Reads { get; }

        public ArchiveSignal Signal { get; } = new();

        public DelayedNetwork.Client Stream { get; }

        /// <summary>What it has asked for beside the stream.</summary>
        public List<TopicTransferRequest> Requests { get; } = [];

        public string[] Near { get; set; } = [];

        public string[] Others { get; set; } = [];

        public long ShortageBytes { get; set; }

        public bool IsFrozen { get; set; }

        public bool IsDiverged { get; set; }

        public ArchivedPartition? Find(Partition partition) => Archive.Find(partition.Topic.Files, partition.Number);

        public bool Has(Partition partition) => Find(partition)?.Next == partition.End;

        public bool HasAll() => _world.State.Topics.SelectMany(topic => topic.Partitions).All(Has);

        // It works only when a message has come or it is due, so that a missing wake-up shows as a delay.
        public void Work()
        {
            // A subscriber waits all the time.
            _ = Signal.NextChange("");
            if (_world.MonotonicMicros >= _dueMicros || _requests.HasArrived || Stream.HasArrived)
                _dueMicros = Worker.Work(new ArchiveSources(Near, Others), new LogIndex(_world.Index));
        }
    }

    // A Logger of 0.10.0 does not send the field, and a source of 0.10.0 ignores it.
    private sealed class OlderServing(MessageServing serving) : PacedServing
    {
        public override long DueMicros => serving.DueMicros;

        public override Refusal? Follow(ReadOnlySpan<byte> body) => serving.Follow(
            new MessageFollow(MessageFollow.Parser.ParseFrom(body)) { TakesDifferences = false }.ToByteArray());

        public override void NoteCredit(uint chunks) => serving.NoteCredit(chunks);

        public override ServingStep Step(
            LogExtent extent, long heldBytesMax, scoped ref TransferHeader header, out ReadOnlySpan<byte> body) =>
            serving.Step(extent, heldBytesMax, ref header, out body);

        public override void End() => serving.End();
    }

    // It works only when it is woken or due, so that a missing wake-up shows as a delay.
    private sealed class Source : ITopicSource
    {
        private readonly IClock _clock;
        private readonly Func<bool> _isOlder;
        private readonly IMessageSource _messages;
        private readonly Func<TopicTransferRequest, IMessage?> _answer;
        private readonly TransferServer _server;
        private bool _isWoken;

        public Source(
            StreamWorld world, string address, IMessageSource messages, Func<TopicTransferRequest, IMessage?> answer,
            TransferServerOptions? options)
        {
            _clock = world;
            _isOlder = () => world.OlderStreams.Contains(address);
            _messages = messages;
            _answer = answer;
            var source = new TransferSource { Id = address, View = new(), Storage = world.Files, Topics = this };
            source.View.Show(new LogExtent(ClusterId, new LogIndex(1), default, []));
            void Wake() => _isWoken = true;
            _server = new TransferServer(source, world.Network.Listen(address, Wake), world, options) { Wake = Wake };
        }

        public IMessage? Answer(TopicTransferRequest request) => _answer(request);

        public PacedServing Stream(int chunkBytes, IClock clock, Action wake)
        {
            var serving = new MessageServing(_messages, chunkBytes, clock, wake);
            return _isOlder() ? new OlderServing(serving) : serving;
        }

        public void Describe(LogDescription description) => description.HasTopics = true;

        public void Work()
        {
            if (!_isWoken && _clock.MonotonicMicros < _server.NextWorkMicros)
                return;
            _isWoken = false;
            _server.DoWork();
            Assert.Equal(ulong.MaxValue, _server.LowestPinned.Value);
        }
    }
}
