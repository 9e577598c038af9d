using System.Buffers;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Buckets;

/// <summary>Checks the promises of a bucket.</summary>
/// <param name="run">The run.</param>
/// <param name="history">The cluster whose history the bucket must hold.</param>
internal sealed class BucketWatch(BucketRun run, ModelCluster history)
{
    private readonly HashSet<ulong> _storedIndexes = [];
    private readonly Dictionary<ExtentKey, int> _storedBytes = [];
    private readonly HashSet<string> _lost = [];
    private long _lostAtMicros = long.MinValue;
    private long _outdatedDeleteMicros = long.MinValue;
    private ulong _oldestBase;

    public IBucket Folder { get; } = BucketFolder.Of(run.Bucket, ModelCluster.Id);

    /// <summary>The promise that any put would break now; null if there is none.</summary>
    public string? PutsBreak { get; set; }

    /// <summary>Counts what has happened, so that a test can tell that it has.</summary>
    public Dictionary<string, int> Counts { get; } = [];

    public void Stored(string path)
    {
        string key = path[(path.IndexOf('/') + 1)..];
        run.Trace($"put {key}");
        if (PutsBreak is { } promise)
            throw new Violation(promise, $"{key} is uploaded");
        if (LogObject.Parse(key) is { } records)
            _storedIndexes.UnionWith(Indexes(records.First, records.Last + 1));
        if (ExtentObject.Parse(key) is { } extent)
            _storedBytes[extent.Extent] = Math.Max(_storedBytes.GetValueOrDefault(extent.Extent), extent.Bytes);
        if (BaseObject.Parse(key) is not null)
            NoteOldestBase();
        Count($"put {key.Split('/')[0]}");
    }

    /// <summary>
    /// A Logger that has not seen a loss yet may delete what another one relies on since that loss. Without locks, only
    /// the next audit of that one can notice.
    /// </summary>
    public void Deleting(UploadingLogger logger, string path)
    {
        bool isUnneeded = path.Contains("/starts/");
        if (!isUnneeded && (!KnowsAllHarm(logger) || run.Bucket.DamagedKeys.Contains(path)))
            _outdatedDeleteMicros = run.MonotonicMicros;
    }

    public void DamageFound(UploadingLogger logger, string key, bool isReplaced)
    {
        run.Trace($"{run.NameOf(logger)} {(isReplaced ? "replaces" : "cannot replace")} {key}");
        Count(isReplaced ? "damage repaired" : "damage marked");
    }

    public void Deleted(string path)
    {
        string key = path[(path.IndexOf('/') + 1)..];
        run.Trace($"delete {key}");
        if (LogObject.Parse(key) is { } records && IsInWindow(records.TimeMicros))
            throw new Violation("retention keeps its window", $"{key} is deleted");
        if (BaseObject.Parse(key) is not null)
            NoteOldestBase();
        if (ExtentObject.Parse(key) is { } extent && _lost.Count == 0 && !PartitionStarts.Read(Folder).Hides(extent)
            && !FolderListing.ListExtents(Folder, extent.KeyPrefix).Any(other => other.Bytes > extent.Bytes))
            throw new Violation("retention only moves the start of a partition", $"{key} is deleted");
        Count($"delete {key[..key.IndexOf('/')]}");
    }

    /// <summary>Deletes a part of a snapshot, as a lifecycle rule may.</summary>
    public void HarmBase(SeededRandom random)
    {
        if (BaseObject.List(Folder).FindAll(one => one.Index > 0) is not [_, ..] bases)
            return;
        Lose($"{ModelCluster.Id}/{random.Pick(bases).Parts.First().Key}");
    }

    /// <summary>Loses one object of the log, counted from the newest, which is 1.</summary>
    public void LoseLogObject(int fromEnd) => Lose(run.Bucket.List($"{ModelCluster.Id}/log/").ElementAt(^fromEnd).Key);

    /// <summary>Loses a few objects, or all, of one kind or of every kind.</summary>
    public void LoseObjects(SeededRandom random)
    {
        string kind = random.Pick(["", "", "clusters/", "/log/", "/topics/", "/bases/", "/starts/"]);
        double share = random.Pick([0.05, 1]);
        foreach ((string path, _) in run.Bucket.List("").Where(one => one.Key.Contains(kind) && random.Chance(share)))
            Lose(path);
        Count("objects lost");
    }

