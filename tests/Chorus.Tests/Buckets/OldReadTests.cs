using System.Collections.Concurrent;
using Chorus.Bucket;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Tests.Recovery;
using Chorus.Tests.Topics;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Tests.Buckets;

/// <summary>A Logger's reads of old messages from a bucket in memory, which other Loggers change.</summary>
public sealed class OldReadTests : IDisposable
{
    private const ulong Files = 1;
    private const ulong LocalFirst = 100;
    private const int MessageBytes = 1_000;
    private const int CacheBytes = 45 * MessageBytes;
    private const long Second = 1_000_000;

    private readonly MemoryBucket _bucket = new();
    private readonly MessageDisk _cacheDisk = new(new MemoryStorage());
    private readonly ManualClock _clock = new();
    private readonly Guid _clusterId = Guid.NewGuid();
    private readonly BucketHistory _history;

    public OldReadTests()
    {
        _history = new BucketHistory(() => _cacheDisk, CacheBytes, _ => { }, _clock);
        _history.Stored = new StoredMessages(_bucket, _clusterId);
    }

    private IBucket Folder => _history.Stored!.Folder;

    public void Dispose() => _history.Dispose();

    [Fact]
    public void What_another_logger_has_uploaded_since_the_listing_is_not_gone()
    {
        Upload(10, 12);
        List();
        Upload(0, 10);
        Upload(10, 15);
        Upload(20, 22);

        Assert.Equal(0ul, Await(() => _history.FindFirst(Files, 0, LocalFirst)).First);
        Assert.Equal(
            ["to 15", "gap to 20", "to 22", "gap to 100"], [Read(12), Read(15), Read(20), Read(22)]);
    }

    [Fact]
    public void An_heir_finds_what_its_parent_has_uploaded_since_but_no_abandoned_offsets()
    {
        var parentId = Guid.NewGuid();
        var restored = new TopicState();
        Topic topic = restored.Create("orders", null, 1);
        topic.Partitions[0].End = 5;
        Inheritance.Of(parentId, restored).GiveTo(_bucket, _clusterId);
        List();
        Upload(0, 5, folder: BucketFolder.Of(_bucket, parentId), files: topic.Files);
        Upload(5, 9, folder: BucketFolder.Of(_bucket, parentId), files: topic.Files);

        Assert.Equal(["to 5", "gap to 100"], [Read(0, files: topic.Files), Read(5, files: topic.Files)]);
    }

    [Theory]
    [InlineData(0, "parent/", false)]
    [InlineData(0, "parent/", true)]
    [InlineData(1, "parent/", false)]
    [InlineData(1, "heirs/", true)]
    [InlineData(2, "heirs/", false)]
    public void A_lost_or_damaged_link_between_generations_is_stored_again(int generation, string kind, bool isDamaged)
    {
        Guid[] line = [_clusterId, Guid.NewGuid(), Guid.NewGuid()];
        var restored = new TopicState();
        Topic topic = restored.Create("orders", null, 1);
        topic.Partitions[0].End = 5;
        Array.ForEach(line, id => new ClusterEntry(id).Register(_bucket, ""));
        Inheritance.Of(line[2], restored).GiveTo(_bucket, line[1]);
        Inheritance.Of(line[1], restored).GiveTo(_bucket, line[0]);
        Upload(0, 5, folder: BucketFolder.Of(_bucket, line[2]), files: topic.Files);
        string key = _bucket.List($"{line[generation]}/{kind}").Single().Key;
        byte[] sound = _bucket.Get(key)!;

        // First before the Logger has started, and then while it runs.
        for (int round = 0; round < 2; round++)
        {
            _bucket.Delete(key);
            if (isDamaged)
                _bucket.Put(key, new byte[sound.Length]);
            List();
            Assert.Equal("to 5", Read(0, files: topic.Files));
            _history.Stored!.RepairLinks();
            Assert.Equal(sound, _bucket.Get(key));
        }
    }

