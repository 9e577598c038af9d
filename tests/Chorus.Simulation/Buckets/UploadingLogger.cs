using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Network;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Buckets;

/// <summary>A Logger with its production log, retention, archive and uploaders. Each thread is a step of the run.
/// </summary>
internal sealed class UploadingLogger(BucketRun run, long? keepBytes, SeededRandom random) : IBaseSource
{
    private static readonly LogOptions Options = new()
    {
        SegmentSizeBytes = 16 << 10,
        PayloadBytesMax = 1 << 10,
        ChunkBytes = 4 << 10,
        CacheBytes = 4 << 10,
    };

    private readonly MemoryStorage _segments = new();
    private readonly HashSet<object> _busy = [];
    private (MemoryStorage Index, SimulatedStorage Files) _archiveDisk = (new(), NewMessageDisk());
    private RecordLog? _log;
    private Life? _life;

    public IStorage Storage { get; private set; } = new MemoryStorage();

    /// <summary>Whether its disk is nearly full.</summary>
    public bool IsShortOfSpace { get; init; }

    /// <summary>That of the running process; null while there is none.</summary>
    public FolderKeeper? Keeper => _life?.Keeper;

    /// <summary>The same for the log.</summary>
    public LogUploader? Uploader => _life?.Uploader;

    /// <summary>When that process has started.</summary>
    public long StartedMicros { get; private set; }

    /// <summary>Its message files.</summary>
    public TopicArchive? Files => _life?.Archive;

    /// <summary>What it reports as lost.</summary>
    public ArchiveLosses? Losses => _life?.Worker.Losses;

    /// <summary>What the running process serves from the bucket.</summary>
    public StoredMessages? Stored => _life?.Stored;

    /// <summary>The archive of the running process.</summary>
    public TopicArchive? RunningArchive => _life?.Archive;

    /// <summary>Starts the process, unless one runs.</summary>
    public void Start()
    {
        if (_life is not null)
            return;
        if (_log is null)
            BeginRecord(after: 0);
        Trace("starts");
        StartedMicros = run.UnixMicros;
        var view = new LogView();
        view.Show(_log!.ExtentUpTo(_log.DurableIndex));
        var archive = new TopicArchive(_archiveDisk.Index, _archiveDisk.Files, keepBytes) { WaitsForUpload = true };
        _archiveDisk.Files.IsSharedLockHeld = () => archive.Lock.IsHeldByCurrentThread;
        archive.Load(unixMicros: 0, default);
        var sources = new InlineSources((_, request) => run.Cluster.Answer(request));
        ArchiveWorker worker = sources.NewWorker("log", archive, run);
        var bucket = new CountingBucket(new FaultyBucket(run, () => _life?.View == view, random.Fork())
        {
            Deleting = path => run.Watch.Deleting(this, path),
        });
        var stored = new StoredMessages(bucket, ModelCluster.Id) { CallsMax = 1 };
        var uploader = new LogUploader(stored.Folder, _segments, view, run.Options, run);
        var keeper = new FolderKeeper(bucket, stored, view, uploader, archive, this, run.Options, run)
        {
            Register = () => new ClusterEntry(ModelCluster.Id).Register(bucket, ""),
            IsShortOfSpace = () => IsShortOfSpace,
        };
        keeper.ReadBack.Found = (key, isReplaced) => run.Watch.DamageFound(this, key, isReplaced);
        _life = new Life(view, archive, sources, worker, uploader, keeper, stored);
        Storage = new MemoryStorage();
    }

    public void Kill()
    {
        Trace("is killed");
        _life = null;
    }

    public void LoseDisk()
    {
        Kill();
        Trace("loses its disk");
        _log = null;
        _archiveDisk = (new(), NewMessageDisk());
    }

    /// <summary>Begins a new record, as after a gap that no source can fill.</summary>
    public void BeginRecord(ulong after)
    {
        Trace($"begins its log after {after}");
        foreach (string name in _segments.List())
            _segments.Delete(name);
        RecordHeader start = after == 0 ? default : SnapshotHeader.Mark(run.Cluster.HeaderAt(after));
        _log = RecordLog.Open(_segments, new InlineDiskExecutor(), Options, ModelCluster.Id, start);
        _life?.View.Show(_log.ExtentUpTo(_log.DurableIndex));
    }

    /// <summary>Records some of what the cluster has committed, and cuts the log.</summary>
    public void Record()
    {
        if (_life is not { } life || _log is not { } log)
            return;
        foreach (byte[] record in run.Cluster.Records.Skip((int)log.LastIndex.Value).Take(1 + random.Next(20)))
        {
            log.AppendRecords(record);
            while (log.DurableIndex < log.LastIndex)
                Flush(log);
        }
        Flush(log);
        ulong first = log.FirstIndex.Value;
        if (keepBytes is { } keep
            && new LogRetention(log, keep, null, null).Work(Configuration.Empty, 0, life.Uploader.FirstNeeded))
            run.Watch.LogRemoved(first, log.FirstIndex.Value);
        life.View.Show(log.ExtentUpTo(log.DurableIndex));
    }

    /// <summary>Copies messages, and removes old ones.</summary>
    public void Archive()
    {
        if (_life is not { } life)
            return;
        ArchivedExtent[] before = [.. life.Archive.Partitions.SelectMany(partition => partition.Extents)];
        life.Sources.Run(life.Worker, run, new ArchiveSources(["cluster"], []), _log!.LastIndex);
        _archiveDisk.Files.CheckNoCallUnderLock();
        foreach (ArchivedExtent removed in before.Where(extent => !life.Archive.Has(extent)))
            run.Watch.MessagesRemoved(removed.Content);
    }

    public void UploadLog() => RunThread(_life?.Uploader, uploader => uploader.Work());

    public void Keep() => RunThread(_life?.Keeper, keeper => keeper.Work());

    public SnapshotInfo? FetchSnapshot(LogIndex atLeast) => run.Cluster.Last.Index < atLeast || random.Chance(0.3)
        ? null
        : run.Cluster.WriteSnapshot(Storage, maker: 1 + (ulong)random.Next(3));

    public byte[]? FetchExtent(ExtentPrefix extent) => run.Cluster.ReadExtent(extent.Key);

    // It has no faults here, and so needs none of the run's random numbers.
    private static SimulatedStorage NewMessageDisk() => new("topics", new SeededRandom(1));

    private void Trace(string what) => run.Trace($"{run.NameOf(this)} {what}");

    private void Flush(RecordLog log)
    {
        log.MaintainRoom(run.MonotonicMicros);
        log.Flush();
        while (log.TryTakeCompletion(out LogCompletion completion))
            Check.That(completion.Error is null, "storage in memory does not fail");
    }

    // A thread that waits for the bucket does not begin another round.
    private void RunThread<T>(T? worker, Action<T> work)
        where T : class
    {
        if (worker is null || !_busy.Add(worker))
            return;
        try
        {
            work(worker);
        }
        catch (Exception error) when (error is ChorusException or OperationCanceledException or IOException
            or LogCorruptionException)
        {
            run.Watch.Failed(error);
        }
        _busy.Remove(worker);
    }

    private sealed record Life(
        LogView View, TopicArchive Archive, InlineSources Sources, ArchiveWorker Worker, LogUploader Uploader,
        FolderKeeper Keeper, StoredMessages Stored);
}