    /// <summary>Flips a bit in a few objects of one kind, mostly among the newest.</summary>
    public void DamageObjects(SeededRandom random)
    {
        string kind = random.Pick(["log/", "log/", "topics/", "topics/", "snapshots/", "bases/"]);
        List<ListedObject> objects =
            [.. run.Bucket.List($"{ModelCluster.Id}/{kind}").TakeLast(random.Pick([3, 10, int.MaxValue]))];
        for (int count = 1 + random.Next(3); count > 0 && objects.Count > 0; count--)
        {
            int at = random.Next(objects.Count);
            string path = objects[at].Key;
            objects.RemoveAt(at);
            run.Trace($"damage {path}");
            run.Bucket.Damage(path, random);
            NoteLost(path);
            Count("objects damaged");
        }
    }

    /// <summary>Deletes the damaged objects, as an operator does once they are reported.</summary>
    public void DeleteDamaged()
    {
        foreach (string path in run.Bucket.DamagedKeys.ToArray())
            Lose(path);
    }

    /// <summary>Whether a Logger has audited since the last loss.</summary>
    public bool HasAuditedLosses(UploadingLogger logger) => logger.Keeper?.AuditedMicros > _lostAtMicros;

    /// <summary>Whether a Logger has found all damage, and has audited since then and since the last loss.</summary>
    public bool KnowsAllHarm(UploadingLogger logger) => logger.Keeper is { } keeper
        && keeper.AuditedMicros > Math.Max(_lostAtMicros, keeper.ReadBack.MarkedMicros) && FindUnseen(logger) is null;

    /// <summary>A damaged object that a Logger must find by reading it, and has not; null if there is none.</summary>
    public string? FindUnseen(UploadingLogger logger) => run.Bucket.DamagedKeys
        .Select(path => path[(path.IndexOf('/') + 1)..])
        .FirstOrDefault(key => !logger.Stored!.Folder.Marked.Contains(key) && MayCount(key));

    /// <summary>
    /// Restores what a Logger claims, unless it cannot know of a loss or of damage yet. The restored cluster must have
    /// all messages but those that the Logger reports as lost.
    /// </summary>
    public void CheckClaim(UploadingLogger logger)
    {
        const string promise = "what status claims can be restored";
        if (logger.Keeper is not { Claim.Point.Index: > 0 and var claimed } keeper
            || !KnowsAllHarm(logger) || keeper.AuditedMicros <= _outdatedDeleteMicros)
            return;
        var stored = new StoredMessages(run.Bucket.Copy(), ModelCluster.Id) { CallsMax = 1 };
        var listing = new FolderListing(stored.Folder);
        var planner = new RestorePlanner(Folder.Location, listing);
        if (planner.Ranges().Find(one => one.Last >= claimed) is not { } range || ClusterEntry.List(run.Bucket) is [])
            throw new Violation(promise, $"index {claimed} cannot");
        // The retention of another Logger may have passed it.
        ulong index = Math.Max(claimed, range.Base.Index);
        RestorePlan plan = planner.ToIndex(index);
        TopicState restored = Restore(() => plan, index).Topics;
        // It learns of another Logger's base at its next audit.
        if (plan.Base != keeper.Bases.Status.Newest)
            return;
        stored.Take(listing);
        var files = new MemoryStorage();
        using var rebuilt = new RebuiltMessages(stored, restored, files, new ParallelCalls(1));
        Rebuild(plan, index, files, rebuilt);
        rebuilt.Finish();
        logger.Losses!.Update();
        foreach (Partition partition in restored.Topics.SelectMany(topic => topic.Partitions))
        {
            if (logger.Files!.Find(partition.Topic.Files, partition.Number) is not
                { IsDeleted: false, KeptFrom: { } from } own)
                continue;
            // Only before a base of its own must it have copied, or given up, all that is trimmed.
            bool isOwnBase = run.HasOneLogger && plan.Base.TimeMicros > logger.StartedMicros;
            ulong until = isOwnBase ? partition.End : Math.Min(own.Next, partition.End);
            var owed = new OffsetGap(new(own.Files, own.Number, from), until);
            foreach (OffsetGap gap in stored.GapsIn(owed).Where(gap => !IsReported(logger, gap)))
                throw new Violation(promise, $"index {index} lacks {gap}, by the plan for {plan}");
        }
        Count(_lost.Count > 0 ? "claim after a loss" : "claim");
    }

