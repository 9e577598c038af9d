using Chorus.Bucket;
using Chorus.Common.Protocol;
using Chorus.Simulation.Buckets;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.SimulationTests.Buckets;

/// <summary>Uploads, retention and restores under faults.</summary>
public sealed class BucketRunTests
{
    [Fact]
    public void What_a_bucket_advertises_can_be_restored_after_any_fault()
    {
        HashSet<string> unseen =
        [
            "put log", "put topics", "put bases", "delete log", "delete topics", "delete bases", "log cut",
            "messages removed", "restore", "other history", "old messages withheld", "compressed restore",
            "objects lost", "claim", "claim after a loss", "put starts", "objects damaged", "damage repaired",
        ];

        // Any change of the product changes what a seed reaches.
        for (int seed = 1; seed <= 8 || (unseen.Count > 0 && seed <= 30); seed++)
            unseen.ExceptWith(Run(seed).Watch.Counts.Keys);

        Assert.Empty(unseen);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void A_Logger_with_messages_of_an_abandoned_history_does_not_upload_them(
        bool leavesPartitionsEmpty, bool isAlone)
    {
        var run = new BucketRun(seed: 1);

        run.RunWithAbandonedFiles(leavesPartitionsEmpty, isAlone);

        Assert.Contains("other history", run.Watch.Counts.Keys);
    }

    [Theory]
    [InlineData(-1, true)]
    [InlineData(1, false)]
    public void Messages_of_a_partition_that_a_snapshot_lacks_are_abandoned_if_they_are_older(
        long afterSnapshotMicros, bool isAbandoned)
    {
        var run = new BucketRun(seed: 1);
        run.RunCalmly(seconds: 1);
        var source = new UploadingLogger(run, keepBytes: null, new SeededRandom(1));
        var check = new HistoryCheck(run.Bucket, source, run.Cluster.WriteSnapshot(source.Storage, maker: 1));
        var topic = run.Cluster.Partitions.First().Topic;
        long micros = run.Cluster.Last.TimeMicros + afterSnapshotMicros;
        var added = new ExtentObject(new(new(topic.Files, topic.Partitions.Length, 0), 100, 1, 0), micros, micros, 0);

        Assert.Equal(isAbandoned, check.Contradicts([added]));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_first_uploads_of_an_archive_wait_for_a_snapshot_unless_the_disk_needs_them(bool isShortOfSpace)
    {
        var run = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        run.RunCalmly(seconds: 5);
        run.Bucket.Stored = _ => { };
        foreach (ListedObject listed in run.Bucket.List(""))
            run.Bucket.Lose(listed.Key);
        var late = new UploadingLogger(run, keepBytes: null, new SeededRandom(1)) { IsShortOfSpace = isShortOfSpace };
        // A snapshot counts only when the log has reached it.
        late.BeginRecord(after: run.Cluster.Last.Index.Value - 1);
        late.Start();
        late.Archive();
        bool HasUploaded() => run.Bucket.List($"{ModelCluster.Id}/topics/").Any();

        late.UploadLog();
        late.Keep();

        Assert.Equal(isShortOfSpace, HasUploaded());
        Assert.True(late.Stored!.IsListed, "readers do not wait");

        late.Record();
        late.UploadLog();
        late.Keep();

        Assert.True(HasUploaded());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void After_a_gap_in_the_log_a_Logger_serves_the_messages_in_the_bucket_only_if_they_are_of_its_history(
        bool isSetBack)
    {
        var earlier = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        earlier.RunCalmly(seconds: 5);
        // An equal run has the same history, unless other writes come in between.
        var run = new BucketRun(seed: 1) { Options = earlier.Options };
        run.RunCalmly(seconds: 1);
        var random = new SeededRandom(2);
        for (int i = 0; isSetBack && i < 5; i++)
            run.Cluster.Write(random, run.UnixMicros);
        run.RunCalmly(seconds: 5);
        run.Bucket.Stored = _ => { };
        foreach (ListedObject listed in run.Bucket.List(""))
            run.Bucket.Lose(listed.Key);
        foreach (ListedObject listed in earlier.Bucket.List(""))
            run.Bucket.Put(listed.Key, earlier.Bucket.Get(listed.Key)!);
        var late = new UploadingLogger(run, keepBytes: null, new SeededRandom(1));
        late.BeginRecord(after: run.Cluster.Last.Index.Value);
        late.Start();

        late.UploadLog();
        Exception? error = Record.Exception(() => late.Keeper!.Work());

        Assert.Equal(!isSetBack, late.Stored!.IsListed);
        Assert.Equal(isSetBack, error is not null);
        Assert.Equal(isSetBack, late.Uploader!.HasOtherHistory);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_Logger_that_fills_a_hole_does_not_claim_objects_that_were_lost_since_its_listing(bool isBehind)
    {
        var run = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        run.RunCalmly(seconds: 5);
        string[] keys = [.. run.Bucket.List($"{ModelCluster.Id}/log/").Select(listed => listed.Key)];
        var late = new UploadingLogger(run, keepBytes: null, new SeededRandom(1));
        void RecordAll() => run.Cluster.Records.ForEach(_ => late.Record());

        late.Start();
        late.Record();
        if (!isBehind)
            RecordAll();
        run.Bucket.Lose(keys[^10]);
        late.UploadLog();
        Assert.Equal(isBehind, late.Uploader!.IsBucketAhead);

        // The uploader has listed this object, and has yet to pass over it.
        run.Bucket.Lose(keys[^5]);
        RestoreClaim claim = late.Keeper!.Claim;
        claim.Audit(run.Watch.Folder, BaseObject.Empty, after: 0);
        RecordAll();
        for (int round = 0; round < 5; round++)
            late.Uploader.Work(isLast: true);

        RestorePoint restorable = FolderListing.Reach(new FolderListing(run.Watch.Folder).Log, BaseObject.Empty.Point);
        Assert.Equal(run.Cluster.Last.Index.Value, claim.Point?.Index);
        Assert.Equal(claim.Point, restorable);
    }

    [Fact]
    public void A_first_base_is_not_claimed_beyond_a_hole_before_the_log_that_the_Logger_still_keeps()
    {
        var run = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        run.RunCalmly(seconds: 5);
        var logger = new UploadingLogger(run, keepBytes: null, new SeededRandom(1));
        logger.Start();
        run.Cluster.Records.ForEach(_ => logger.Record());
        logger.UploadLog();
        run.Bucket.Lose(run.Bucket.List($"{ModelCluster.Id}/log/").ElementAt(^10).Key);
        RestoreClaim claim = logger.Keeper!.Claim;

        claim.Audit(run.Watch.Folder, newest: null, after: run.Cluster.Last.Index.Value);
        claim.Add(BaseObject.Empty);

        Assert.Equal(BaseObject.Empty.Point, claim.Point);
    }

    [Fact]
    public void Retention_whose_floor_is_lost_does_not_delete_the_base_with_which_another_Logger_begins_again()
    {
        var run = new BucketRun(seed: 1)
        {
            Options = new() { EveryMicros = 100_000, BaseMicros = 20_000_000, KeepMicros = 1_000_000, CallsMax = 1 },
        };
        run.RunCalmly(seconds: 50);
        IBucket folder = run.Watch.Folder;
        Assert.DoesNotContain(BaseObject.Empty, BaseObject.List(folder));
        foreach (ListedObject listed in run.Bucket.List(""))
            run.Bucket.Lose(listed.Key);
        folder.PutMessage(BaseObject.Empty.Key, new ExtentList());
        run.Bucket.Deleted = _ => Assert.NotEmpty(BaseObject.List(folder));

        run.RunCalmly(seconds: 8);

        run.Watch.CheckRestore(run.Cluster.Last.Index.Value - 1);
    }

    [Fact]
    public void A_lost_message_file_does_not_make_a_replica_take_a_snapshot_every_half_minute()
    {
        var run = new BucketRun(seed: 1);

        run.RunWithLostMessages(seconds: 1_800);

        Assert.InRange(run.Cluster.Snapshots, 3, 12);
    }

    [Fact]
    public void A_base_does_not_rely_on_objects_that_were_deleted_since_the_listing()
    {
        // A busy cluster gets a base every two seconds, and a listing every 48.
        var run = new BucketRun(seed: 1)
        {
            Options = new() { EveryMicros = 100_000, BaseMicros = 48_000_000, BaseLogBytes = 1, CallsMax = 1 },
        };
        run.RunCalmly(seconds: 10);
        IBucket folder = run.Watch.Folder;
        var before = new FolderListing(folder);
        foreach (ExtentObject extent in before.ExtentsOf(before.Bases[^1])!)
            run.Bucket.Lose($"{ModelCluster.Id}/{extent.Key}");

        run.RunCalmly(seconds: 4);

        var after = new FolderListing(folder);
        Assert.True(after.Bases.Count > before.Bases.Count);
        Assert.All(after.Bases.Skip(before.Bases.Count), one => Assert.Null(after.FindLack(one)));
    }

    [Fact]
    public void A_restore_takes_the_beginning_of_a_longer_object_for_a_missing_one()
    {
        var run = new BucketRun(seed: 1)
        {
            Options = new() { EveryMicros = 100_000, BaseMicros = 5_000_000, CallsMax = 1 },
        };
        run.RunCalmly(seconds: 20);
        IBucket folder = run.Watch.Folder;
        var listing = new FolderListing(folder);
        ExtentObject grown = listing.Bases.SelectMany(one => listing.ExtentsOf(one)!)
            .First(needed => listing.Extents.Any(one => one.Extent == needed.Extent && one.Bytes > needed.Bytes));
        BaseObject only = listing.Bases.First(one => listing.ExtentsOf(one)!.Contains(grown));
        foreach (BaseObject other in listing.Bases.Where(one => one != only))
            folder.Delete(other.Key);

        folder.Delete(grown.Key);

        run.Watch.CheckRestore(only.Index);
        Assert.Contains(new FolderCheck(run.Bucket, ModelCluster.Id).Finish(), range => range.Base == only);
    }

    [Fact]
    public void A_check_of_the_newest_state_passes_a_hole_that_a_later_base_has_made_good()
    {
        var run = new BucketRun(seed: 1)
        {
            Options = new() { EveryMicros = 100_000, BaseMicros = 5_000_000, CallsMax = 1 },
        };
        run.RunCalmly(seconds: 20);
        run.Bucket.Lose(run.Bucket.List($"{ModelCluster.Id}/log/").ElementAt(3).Key);
        var whole = new FolderCheck(run.Bucket, ModelCluster.Id);
        var newest = new FolderCheck(run.Bucket, ModelCluster.Id) { SkipsEarlierTimes = true };

        whole.Finish();
        newest.Finish();

        Assert.Contains("has a hole", Assert.Single(whole.Problems));
        Assert.Empty(newest.Problems);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_bucket_that_is_ahead_covers_a_log_only_without_a_hole(bool hasHole)
    {
        var run = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        run.RunCalmly(seconds: 10);
        if (hasHole)
            run.Bucket.Lose(run.Bucket.List($"{ModelCluster.Id}/log/").First().Key);
        var late = new UploadingLogger(run, keepBytes: null, new SeededRandom(1));
        late.Start();
        late.Record();

        late.UploadLog();

        Assert.True(late.Uploader!.IsBucketAhead);
        Assert.Equal(!hasHole, late.Uploader.IsCovered);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Only_its_successor_erases_in_a_retired_folder_and_needs_no_retention(bool isSuccessor)
    {
        var run = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        run.RunCalmly(seconds: 20);
        SimulatedBucket root = run.Bucket.Copy();
        var lost = BucketFolder.Of(root, ModelCluster.Id);
        ulong files = new FolderListing(lost).Extents.First().Extent.Files;
        var stored = new StoredMessages(root, Guid.NewGuid());
        Guid successor = isSuccessor ? stored.ClusterId : Guid.NewGuid();
        new Retirement(ModelCluster.Id, run.Cluster.Last.Index.Value, successor).Write(root);
        stored.Raise([PartitionStarts.Erasure(files)]);
        var pruner = new Pruner(stored, run.Options, run);

        pruner.Plan(new FolderListing(stored.Folder), run.UnixMicros, noticeMicros: 0, isFull: true);
        Assert.False(pruner.Work());

        var after = new FolderListing(lost);
        Assert.Equal(!isSuccessor, after.Extents.Any(one => one.Extent.Files == files));
        Assert.All(after.Bases, one => Assert.Null(after.FindLack(one)));
        Assert.NotEmpty(after.Log);
    }

    [Theory]
    [InlineData(1, false, false)]
    [InlineData(3, true, false)]
    [InlineData(5, true, true)]
    public void Retention_counts_from_a_jump_over_a_lag(int daysLater, bool losesLog, bool losesMessages)
    {
        const long Day = TimeSpan.MicrosecondsPerDay;
        var run = new BucketRun(seed: 1)
        {
            Options = new() { EveryMicros = 100_000, CallsMax = 1, BaseMicros = 2_000_000 },
        };
        run.RunCalmly(seconds: 20);
        var stored = new StoredMessages(run.Bucket.Copy(), ModelCluster.Id);
        var before = new FolderListing(stored.Folder);
        long jumpMicros = run.UnixMicros + (9 * Day);
        var pruner = new Pruner(stored, run.Options with { KeepMicros = 2 * Day, HistoryMicros = 4 * Day }, run)
        {
            LagSkippedAtMicros = jumpMicros,
        };
        int logObjects = before.Log.Count;

        pruner.Plan(before, jumpMicros + (daysLater * Day), noticeMicros: 0, isFull: true);
        while (pruner.Work())
        {
        }

        Assert.Equal(losesLog, new FolderListing(stored.Folder).Log.Count < logObjects);
        Assert.Equal(losesMessages, before.Extents.Any(pruner.IsExpired));
    }

    [Theory]
    [InlineData("log/")]
    [InlineData("topics/")]
    [InlineData("catalog/")]
    public void A_damaged_object_is_found_and_overwritten(string kind)
    {
        var run = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        run.RunCalmly(seconds: 4);
        string key = run.Bucket.List($"{ModelCluster.Id}/{kind}").First().Key;
        byte[] sound = run.Bucket.Get(key)!;
        run.Bucket.Damage(key, new SeededRandom(1));

        run.RunCalmly(seconds: 30);

        Assert.Equal(sound, run.Bucket.Get(key));
    }

    [Fact]
    public void A_new_base_takes_the_place_of_one_whose_snapshot_is_damaged()
    {
        var run = new BucketRun(seed: 1) { Options = new() { EveryMicros = 100_000, CallsMax = 1 } };
        run.RunCalmly(seconds: 10);
        BaseObject damaged = BaseObject.List(run.Watch.Folder)[^1];
        run.Bucket.Damage($"{ModelCluster.Id}/{damaged.Parts.First().Key}", new SeededRandom(1));

        run.RunCalmly(seconds: 20);

        Assert.True(new FolderListing(run.Watch.Folder).CompleteBases(_ => true).First().Index > damaged.Index);
        Assert.Equal(1, run.Watch.Counts["damage marked"]);
    }

    [Theory]
    [InlineData(0, 0, 0)]
    [InlineData(240_000, 10_000, 15_000)]
    public void Audits_read_back_no_more_than_their_budget_and_what_an_hour_saves(long perDay, long min, long max)
    {
        var run = new BucketRun(seed: 1)
        {
            Options = new() { EveryMicros = 100_000, ReadBackBytesPerDay = perDay, ObjectBytes = 4_000, CallsMax = 1 },
        };
        long bytes = 0;
        run.Bucket.Served = (key, length) =>
            bytes += key.Contains("/log/") || key.Contains("/topics/") || key.Contains("/snapshots/") ? length : 0;

        run.RunCalmly(seconds: 30);

        Assert.InRange(bytes, min, max);
    }

    [Fact]
    [Trait("Run", "long")]
    public void The_promises_hold_for_many_seeds()
    {
        for (int seed = 9; seed <= 100; seed++)
            Assert.True(Run(seed).Watch.Counts["restore"] > 0);
    }

    private static BucketRun Run(int seed)
    {
        var run = new BucketRun((ulong)seed);
        try
        {
            run.Run();
            return run;
        }
        catch (Violation violation)
        {
            throw new Violation(violation.Invariant, $"seed {seed}: {violation.Message}");
        }
    }
}
