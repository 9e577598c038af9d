using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Tests.Recovery;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

/// <summary>Runs and searches without a server, with extents and batches of any size.</summary>
public sealed class KeyIndexRunTests
{
    private readonly MessageDisk _files = new(new MemoryStorage());
    private readonly MemoryStorage _indexDisk = new();
    private readonly MessageDisk _folder;
    private readonly ManualClock _clock = new();
    private readonly List<Exception> _failures = [];
    private readonly List<SearchedExtent> _extents = [];
    private readonly List<string> _keys = [];
    private KeyIndex _index;

    public KeyIndexRunTests()
    {
        _folder = new MessageDisk(_indexDisk);
        _index = new KeyIndex(_folder);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Merges_keep_every_slice_and_leave_few_runs_in_any_order_of_builds(bool isShuffled)
    {
        for (int extent = 0; extent < 200; extent++)
            Append(Enumerable.Range(extent * 6, 6).Select(number => $"key{number % 101}"), valueBytes: 1_500);
        SearchedExtent[] order = [.. _extents];
        if (isShuffled)
            new Random(1).Shuffle(order);

        Array.ForEach(order, extent => _index.Wanted.Add(extent.Content.Key));
        Build();

        Assert.InRange(_folder.List().Count, 4, 28);
        Assert.All(Enumerable.Range(0, 101), key => Assert.InRange(Check($"key{key}"), 1, 12 * 4_096));
    }

    [Fact]
    public void A_prefix_goes_on_over_key_blocks_and_a_slice_is_a_small_part_of_a_large_batch()
    {
        Append(Enumerable.Range(0, 20_000).Select(number => $"user/{number:00000}/mail"), valueBytes: 20);
        Check("absent");
        Build();

        Assert.InRange(Check("user/07*"), 40_000, 52_000);
        Assert.InRange(Check("user/19999/mail"), 1, 4_096);
        Assert.Equal(0, Check("absent"));
    }

    [Fact]
    public void Keys_that_differ_only_after_the_cut_are_told_apart()
    {
        string cut = new('k', HintedKeys.KeyBytesMax);
        Append([cut + "b", cut, cut + "a", cut[1..], "other"], valueBytes: 5_000);
        Check("absent");
        Build();

        Assert.All([cut, $"{cut}*"], pattern => Assert.InRange(Check(pattern), 15_000, 16_000));
    }

    [Fact]
    public void More_keys_than_a_draft_holds_are_all_indexed_and_a_prefix_of_all_costs_about_a_scan()
    {
        for (int batch = 0; batch < 12; batch++)
        {
            IEnumerable<int> numbers = Enumerable.Range(batch * 3_000, 3_000);
            Append(numbers.Select(number => $"k{number}".PadRight(128, '.')), valueBytes: 1, continues: batch > 0);
        }
        Check("absent");
        Build();
        Assert.InRange(Check("k35999.*"), 1, 4_096);
        long before = _folder.ReadBytes;

        Assert.InRange(Check("k*") + _folder.ReadBytes - before, 1, _extents[0].Content.Bytes * 1.3);
    }

    [Fact]
    public void A_fetch_scans_only_a_few_megabytes()
    {
        for (int extent = 0; extent < 8; extent++)
            Append(["other"], valueBytes: 1 << 20);

        Assert.Equal(4ul, Fetch(new TopicFetch { Hints = KeyReadWorld.HintsOf("absent") }).Next);
    }

    [Fact]
    public void No_changed_byte_of_a_run_changes_a_result()
    {
        Append(["a", "b", "a", "c"], valueBytes: 3_000);
        Check("a");
        Build();
        string name = Assert.Single(_folder.List());
        byte[] sound = _folder.Read(name);
        for (int position = 0; position < sound.Length; position++)
        {
            byte[] changed = [.. sound];
            changed[position] ^= 1;
            _folder.Replace(name, "copy", changed);
            _index = new KeyIndex(_folder);
            _index.Load();

            Assert.Equal(_extents[0].Content.Bytes, Check("a"));
        }
    }

    [Fact]
    public void A_large_message_that_is_a_block_of_its_own_shows_its_key()
    {
        var builder = new BlockBuilder();
        builder.Add(0, 1, new PublishOptions { Key = "large" }.ToMessage(new byte[2 << 20]).ToByteArray());

        ReadOnlyMemory<byte> batch = Assert.Single(BlockBuilder.MessagesOf(builder.Finish().Stored.Memory));

        Assert.Equal("large", TopicMessages.Parser.ParseFrom(batch.Span).Messages[0].Key.ToStringUtf8());
    }

    [Fact]
    public void One_topic_neither_fills_the_queue_nor_keeps_others_waiting()
    {
        var queue = new BuildQueue();
        for (ulong first = 0; first < 100_000; first++)
            queue.Add(new ExtentKey(1, 0, first / 2));
        queue.Add(new ExtentKey(2, 0, 0));
        List<ExtentKey> taken = [];
        while (queue.Take() is { } key)
            taken.Add(key);

        Assert.Equal([new(1, 0, 0), new(2, 0, 0), new(1, 0, 1)], taken[..3]);
        Assert.Equal(BuildQueue.TopicCountMax + 1, taken.Count);
    }

    [Fact]
    public void Damage_after_a_full_draft_does_not_keep_the_builder_busy()
    {
        for (int batch = 0; batch < 12; batch++)
            Append(Enumerable.Repeat(new string('k', 128), 3_000), valueBytes: 1, continues: batch > 0);
        using (IStorageFile file = _files.Open(_files.Files[0], writable: true))
            file.Write(_extents[0].Content.Bytes - 100, "damage"u8);
        var builder = new IndexBuilder(_index);
        builder.Build(_extents[0]);
        Assert.NotNull(_index.Wanted.Take());

        builder.Build(_extents[0]);

        Assert.True(_index.Wanted.IsEmpty);
    }

    [Fact]
    public void The_index_gives_up_its_space_at_once_after_a_build_has_met_a_full_disk()
    {
        long spareBytes = 1 << 20;
        IndexKeeper keeper = NewKeeper(firstKept: _ => 0, () => spareBytes);
        Append(["a"], valueBytes: 1);
        Check("a");
        keeper.Work();
        Append(["b"], valueBytes: 1);
        Check("b");
        _indexDisk.CapacityBytes = 0;
        keeper.Work();
        Assert.Single(_failures);
        Assert.NotEqual(0, keeper.ReclaimableBytes);

        spareBytes = 0;
        keeper.Work();

        Assert.Empty(_folder.List());
    }

    [Fact]
    public void A_run_that_cannot_be_shortened_does_not_keep_the_keys_of_a_deleted_topic()
    {
        for (int extent = 0; extent < 9; extent++)
            Append(["a"], valueBytes: 1);
        Check("a");
        Build();
        string other = new IndexRun(new ExtentKey(2, 0, 0), end: 1, extentCount: 1, bytes: 6).Name;
        _folder.Replace(other, "copy", "secret"u8);
        ulong otherKeptFrom = 0;
        IndexKeeper keeper = NewKeeper(firstKept: files => files == 1 ? 1ul : otherKeptFrom, () => 1 << 20);
        keeper.Work();
        Assert.True(_folder.Exists(other));

        otherKeptFrom = ulong.MaxValue;
        _indexDisk.CapacityBytes = 0;
        _clock.MonotonicMicros += 6 * TimeSpan.MicrosecondsPerMinute;
        keeper.Work();

        Assert.Single(_failures);
        Assert.False(_folder.Exists(other));
    }

    // Adds one batch, as a new extent or to the last.
    private void Append(IEnumerable<string> keys, int valueBytes, bool continues = false)
    {
        ulong first = (ulong)_keys.Count;
        var batch = new TopicMessages();
        foreach (string key in keys)
        {
            _keys.Add(key);
            batch.Messages.Add(new PublishOptions { Key = key }.ToMessage(new byte[valueBytes]));
        }
        if (!continues)
            _extents.Add(new(ExtentPrefix.Empty(new ExtentKey(1, 0, first)), () => new FolderPin(_files)));
        ExtentPrefix before = _extents[^1].Content;
        byte[] frame = [.. new byte[BatchFrame.HeaderBytes], .. batch.ToByteArray()];
        BatchFrame.WriteHeader(frame, before.Key, first, batch.Messages.Count, 1, frame.AsSpan(BatchFrame.HeaderBytes));
        using var writer = new ExtentWriter(_files);
        writer.Write(before.Key, before.Bytes, frame);
        _extents[^1] = _extents[^1] with { Content = before.Extend(frame) };
    }

    private void Build()
    {
        var builder = new IndexBuilder(_index);
        while (_index.Wanted.Take() is { } key)
        {
            builder.Build(_extents.Single(extent => extent.Content.Key == key));
            builder.Merge(key);
        }
    }

    private IndexKeeper NewKeeper(Func<ulong, ulong> firstKept, Func<long> spareBytes) =>
        new(_index, new IndexedMessages(_extents, firstKept), new InlineDiskExecutor(), _clock)
        {
            SpareBytes = spareBytes,
            MarginBytes = 1,
            Failed = _failures.Add,
        };

    private ReadResult Fetch(TopicFetch fetch)
    {
        var page = new PageBuilder();
        page.Begin(fetch);
        var search = new HintedSearch(_index, new HintedKeys(fetch), page);
        Assert.True(search.TryFill(_extents.Where(extent => extent.Content.End > fetch.Offset)));
        return ReadResult.Of(fetch, new FetchedPage(page.Finish(new TopicPage()).ToArray()));
    }

    // Returns the bytes that were read of the message files.
    private long Check(string pattern)
    {
        long before = _files.ReadBytes;
        List<int> found = [];
        for (var fetch = new TopicFetch { Hints = KeyReadWorld.HintsOf(pattern) }; (int)fetch.Offset < _keys.Count;)
        {
            ReadResult read = Fetch(fetch);
            Assert.InRange(read.Page.Bytes, 0, TopicLimits.DefaultPageBytes);
            found.AddRange(read.Messages().Select(message => (int)message.Offset));
            fetch.Offset = read.Next;
        }
        bool Matches(string key) =>
            pattern.EndsWith('*') ? key.StartsWith(pattern[..^1], StringComparison.Ordinal) : key == pattern;
        Assert.Equal(Enumerable.Range(0, _keys.Count).Where(offset => Matches(_keys[offset])), found);
        return _files.ReadBytes - before;
    }

    private sealed class IndexedMessages(List<SearchedExtent> extents, Func<ulong, ulong> firstKept) : IIndexedMessages
    {
        public SearchedExtent? Find(ExtentKey key) => extents.Find(extent => extent.Content.Key == key);

        public ulong FirstKept(ulong files, int partition) => firstKept(files);
    }
}