    /// <summary>Checks that a Logger has mended its bucket by itself, and takes no retention for a loss.</summary>
    public void CheckRecovered(UploadingLogger logger)
    {
        FolderKeeper keeper = logger.Keeper!;
        if (keeper.Claim.Point?.Index != history.Last.Index.Value || !HasAuditedLosses(logger))
            throw new Violation("a Logger mends its bucket", $"it claims {keeper.Claim.Point} of {history.Last.Index}");
        CheckClaim(logger);
        foreach (OffsetGap gap in logger.Losses!.Gaps.Where(gap => _storedBytes.ContainsKey(gap.Place)))
        {
            if (_lost.Count == 0)
                throw new Violation("retention is no loss", $"{gap} is reported");
            Count("loss reported");
        }
    }

    public void LogRemoved(ulong from, ulong until)
    {
        Count("log cut");
        foreach (ulong index in Indexes(from, until).Where(index => index > _oldestBase))
        {
            if (!_storedIndexes.Contains(index))
                throw new Violation("only uploaded records are removed", $"the bucket never had index {index}");
        }
    }

    public void MessagesRemoved(ExtentPrefix content)
    {
        Count("messages removed");
        // With an age for messages, a Logger that was away may hold some that have expired.
        if (_storedBytes.GetValueOrDefault(content.Key) < content.Bytes && run.Options.HistoryMicros is null)
            throw new Violation("only uploaded messages are removed", $"the bucket never had {content}");
    }

    public void Failed(Exception error)
    {
        if (error is not ChorusException { Code: BucketErrors.OtherHistoryCode })
            return;
        Count("other history");
        if (run.Cluster == history)
            throw new Violation("one history is never taken for two", error.Message);
    }

    /// <summary>Restores a state of each range that the bucket advertises, and checks its bases.</summary>
    public void CheckRestores(SeededRandom random)
    {
        var listing = new FolderListing(Folder);
        var planner = new RestorePlanner(Folder.Location, listing);
        foreach (RestorePlan range in planner.Ranges())
        {
            ulong index = (ulong)random.Between(Math.Max(1, (long)range.Base.Index), (long)range.Last + 1);
            long timeMicros = history.HeaderAt(index).TimeMicros;
            Restore(() => planner.ToIndex(index), index);
            if (timeMicros > range.Base.TimeMicros)
                Restore(() => planner.ToTime(timeMicros), index);
        }
        foreach (BaseObject one in listing.Bases.Where(one => IsInWindow(one.TimeMicros) || one == listing.Bases[^1]))
        {
            if (listing.FindLack(one) is { } lack && !_lost.Contains($"{ModelCluster.Id}/{lack}")
                && (IsInWindow(one.TimeMicros) || _lost.Count == 0))
                throw new Violation("a base is complete", $"that of index {one.Index} lacks {lack}");
        }
    }

    /// <summary>Checks that a Logger serves nothing from the bucket that the cluster's messages contradict.</summary>
    public void CheckOldMessages(StoredMessages stored)
    {
        if (!stored.IsListed)
        {
            Count("old messages withheld");
            return;
        }
        foreach (Partition partition in run.Cluster.Partitions)
        {
            ulong first = partition.Extents.FirstOrDefault()?.Key.First ?? partition.End;
            var place = new ExtentKey(partition.Topic.Files, partition.Number, first);
            foreach (ExtentObject served in stored.From(place, int.MaxValue).Select(one => one.Object))
            {
                if (!served.Begins(run.Cluster.ReadExtent(served.Extent)))
                    throw new Violation("old reads never mix two histories", $"{served.Key} is served");
            }
        }
    }

    /// <summary>Checks that the last committed state can be restored.</summary>
    public void CheckEnd() =>
        Restore(new RestorePlanner(Folder.Location, new FolderListing(Folder)).ToEnd, history.Last.Index.Value);