    [Fact]
    public void Lists_of_starts_that_cannot_be_deleted_are_not_read_at_every_audit()
    {
        _bucket.RefusesDeletes = true;
        for (ulong files = 1; files <= 20; files++)
            PartitionStarts.None.With([new ExtentKey(files, 0, 0)]).Write(Folder);
        HashSet<string> obsolete = [];
        PartitionStarts.Read(Folder, obsolete);
        int before = _bucket.Gets;

        PartitionStarts.None.With([new ExtentKey(21, 0, 0)]).Write(Folder, obsolete);

        Assert.Equal(21, PartitionStarts.Read(Folder, obsolete).All.Count());
        Assert.Equal(before + 2, _bucket.Gets);
    }

    [Fact]
    public void Verify_reports_lost_messages_until_they_are_given_up()
    {
        PartitionStarts.None.With([new ExtentKey(Files, 0, 0)]).Write(Folder);
        var restored = new TopicState();
        Topic topic = restored.Create("orders", null, (long)Files);
        topic.Partitions[0].End = 5;
        Inheritance.Of(Guid.NewGuid(), restored).GiveTo(_bucket, _clusterId);
        bool IsReported()
        {
            var check = new FolderCheck(_bucket, _clusterId);
            check.Finish();
            return check.Problems.Exists(problem => problem.Contains("the messages 0 to 4"));
        }
        List();
        Assert.True(IsReported());

        _history.Stored!.Accept([new OffsetGap(new ExtentKey(Files, 0, 0), 3)]);
        _history.Stored.Accepted.Store(Folder);
        Assert.True(IsReported());
        _history.Stored.Accept([new OffsetGap(new ExtentKey(Files, 0, 0), 5)]);
        _history.Stored.Accepted.Store(Folder);

        Assert.False(IsReported());
    }

    [Fact]
    public void The_downloads_of_an_erased_topic_leave_the_cache()
    {
        Upload(0, 3);
        List();
        Assert.Equal("to 3", Read(0));
        PartitionStarts erased = PartitionStarts.None.With([PartitionStarts.Erasure(Files)]);
        Assert.True(_history.Cache.HasErased(erased));

        _history.Cache.EvictErased(erased);

        Assert.False(_history.Cache.HasErased(erased));
        Assert.Equal(CacheBytes, _history.Cache.UnusedBytes);
    }

    [Fact]
    public void A_download_is_read_without_the_lock_and_deleted_only_after_its_reader()
    {
        ExtentObject extent = Upload(0, 3);
        List();
        Assert.Equal("to 3", Read(0));
        PartitionStarts erased = PartitionStarts.None.With([PartitionStarts.Erasure(Files)]);
        _cacheDisk.BeforeOpen = () =>
        {
            Assert.False(_history.Cache.IsLockHeld);
            _history.Cache.EvictErased(erased);
            Assert.True(_history.Cache.HasErased(erased));
        };
        var page = new PageBuilder();
        page.Begin(new TopicFetch());

        Assert.True(_history.Cache.TryFill(extent, page, continues: true));

        Assert.Equal(3ul, page.Next);
        Assert.Empty(_cacheDisk.Files);
        Assert.False(_history.Cache.HasErased(erased));
    }

    [Fact]
    public void A_start_hides_what_stays_for_an_heir_and_is_told_without_a_listing()
    {
        Upload(0, 3);
        Upload(6, 9);
        PartitionStarts.None.With([new ExtentKey(Files, 0, 6)]).Write(Folder);
        PartitionStarts.None.With([new ExtentKey(Files, 0, 2)]).Write(Folder);
        List();
        int before = _bucket.Lists;

        Assert.Equal(6ul, _history.FindFirst(Files, 0, LocalFirst).First);
        Assert.Equal("gap to 6", Read(0));
        Assert.Equal(before, _bucket.Lists);
    }

