using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Simulation.Network;
using Chorus.Tests.Replica;
using Google.Protobuf;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>A <see cref="ResourceWorld"/> whose replicas store messages, on disks that can be slow or fail.</summary>
internal sealed class MessageWorld : IDisposable
{
    public const int ReserveBytes = 64 << 10;

    private readonly Dictionary<Node, MessageDisk> _disks = [];

    /// <param name="voters">How many.</param>
    /// <param name="snapshots">When they take snapshots; null: never.</param>
    /// <param name="quotaBytes">Their memory quota; 0: none.</param>
    /// <param name="scrubsOften">Whether all files are read every second, or only once, after four seconds.</param>
    /// <param name="loggers">The names of the Loggers that are members; null: none.</param>
    /// <param name="prepare">Sets a node up before its first start.</param>
    public MessageWorld(
        int voters, SnapshotOptions? snapshots = null, long quotaBytes = 0, bool scrubsOften = false,
        string[]? loggers = null, Action<Node>? prepare = null) =>
        Cluster = new ResourceWorld(
            node =>
            {
                MessageDisk disk = _disks[node] = new MessageDisk(node.Storage);
                node.Snapshots = snapshots ?? new SnapshotOptions();
                node.Topics = () => new TopicPort
                {
                    Storage = disk,
                    Executor = disk,
                    Index = Index,
                    Fetch = Sources(),
                    MakeState = _ => new KvStateMachine(),
                    Compaction = Compaction,
                    LargeBatchBytes = LargeBatchBytes,
                    LinkedMicrosMax = LinkedMicrosMax,
                    GraceMicros = GraceMicros,
                    SharesDisk = true,
                    ReserveBytes = ReserveBytes,
                    HeadroomBytes = HeadroomBytes,
                    CacheBytes = 64 << 10,
                    ScrubStepMicros = 100_000,
                    ScrubPauseMicros = scrubsOften ? 1_000_000 : 3_600_000_000,
                    FetchTimeoutMicros = 100_000,
                };
                node.Loggers = loggers ?? [];
                node.Reports = loggers is null ? null : new ObserverReports();
                node.AfterRound = disk.Step;
                prepare?.Invoke(node);
            },
            [.. Enumerable.Repeat(quotaBytes, voters)]);

    public ResourceWorld Cluster { get; }

    /// <summary>For the nodes that start from now on.</summary>
    public CompactionOptions Compaction { get; set; } = new();

    /// <inheritdoc cref="Compaction"/>
    public int LargeBatchBytes { get; set; } = int.MaxValue;

    /// <inheritdoc cref="Compaction"/>
    public long LinkedMicrosMax { get; set; } = TimeSpan.MicrosecondsPerDay;

    /// <inheritdoc cref="Compaction"/>
    public long HeadroomBytes { get; set; }

    /// <inheritdoc cref="Compaction"/>
    public long GraceMicros { get; set; } = 30_000_000;

    /// <inheritdoc cref="Compaction"/>
    public (IStorage, IDiskExecutor)? Index { get; set; }

    public MessageDisk this[Node node] => _disks[node];

    public static TopicStep Publish(string topic, int bytes, uint partition = 0) => new()
    {
        Kind = TopicStep.Types.Kind.Publish,
        Topic = topic,
        Partition = partition,
        Messages = new TopicMessages
        {
            Messages = { new TopicMessage { Value = ByteString.CopyFrom(new byte[bytes]) } },
        }.ToByteString(),
    };

    public static Request Write(TopicStep step) => new() { Write = ByteString.CopyFrom(TopicCommand.Write(step)) };

    public static TopicSummary SummaryOf(Node node) => TopicSummary.Parser.ParseFrom(node.Status().Topics);

    public void Do(TopicStep step) => Assert.Equal(Code.Ok, Cluster.Ask(Write(step)).Code);

    public void RunUntil(Func<bool> holds, int millisecondsMax = 10_000)
    {
        for (int i = 0; !holds(); i += 10)
        {
            Assert.True(i < millisecondsMax, "the condition does not hold in time");
            Cluster.Run(10);
        }
    }

    public void Restart(Node node)
    {
        node.Stop();
        this[node].Jobs.Clear();
        node.Start();
    }

    public void Dispose() => Cluster.Dispose();

    private InlineSources Sources() => new((address, request) =>
        Cluster.Nodes.Single(node => address.StartsWith(node.Name)).Replica.Store.Topics!.Answer(request))
    {
        IsUp = address => Cluster.Nodes.Single(node => address.StartsWith(node.Name)).IsUp,
    };
}

/// <summary>The message files of a node, beside its log. Each sync keeps the disk busy for some rounds.</summary>
internal sealed class MessageDisk(MemoryStorage storage) : IStorage, IDiskExecutor
{
    private int _busyRounds;

    public Queue<IDiskJob> Jobs { get; } = new();

    public int RoundsPerSync { get; set; }

    public int RoundsPerJob { get; set; }

    public bool IsHung { get; set; }

    public Action? BeforeOpen { get; set; }