    /// <summary>Checks that the state at an index can be restored.</summary>
    public void CheckRestore(ulong index) =>
        Restore(() => new RestorePlanner(Folder.Location, new FolderListing(Folder)).ToIndex(index), index);

    private static IEnumerable<ulong> Indexes(ulong from, ulong until) =>
        Enumerable.Range((int)from, (int)(until - from)).Select(index => (ulong)index);

    private static bool IsReported(UploadingLogger logger, OffsetGap gap) => !logger.Stored!.IsListed
        || logger.Losses!.Gaps.Exists(known => known.Place with { First = gap.Place.First } == gap.Place
            && known.Place.First <= gap.Place.First && gap.Until <= known.Until);

    private void Lose(string path)
    {
        run.Trace($"lose {path}");
        run.Bucket.Lose(path);
        NoteLost(path);
    }

    // Each audit reads the list of the newest base. No restore uses a snapshot that lacks a part or its base.
    private bool MayCount(string key)
    {
        if (BaseObject.IndexOfPart(key) is null)
            return BaseObject.Parse(key) is null;
        return BaseObject.List(Folder).Exists(one => one.Parts.Any(part => part.Key == key)
            && one.Parts.All(part => run.Bucket.GetAny($"{ModelCluster.Id}/{part.Key}") is not null));
    }

    private void NoteLost(string path)
    {
        _lost.Add(path);
        _lostAtMicros = run.MonotonicMicros;
        NoteOldestBase();
    }

    // A Logger cannot tell from a listing that a base is damaged, and does not upload the log before the oldest one.
    private void NoteOldestBase()
    {
        string folder = $"{ModelCluster.Id}/";
        ulong listed = run.Bucket.ListAny($"{folder}bases/", after: null, count: 1) is [var first]
            ? BaseObject.Parse(first.Key[folder.Length..])?.Index ?? 0
            : 0;
        _oldestBase = Math.Max(_oldestBase, Math.Max(listed, BaseObject.List(Folder).FirstOrDefault().Index));
    }

    private bool IsInWindow(long timeMicros) => !(timeMicros < run.UnixMicros - run.Options.KeepMicros);

    private void Count(string what) => Counts[what] = Counts.GetValueOrDefault(what) + 1;

    private KvStateMachine Restore(Func<RestorePlan> plan, ulong index)
    {
        const string promise = "what is advertised can be restored";
        var messages = new MemoryStorage();
        RestorePlan planned;
        KvStateMachine store;
        try
        {
            planned = plan();
            store = Rebuild(planned, index, messages, new FileSink(messages));
        }
        catch (ChorusException error)
        {
            throw new Violation(promise, $"index {index}: {error.Message}");
        }
        if (store.Digest != history.Digests[(int)index - 1])
            throw new Violation(promise, $"index {index} has another digest, by the plan for {planned}");
        foreach (Extent extent in store.Topics.Extents)
        {
            if (!ExtentReader.Verify(messages, extent.Key, extent.Bytes).Is(extent.Describe()))
                throw new Violation(promise, $"index {index} lacks {extent.Key.FileName}");
            if (CompressedBatch.Begins(new BatchFrame(messages.ReadAll(extent.Key.FileName).ToArray()).Messages))
                Count("compressed restore");
        }
        Count("restore");
        return store;
    }

    private KvStateMachine Rebuild(RestorePlan plan, ulong index, IStorage messages, IMessageSink sink)
    {
        var directory = new MemoryStorage();
        var store = new KvStateMachine();
        var download = new PlanDownload(Folder, plan, new ParallelCalls(1), _ => { });
        download.GetSnapshot(directory);
        download.GetMessages(messages);
        if (directory.List() is [var name])
        {
            using SnapshotReader snapshot = SnapshotReader.Open(directory, name);
            store.Restore(new LogIndex(plan.Base.Index), new SnapshotRestore(snapshot));
        }
        store.Topics.Sink = sink;
        var state = new ReplicatedState(store, null);
        download.GetLog(records =>
        {
            var reader = new RecordReader(records, RecordCodec.Header(records).Index, verify: false);
            while (reader.Read() && reader.Header.Index.Value <= index)
                state.Apply(reader.Header, reader.Payload, new ArrayBufferWriter<byte>());
        });
        return store;
    }
}