    [Fact]
    public void Readers_of_a_gap_share_a_listing_for_a_moment_and_wait_while_none_succeeds()
    {
        List();
        int before = _bucket.Lists;

        Assert.All(Enumerable.Range(0, 50), offset => Assert.Equal("gap to 100", Read((ulong)offset)));
        Assert.Equal(before + 1, _bucket.Lists);

        _clock.MonotonicMicros += 2 * Second;
        _bucket.IsDown = true;
        Assert.Equal("waits", Read(0));
        Assert.Equal(PageState.Unavailable, Await(() => _history.FindFirst(Files, 0, LocalFirst)).State);
        Assert.Equal(before + 2, _bucket.Lists);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void Readers_wait_at_a_damaged_object_which_is_reported_until_it_is_replaced(int lostBytes)
    {
        ExtentObject extent = Upload(0, 3);
        byte[] sound = Folder.Get(extent.Key)!;
        Folder.Put(extent.Key, new byte[sound.Length - lostBytes]);
        List();

        Assert.Equal("damaged", Read(0));
        int gets = _bucket.Gets;
        _clock.MonotonicMicros += Second;
        Assert.Equal("damaged", Read(0));
        Assert.Equal(gets, _bucket.Gets);
        Assert.Equal([Folder.Location + extent.Key], _history.Damaged.Locations);

        Folder.Put(extent.Key, sound);
        _clock.MonotonicMicros += 60 * Second;
        _history.RecheckDamage();

        Waiting.Until(() => _history.Damaged.Locations.Length == 0, "the object is found sound");
        Assert.Equal("to 3", Read(0));
    }

    [Fact]
    public void A_damaged_object_becomes_a_gap_when_it_is_deleted()
    {
        ExtentObject extent = Upload(0, 3);
        Upload(3, 6);
        List();
        Folder.Put(extent.Key, new byte[extent.Bytes]);
        Assert.Equal("damaged", Read(0));

        Folder.Delete(extent.Key);
        _clock.MonotonicMicros += 5 * Second;

        Assert.Equal("gap to 3", Read(0));
        Assert.Empty(_history.Damaged.Locations);
        // A listing that was under way may still have had the object.
        List();
        Assert.True(_history.Stored!.TakeStale());
    }

    [Fact]
    public void A_search_for_a_producers_time_passes_earlier_objects_without_a_download_but_no_gap()
    {
        Upload(0, 2, timeMs: 100);
        Upload(2, 4, timeMs: 300);
        Upload(4, 6, timeMs: 200);
        Upload(8, 9, timeMs: 100);
        List();
        ulong NextAt(long timeMs)
        {
            var fetch = new TopicFetch { SearchTimeMs = timeMs, BytesMax = 1 };
            var page = new PageBuilder();
            page.Begin(fetch);
            _history.Fill(Files, fetch, LocalFirst, page);
            return page.Next;
        }

        Assert.Equal([2ul, 2ul, 6ul], [NextAt(101), NextAt(300), NextAt(301)]);
        Assert.Equal(0, _bucket.Gets);
    }

    [Fact]
    public void Partitions_that_are_read_in_turn_do_not_evict_each_others_extents()
    {
        const int Partitions = 8;
        const ulong End = 10;
        for (int partition = 0; partition < Partitions; partition++)
            Upload(0, End, partition);
        List();
        ulong[] offsets = new ulong[Partitions];

        // The cache has room for half of them, and a page for one message.
        for (int round = 0; round < 3 * (int)End; round++)
        {
            for (int partition = 0; partition < Partitions; partition++)
            {
                _clock.MonotonicMicros++;
                if (offsets[partition] < End && Read(offsets[partition], partition, pageBytes: 2) != "waits")
                    offsets[partition]++;
            }
        }

        Assert.All(offsets, offset => Assert.Equal(End, offset));
        Assert.Equal(Partitions, _bucket.Gets);
    }

    [Fact]
    public void A_read_by_key_downloads_only_extents_with_hits_and_pruned_extents_lose_their_runs()
    {
        for (ulong first = 0; first < LocalFirst; first += 10)
            Upload(first, first + 10, keyAt: _ => $"key{first}");
        Upload(0, 40, files: Files + 1);
        List();
        var index = new KeyIndex(new MemoryStorage());
        using var archive = new TopicArchive(new MemoryStorage(), new MemoryStorage(), null);
        IndexKeeper keeper = KeeperOf(index, archive);
        (int Messages, int Downloads) ReadKey(string key)
        {
            int gets = _bucket.Gets;
            int messages = 0;
            var page = new PageBuilder();
            while (page.Next < LocalFirst)
            {
                var fetch = new TopicFetch { Offset = page.Next, Hints = KeyReadWorld.HintsOf(key) };
                page.Begin(fetch);
                Assert.Equal(PageState.Ok, Await(() => _history.Fill(Files, fetch, LocalFirst, page, index)).State);
                messages += TopicPage.Parser.ParseFrom(page.Payload.Span).Batches.Count(
                    batch => TopicMessages.Parser.ParseFrom(batch.Messages).Messages[0].Key.ToStringUtf8() == key);
                keeper.Work();
                _clock.MonotonicMicros++;
            }
            return (messages, _bucket.Gets - gets);
        }

        Assert.Equal((10, 10), ReadKey("key0"));
        // Which extents are still cached depends on the timing of the downloads, so another topic displaces them all.
        _clock.MonotonicMicros += 11 * Second;
        Assert.Equal("to 40", Read(0, files: Files + 1));
        Assert.Equal((0, 0), ReadKey("absent"));
        Assert.Equal((10, 1), ReadKey("key10"));

        _history.Stored!.Raise([new ExtentKey(Files, 0, LocalFirst)]);
        _clock.MonotonicMicros += 11 * Second;
        keeper.Work();
        Assert.Equal(0, index.Bytes);
    }

    [Theory]
    [InlineData("sound", 0)]
    [InlineData("wrong", 1)]
    [InlineData("refused", 1)]
    public void A_rare_key_costs_one_range_and_the_whole_object_only_if_that_is_unusable(string ranges, int objects)
    {
        KeyIndex index = UploadIndexed();
        _bucket.Ranges = ranges;
        int gets = _bucket.Gets;

        TopicBatch batch = Assert.Single(Search(new TopicFetch { Hints = KeyReadWorld.HintsOf("key20") }, index));

        Assert.Equal(20ul, batch.Offset);
        Assert.Equal(new byte[MessageBytes], TopicMessages.Parser.ParseFrom(batch.Messages).Messages.Single().Value);
        Assert.InRange(_bucket.RangeBytes, MessageBytes, 6 * MessageBytes);
        Assert.Equal(objects, _bucket.Gets - gets);
    }

    [Fact]
    public void The_probe_of_a_backward_search_downloads_no_whole_object()
    {
        KeyIndex index = UploadIndexed();
        int gets = _bucket.Gets;

        TopicBatch batch = Assert.Single(Search(new TopicFetch { Offset = 17, BytesMax = 1, Hints = new() }, index));

        Assert.Equal((17ul, Second + 17, gets), (batch.Offset, batch.TimeMicros, _bucket.Gets));
    }

    [Fact]
    public void A_bucket_that_fails_its_probe_is_read_only_until_it_passes()
    {
        var probed = new ProbedBucket(_bucket, needsDelete: true, BucketErrors.Unreachable("", "it is down"));
        _bucket.Put("old", new byte[1]);
        _bucket.RefusesDeletes = true;

        probed.Probe();
        probed.Probe();

        Assert.NotNull(probed.Get("old"));
        Assert.Single(probed.List("probes/"));
        Assert.Throws<ChorusException>(() => probed.Put("new", new byte[1]));
        _bucket.RefusesDeletes = false;
        Assert.Throws<ChorusException>(() => probed.Delete("old"));
        probed.Probe();
        probed.Delete("old");
        Assert.Empty(_bucket.List(""));
    }

    private static OldPage Await(Func<OldPage> attempt)
    {
        OldPage found = attempt();
        for (; found.Download is { } download; found = attempt())
            Assert.True(download.Wait(Waiting.Patience));
        return found;
    }

    // One extent with the keys key0 to key39, which is indexed and has left the cache.
    private KeyIndex UploadIndexed()
    {
        Upload(0, 40, keyAt: offset => $"key{offset}");
        Upload(0, 40, files: Files + 1);
        List();
        var index = new KeyIndex(new MemoryStorage());
        using var archive = new TopicArchive(new MemoryStorage(), new MemoryStorage(), null);
        Search(new TopicFetch { Hints = KeyReadWorld.HintsOf("absent") }, index);
        KeeperOf(index, archive).Work();
        Assert.Equal("to 40", Read(0, files: Files + 1));
        return index;
    }

    private IndexKeeper KeeperOf(KeyIndex index, TopicArchive archive) =>
        new(index, new ArchiveExtents(archive, _history), new InlineDiskExecutor(), _clock)
        {
            SpareBytes = () => long.MaxValue,
            MarginBytes = 1,
            Failed = error => Assert.Fail(error.Message),
        };

    private TopicBatch[] Search(TopicFetch fetch, KeyIndex index)
    {
        List<TopicBatch> batches = [];
        var page = new PageBuilder();
        do
        {
            page.Begin(fetch);
            Assert.Equal(PageState.Ok, Await(() => _history.Fill(Files, fetch, LocalFirst, page, index)).State);
            batches.AddRange(TopicPage.Parser.ParseFrom(page.Payload.Span).Batches);
            fetch.Offset = page.Next;
        }
        while (batches.Count == 0 && page.Next < 40);
        return [.. batches];
    }

    private void List() => _history.Stored!.Take(new FolderListing(Folder));

    private string Read(ulong offset, int partition = 0, uint pageBytes = 0, ulong files = Files)
    {
        var fetch = new TopicFetch { Partition = (uint)partition, Offset = offset, BytesMax = pageBytes };
        var page = new PageBuilder();
        page.Begin(fetch);
        return Await(() => _history.Fill(files, fetch, LocalFirst, page)) switch
        {
            { State: PageState.Ok } => $"to {page.Next}",
            { State: PageState.Trimmed } gap => $"gap to {gap.First}",
            { IsDamaged: true } => "damaged",
            _ => "waits",
        };
    }

    private ExtentObject Upload(
        ulong first, ulong end, int partition = 0, long timeMs = 0, IBucket? folder = null, ulong files = Files,
        Func<ulong, string>? keyAt = null)
    {
        var key = new ExtentKey(files, partition, first);
        var message = new TopicMessage { Value = ByteString.CopyFrom(new byte[MessageBytes]), TimeMs = timeMs };
        List<byte> bytes = [];
        for (ulong offset = first; offset < end; offset++)
        {
            if (keyAt is not null)
                message.Key = ByteString.CopyFromUtf8(keyAt(offset));
            byte[] messages = new TopicMessages { Messages = { message } }.ToByteArray();
            byte[] header = new byte[BatchFrame.HeaderBytes];
            BatchFrame.WriteHeader(header, key, offset, 1, Second + (long)offset, messages);
            bytes.AddRange([.. header, .. messages]);
        }
        ExtentObject extent = ExtentObject.Of(key, [.. bytes])!.Value;
        (folder ?? Folder).Put(extent.Key, bytes.ToArray());
        return extent;
    }

    private sealed class MemoryBucket : IBucket
    {
        private readonly ConcurrentDictionary<string, byte[]> _objects = [];
        private int _gets;
        private int _lists;

        public string Location => "s3://memory/";

        public int Gets => _gets;

        public int Lists => _lists;

        public bool IsDown { get; set; }

        public bool RefusesDeletes { get; set; }

        public string Ranges { get; set; } = "sound";

        public int RangeBytes { get; private set; }

        public bool TryReadRange(string key, int position, Memory<byte> into)
        {
            RangeBytes += into.Length;
            _objects[key].AsMemory(position, into.Length).CopyTo(into);
            if (Ranges == "wrong")
                into.Span[^100] ^= 1;
            return Ranges != "refused";
        }

        public void Put(string key, ReadOnlyMemory<byte> bytes) => _objects[key] = bytes.ToArray();

        public byte[]? Get(string key)
        {
            Interlocked.Increment(ref _gets);
            return _objects.GetValueOrDefault(key);
        }

        public long? LengthOf(string key) => _objects.GetValueOrDefault(key)?.Length;

        public IEnumerable<ListedObject> List(string prefix, string? after = null)
        {
            Interlocked.Increment(ref _lists);
            if (IsDown)
                throw BucketErrors.Unreachable(Location, "it is down");
            return from one in _objects
                   where one.Key.StartsWith(prefix, StringComparison.Ordinal)
                       && string.CompareOrdinal(one.Key, after) > 0
                   select new ListedObject(one.Key, one.Value.Length);
        }

        public void Delete(string key)
        {
            if (RefusesDeletes)
                throw BucketErrors.Unreachable(Location, "the key may not delete");
            _objects.TryRemove(key, out _);
        }
    }
}
