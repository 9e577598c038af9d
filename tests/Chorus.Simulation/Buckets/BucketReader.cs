using System.Runtime.CompilerServices;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Topics;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Buckets;

/// <summary>Reads from the model cluster, and through the Loggers' production history from the bucket.</summary>
internal sealed class BucketReader(BucketRun run, UploadingLogger[] loggers, SeededRandom random)
    : HistoryReader(random)
{
    private const string Replica = "replica";
    private const long CacheBytes = 30_000;

    private readonly PriorityQueue<Action, (long AtMs, long Order)> _events = new();
    private readonly ConditionalWeakTable<TopicArchive, ServedArchive> _reads = [];
    private long _order;

    public override long NowMs => run.MonotonicMicros / 1_000;

    /// <summary>Does what is due, and begins another partition if the last one has ended.</summary>
    public void Step()
    {
        while (_events.TryPeek(out _, out var due) && due.AtMs <= NowMs)
            _events.Dequeue()();
        if (!run.Cluster.Partitions.Any())
            return;
        Partition next = Random.Pick<Partition>([.. run.Cluster.Partitions]);
        Begin(new ReadTarget(next.Topic.Name, next.Topic.Id, next.Topic.Files, next.Number, next.End));
    }

    public override ValueTask<string[]?> LoggersAsync(CancellationToken cancellation) =>
        new([.. loggers.Select(run.NameOf)]);

    protected override string AnyReplica() => Replica;

    protected override void After(long ms, Action action) => _events.Enqueue(action, (NowMs + ms, _order++));

    protected override void Fetch(string address, TopicFetch fetch, Action<byte[]?> done)
    {
        string topic = Target.Topic;
        UploadingLogger? logger = Array.Find(loggers, one => run.NameOf(one) == address);
        After(Random.Next(2), () => done(logger is null ? FetchKept(fetch) : FetchAt(logger, topic, fetch)));
    }

    protected override ExtentPrefix[] FindHeld()
    {
        string prefix = ObjectKey.Of(ExtentObject.Folder, Target.Files, (ulong)Target.Partition);
        // Retention moves the start of a partition some time before it deletes the objects.
        PartitionStarts starts = PartitionStarts.Read(run.Watch.Folder)
            .With(loggers.SelectMany(logger => logger.Stored?.Starts.All ?? []));
        return
        [
            .. loggers.SelectMany(logger => logger.RunningArchive?.Find(Target.Files, Target.Partition)?.Extents ?? [])
                .Select(extent => extent.Content),
            .. run.Watch.Folder.List(prefix).Where(listed => !run.HasJustAppeared(listed.Key))
                .Select(listed => ExtentObject.Parse(listed.Key)!.Value)
                .Where(stored => !starts.Hides(stored)).Select(stored => stored.Content),
        ];
    }

    private byte[] FetchKept(TopicFetch fetch)
    {
        var page = new PageBuilder();
        page.Begin(fetch);
        Partition? partition = run.Cluster.Partitions
            .FirstOrDefault(one => one.Topic.Id == fetch.TopicId && one.Number == fetch.Partition);
        if (partition is null)
            return page.Finish(new TopicPage { State = TopicPage.Types.State.NoTopic }).ToArray();
        var rest = new TopicPage { TopicId = fetch.TopicId, First = partition.First, End = partition.End };
        if (fetch.Offset < partition.First)
        {
            rest.State = TopicPage.Types.State.Trimmed;
            return page.Finish(rest).ToArray();
        }
        ReadOnlySpan<byte> batches = [.. partition.Extents.SelectMany(extent => run.Cluster.ReadExtent(extent.Key)!)];
        while (!batches.IsEmpty && page.TryAdd(new BatchFrame(batches), new BatchFrame(batches).Messages))
            batches = batches[new BatchFrame(batches).Length..];
        return page.Finish(rest).ToArray();
    }

    private byte[]? FetchAt(UploadingLogger logger, string topic, TopicFetch fetch)
    {
        if (logger.RunningArchive is not { } archive || Random.Chance(run.FaultRate))
            return null;
        (ArchiveReads reads, SimulatedStorage cache) = _reads.GetValue(archive, _ => Serve(archive, logger.Stored));
        // Downloads and listings start on the current scheduler, which makes them events of the run.
        var serve = new Task<byte[]>(() => reads.Fetch(topic, fetch));
        serve.RunSynchronously(new EventScheduler(this));
        cache.CheckNoCallUnderLock();
        return serve.GetAwaiter().GetResult();
    }

    private ServedArchive Serve(TopicArchive archive, StoredMessages? stored)
    {
        var cache = new SimulatedStorage("cache", new SeededRandom(1));
        var history = new BucketHistory(() => cache, CacheBytes, _ => { }, run) { Stored = stored };
        cache.IsSharedLockHeld = () => archive.Lock.IsHeldByCurrentThread || history.Cache.IsLockHeld;
        return new ServedArchive(new ArchiveReads(archive, history), cache);
    }

    private sealed record ServedArchive(ArchiveReads Reads, SimulatedStorage Cache);

    private sealed class EventScheduler(BucketReader reader) : TaskScheduler
    {
        protected override IEnumerable<Task>? GetScheduledTasks() => null;

        protected override void QueueTask(Task task) =>
            reader.After(reader.Random.Chance(0.03) ? 4_000 : reader.Random.Next(100), () => TryExecuteTask(task));

        protected override bool TryExecuteTaskInline(Task task, bool taskWasPreviouslyQueued) =>
            !taskWasPreviouslyQueued && TryExecuteTask(task);
    }
}