    /// <summary>The next sync or write-back of a message file throws it.</summary>
    public IOException? SyncError { get; set; }

    /// <summary>Runs after each sync of a message file.</summary>
    public Action? Synced { get; set; }

    /// <summary>Syncs of message files so far.</summary>
    public int Syncs { get; private set; }

    public bool CanLink { get; set; } = true;

    /// <summary>Files of which every read fails.</summary>
    public HashSet<string> Unreadable { get; } = [];

    /// <summary>Files that cannot be opened for writing.</summary>
    public HashSet<string> Unwritable { get; } = [];

    public bool CanStartWriteBack { get; set; } = true;

    /// <summary>The bytes of each file that were neither synced nor written back.</summary>
    public Dictionary<string, long> DirtyBytes { get; } = [];

    /// <summary>What was asked of all files so far.</summary>
    public long ReadBytes { get; private set; }

    /// <summary>Writes to message files so far.</summary>
    public int Writes { get; private set; }

    /// <summary>Files that are empty on the disk until they are written again, while the page cache has them.</summary>
    public HashSet<string> LostOnDisk { get; } = [];

    /// <summary>Positions at which any file is unreadable until they are written.</summary>
    public HashSet<long> BadSectors { get; } = [];

    public string[] Files => [.. List().Where(name => ExtentKey.TryParse(name, out _))];

    public long FreeBytes => storage.FreeBytes;

    public string Location => storage.Location;

    public byte[] Read(string name)
    {
        if (!Exists(name))
            return [];
        using IStorageFile file = Open(name, writable: false);
        byte[] bytes = new byte[file.Length];
        file.Read(0, bytes);
        return bytes;
    }

    public void Damage(string name, string how)
    {
        using IStorageFile file = storage.Open(name, writable: true);
        if (how == "removed")
            Delete(name);
        else if (how == "changed")
            file.Write(file.Length / 2, "damage"u8);
        else
            file.SetLength(how == "cut" ? file.Length / 2 : 0);
    }

    public void Post(IDiskJob job) => Jobs.Enqueue(job);

    public void Step()
    {
        _busyRounds = Math.Max(0, _busyRounds - 1);
        while (!IsHung && _busyRounds == 0 && Jobs.TryDequeue(out IDiskJob? job))
        {
            DiskWork.Run(job);
            _busyRounds += RoundsPerJob;
        }
    }

    public IReadOnlyList<string> List() => storage.List();

    public IStorageFile Create(string name) => new MessageFile(this, storage.Create(name));

    public IStorageFile Open(string name, bool writable)
    {
        BeforeOpen?.Invoke();
        return writable && Unwritable.Contains(name)
            ? throw new UnauthorizedAccessException("denied")
            : new MessageFile(this, storage.Open(name, writable));
    }

    public IStorageFile OpenCold(string name) =>
        LostOnDisk.Contains(name) ? new MemoryStorage().Create(name) : Open(name, writable: false);

    LinkOutcome IStorage.Link(IStorage source, string sourceName, string name) =>
        CanLink ? ((IStorage)storage).Link(source, sourceName, name) : LinkOutcome.Failed;

    public bool Exists(string name) => storage.Exists(name);

    public void Rename(string from, string to) => storage.Rename(from, to);

    public void Delete(string name) => storage.Delete(name);

    public void SyncDirectory()
    {
    }

    private sealed class MessageFile(MessageDisk disk, IStorageFile file) : IStorageFile
    {
        public string Name => file.Name;

        public long Length => file.Length;

        public void Write(long offset, ReadOnlySpan<byte> bytes)
        {
            file.Write(offset, bytes);
            disk.Writes += ExtentKey.TryParse(Name, out _) ? 1 : 0;
            disk.DirtyBytes[Name] = disk.DirtyBytes.GetValueOrDefault(Name) + bytes.Length;
            if (offset == 0)
                disk.LostOnDisk.Remove(Name);
            disk.BadSectors.ExceptWith(BadIn(offset, bytes.Length));
        }

        public int Read(long offset, Span<byte> into)
        {
            disk.ReadBytes += into.Length;
            return BadIn(offset, into.Length).Length > 0 || disk.Unreadable.Contains(Name)
                ? throw new IOException("bad sector")
                : file.Read(offset, into);
        }

        public void SetLength(long length) => file.SetLength(length);

        public void Sync()
        {
            if (!ExtentKey.TryParse(Name, out _))
                return;
            disk.Syncs++;
            disk.Synced?.Invoke();
            disk._busyRounds += disk.RoundsPerSync;
            WriteBack();
        }

        bool IStorageFile.TryStartWriteBack()
        {
            if (disk.CanStartWriteBack)
                WriteBack();
            return disk.CanStartWriteBack;
        }

        public void Dispose() => file.Dispose();

        private void WriteBack()
        {
            disk.DirtyBytes.Remove(Name);
            (IOException? error, disk.SyncError) = (disk.SyncError, null);
            if (error is not null)
                throw error;
        }

        private long[] BadIn(long from, int count) => [.. disk.BadSectors.Where(at => at >= from && at < from + count)];
    }
}
