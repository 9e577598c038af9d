using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Tests.Topics;

/// <summary>The stream of messages to Loggers, across a round trip of 40 simulated milliseconds.</summary>
public sealed class MessageStreamTests
{
    // Half a round trip, the pause between chunks, and the steps of the clock.
    private const int OneWayMs = 28;

    private readonly StreamWorld _world = new();
    private readonly Partition _orders;

    // Three batches make an extent.
    public MessageStreamTests() => _orders = _world.Create("orders", bytes: 16 * 400).Partitions[0];

    [Theory]
    [InlineData(1u, 0)]
    [InlineData(64u, 0)]
    [InlineData(256u, 12)]
    public void New_messages_take_one_trip_and_no_request_however_many_partitions_there_are(uint partitions, int idle)
    {
        Topic events = _world.Create("events", partitions);
        for (int number = 0; number < idle; number++)
            _world.Create($"idle{number}", partitions);
        StreamWorld.Logger logger = Start();
        long before = logger.Stream.ReceivedBytes;

        foreach (Partition partition in events.Partitions)
            _world.Publish(partition);

        Assert.InRange(_world.RunUntil(logger.HasAll), 0, OneWayMs);
        Assert.InRange(logger.Stream.ReceivedBytes - before, 0, 250 * partitions);
        _world.Run(1_000);
        Assert.Empty(logger.Requests);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void A_partition_that_lags_is_not_fetched_while_the_log_may_still_bring_its_messages()
    {
        _world.ShowLog(lastIndex: 0);
        _world.Publish(_orders);
        StreamWorld.Logger logger = Start();

        // Another source has named a later end.
        var later = new PartitionInfo { End = _orders.End + 1 };
        logger.Archive.TakeRanges([new ChangedRange { Files = _orders.Topic.Files, Range = later }]);
        _world.Run(5_000);
        Assert.DoesNotContain(logger.Requests, request => request.Extents is not null);

        _world.ShowLog(_world.Index);
        _world.Run(3_000);
        Assert.Contains(logger.Requests, request => request.Extents is not null);
    }

    [Fact]
    public void The_stream_leaves_a_Logger_with_the_log_although_no_other_source_responds()
    {
        Start();
        StreamWorld.Logger second = Start("b", "a");
        Assert.Equal("a", second.Worker.StreamSource);

        second.Near = ["unreachable"];
        second.Others = ["a"];
        _world.Run(1_000);

        Assert.Null(second.Worker.StreamSource);
    }

    [Fact]
    public void A_Logger_with_a_limit_removes_deleted_topics_and_never_gets_them_again_from_its_upstream()
    {
        StreamWorld.Logger first = Start();
        _world.KeepBytes = 30_000;
        StreamWorld.Logger second = Start("b", "a");
        for (int number = 0; number < 10; number++)
        {
            Topic task = _world.Create($"task{number}");
            _world.Publish(task.Partitions[0], bytes: 10_000);
            _world.RunUntil(second.HasAll);
            _world.Delete(task);
        }
        _world.Run(3_000);
        Assert.InRange(second.Archive.Bytes, 10_000, 30_000);
        Assert.InRange(first.Archive.Bytes, 100_000, long.MaxValue);
        int topics = second.Archive.Topics.Count;

        second.Near = [];
        _world.Run(100);
        long before = second.Stream.ReceivedBytes;
        second.Near = ["a"];
        _world.Create("another");
        _world.Run(5_000);

        Assert.Equal(("a", topics + 1), (second.Worker.StreamSource, second.Archive.Topics.Count));
        Assert.InRange(second.Stream.ReceivedBytes - before, 0, 10_000);
    }

    [Fact]
    public void A_Logger_gets_a_deleted_topic_from_the_replica_if_the_limit_of_its_upstream_has_removed_it()
    {
        _world.KeepBytes = 5_000;
        StreamWorld.Logger first = Start();
        _world.KeepBytes = null;
        StreamWorld.Logger second = Start("b", "a");
        second.Near = [];
        _world.Run(100);
        Topic task = _world.Create("task");
        _world.Publish(task.Partitions[0], bytes: 10_000);
        _world.RunUntil(first.HasAll);
        _world.Delete(task);
        _world.RunUntil(() => first.Archive.Find(task.Files, 0) is null);

        second.Near = ["a", "replica"];

        _world.RunUntil(() => second.Archive.Find(task.Files, 0) is { Bytes: >= 10_000 });
        Assert.Equal("a", second.Worker.StreamSource);
    }

    // This log has no files, so the record that it does not lack is one that it has cut.
    [Theory]
    [InlineData(0, false)]
    [InlineData(8, true)]
    public void A_quiet_log_stands_still_only_if_it_lacks_the_record_of_a_chunk(ulong index, bool isStopped)
    {
        _world.ShowLog(lastIndex: 7);
        var archive = new TopicArchive(new MemoryStorage(), new MemoryStorage(), keepBytes: null);
        var waiting = new WaitingChunks(archive, _world.Log!, _world);
        var reference = new BatchReference { Index = index, Header = ByteString.CopyFrom(new byte[40]) };
        var piece = new MessagePiece { Bytes = 40, References = { reference } };

        for (int second = 0; second < 15; second++)
        {
            waiting.TryAdd(new MessageChunk { Pieces = { piece } }, [], heardAtMicros: null);
            waiting.TakeReady(knownIndex: 7);
            _world.Run(1_000);
        }

        Assert.Equal(isStopped, waiting.Policy.IsLogStopped);
    }

    [Fact]
    public void A_Logger_passes_new_topics_partitions_and_messages_on_to_the_next()
    {
        Start();
        StreamWorld.Logger second = Start("b", "a");

        Topic events = _world.Create("events");
        _world.Publish(events.Partitions[0]);
        Assert.InRange(_world.RunUntil(second.HasAll), 0, 2 * OneWayMs);
        _world.State.Grow(events, 3, default, _world.UnixMicros);
        _world.Publish(events.Partitions[2]);
        Assert.InRange(_world.RunUntil(second.HasAll), 0, 2 * OneWayMs);

        Assert.Equal(events.Id, second.Reads.Describe("events")!.Id);
        _world.AssertSameFiles(second.Disk);
    }

    [Fact]
    public void A_new_or_deleted_topic_does_not_send_the_other_topics_again()
    {
        Topic[] idle = [.. Enumerable.Range(0, 1_500).Select(number => _world.Create($"idle{number}"))];
        StreamWorld.Logger first = Start();
        StreamWorld.Logger second = Start("b", "a");
        _world.Publish(idle[0].Partitions[0]);
        _world.Run(1_000);
        long before = first.Stream.ReceivedBytes + second.Stream.ReceivedBytes;

        _world.Publish(_world.Create("new").Partitions[0]);
        _world.Delete(idle[1]);
        _world.Run(2_000);

        Assert.InRange(first.Stream.ReceivedBytes + second.Stream.ReceivedBytes - before, 0, 3_000);
        Assert.True(second.HasAll());
        Assert.Null(second.Reads.Describe("idle1"));
        Assert.DoesNotContain(second.Archive.Partitions, partition => partition.IsDeleted);
    }

    [Theory]
    [InlineData("replica")]
    [InlineData("a")]
    [InlineData("replica", "b")]
    public void A_chain_may_mix_streams_with_whole_catalogs_and_with_differences(params string[] older)
    {
        _world.OlderStreams.UnionWith(older);
        Topic gone = _world.Create("gone");
        Topic grown = _world.Create("grown");
        StreamWorld.Logger[] chain = [Start(), Start("b", "a"), Start("c", "b")];

        _world.Delete(gone);
        _world.Run(1_000);
        _world.State.Grow(grown, 3, default, _world.UnixMicros);
        _world.Publish(grown.Partitions[2]);
        _world.Publish(_world.Create("new").Partitions[0]);
        _world.Run(2_000);

        foreach (StreamWorld.Logger logger in chain)
        {
            Assert.Equal(["grown", "new", "orders"], logger.Reads.List().Select(topic => topic.Name).Order());
            _world.AssertSameFiles(logger.Disk);
        }
    }

    [Fact]
    public void A_batch_that_is_appended_while_its_partition_is_read_is_not_stranded()
    {
        StreamWorld.Logger logger = Start();
        _world.DuringRead = () => _world.Publish(_orders);

        _world.Publish(_orders);
        _world.Run(2 * OneWayMs);

        Assert.Equal(2ul, logger.Find(_orders)!.Next);
    }

    [Fact]
    public void The_news_of_one_topic_do_not_delete_an_idle_one()
    {
        Partition idle = _world.Create("idle").Partitions[0];
        StreamWorld.Logger logger = Start();

        _world.Publish(_orders);
        _world.Run(2_000);

        Assert.False(logger.Find(idle)?.IsDeleted);
        Assert.Equal(0, logger.Worker.Catalogs.MissedTopicsTotal);
    }

    [Fact]
    public void Neither_the_report_nor_the_stored_index_covers_what_was_written_during_a_flush()
    {
        StreamWorld.Logger logger = Start();
        _world.Publish(_orders);
        string file = _orders.Extents[0].Key.FileName;
        _world.RunUntil(logger.HasAll);
        logger.Disk.Synced = () =>
        {
            logger.Disk.Synced = null;
            logger.IsFrozen = true;
            _world.Publish(_orders);
            _world.Trim(_orders, 2);
            _world.Run(OneWayMs);
            logger.IsFrozen = false;
        };
        ulong Listed() => ArchiveFile.LoadIndex(logger.Directory)!.Partitions.Single().Next;

        _world.RunUntil(() => Listed() > 0);
        Assert.Contains(file, logger.Disk.DirtyBytes.Keys);
        Assert.Equal(1ul, Listed());
        Assert.True(logger.Worker.DurableIndex < _world.Index);

        _world.RunUntil(() => logger.Worker.DurableIndex == _world.Index);
        Assert.DoesNotContain(file, logger.Disk.DirtyBytes.Keys);
    }

    [Fact]
    public void A_Logger_behind_one_that_is_cut_off_is_cut_off_although_its_stream_lives()
    {
        Start();
        StreamWorld.Logger second = Start("b", "a");
        _world.Run(20_000);
        Assert.True(second.Reads.Freshness() is { State: ArchiveState.Current, IsFarBehind: false });

        _world.Kill("replica");
        _world.Run(20_000);
        Assert.NotNull(second.Worker.StreamSource);
        Assert.Equal(ArchiveState.CutOff, second.Reads.Freshness().State);

        _world.Listen("other");
        second.Near = ["a", "other"];
        _world.Publish(_orders);
        _world.RunUntil(second.HasAll);
        Assert.Equal(ArchiveState.Current, second.Reads.Freshness().State);
    }

    [Fact]
    public void Chunks_that_have_waited_for_a_frozen_Logger_do_not_make_it_current()
    {
        StreamWorld.Logger logger = Start();
        logger.IsFrozen = true;
        _world.Run(5_000);
        _world.Kill("replica");
        _world.Run(5_000);

        logger.Work();

        Assert.Equal(ArchiveState.CutOff, logger.Reads.Freshness().State);
    }

    [Fact]
    public void A_stalled_Logger_has_at_most_a_window_waiting_and_catches_up_afterwards()
    {
        Partition bulk = _world.Create("bulk").Partitions[0];
        StreamWorld.Logger logger = Start();
        _world.Publish(bulk, 200, 100_000);
        Assert.InRange(_world.RunUntil(logger.HasAll), 0, 12 * 40);

        logger.IsFrozen = true;
        _world.Publish(bulk, 200, 100_000);
        _world.Run(70_000);
        Assert.InRange(logger.Stream.WaitingBytes, 1, StreamWindow.BytesMax + (256 << 10));
        Assert.Equal(0, _world.Marks.Count);

        logger.IsFrozen = false;
        _world.RunUntil(logger.HasAll);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void New_messages_overtake_a_backlog_on_a_slow_link()
    {
        _world.Network.BytesPerSecond = 500_000;
        foreach (Partition partition in _world.Create("bulk", 16).Partitions)
            _world.Publish(partition, 100, 5_000);
        StreamWorld.Logger logger = _world.Start("a", "replica");
        _world.Run(4_000);

        _world.Publish(_orders);

        Assert.InRange(_world.RunUntil(() => logger.Has(_orders)), 0, 450);
        Assert.True(logger.Reads.Freshness().IsInFirstCopy);
        Assert.InRange(_world.RunUntil(logger.HasAll), 0, 13_000);
        Assert.InRange(_world.RunUntil(() => !logger.Reads.Freshness().IsInFirstCopy), 0, 250);
    }

    [Fact]
    public void The_window_opens_again_after_the_route_has_become_longer()
    {
        Partition bulk = _world.Create("bulk").Partitions[0];
        StreamWorld.Logger logger = Start();
        _world.Network.RoundTripMicros = 400_000;

        _world.Publish(bulk, 1_000, 10_000);

        Assert.InRange(_world.RunUntil(logger.HasAll), 0, 16 * 400);
    }

    [Fact]
    public void The_largest_batch_is_streamed()
    {
        StreamWorld.Logger logger = Start();
        _world.Publish(_orders);
        _world.Publish(_orders, bytes: TopicLimits.LargeMessageBytesMax - 100);

        _world.RunUntil(logger.HasAll);

        Assert.Empty(logger.Requests);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void Trimmed_files_and_a_topic_that_lived_between_two_chunks_are_streamed()
    {
        StreamWorld.Logger logger = Start();
        _world.Publish(_orders, 9);
        _world.Trim(_orders, 6);
        Topic brief = _world.Create("brief");
        _world.Publish(brief.Partitions[0], 2);
        _world.Delete(brief);

        _world.RunUntil(() => logger.Worker.DurableIndex == _world.Index);

        Assert.Empty(logger.Requests);
        Assert.True(logger.Find(brief.Partitions[0])!.IsDeleted);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void The_index_does_not_pass_a_deletion_whose_catalog_is_still_to_come()
    {
        _world.Create("wide", 256);
        StreamWorld.Logger logger = Start();
        _world.Create("first");
        _world.Run(5);
        Topic brief = _world.Create("brief");
        _world.Publish(brief.Partitions[0]);
        _world.Delete(brief);
        _world.Publish(_orders);

        _world.RunUntil(() => logger.Worker.Catalogs.Index == _world.Index);

        Assert.NotNull(logger.Find(brief.Partitions[0]));
    }

    [Theory]
    [InlineData(false, 6)]
    [InlineData(true, 0)]
    public void A_gap_passes_to_the_fetches_which_return_the_partition(bool hasOtherLogger, long lost)
    {
        StreamWorld.Logger other = Start("other");
        StreamWorld.Logger logger = Start();
        logger.Others = hasOtherLogger ? ["other"] : [];
        logger.Near = [];
        _world.Run(500);
        _world.Publish(_orders, 9);
        _world.RunUntil(other.HasAll);
        _world.Trim(_orders, 6);
        _world.DeleteTrimmedFiles();

        logger.Near = ["replica"];
        _world.RunUntil(logger.HasAll);

        Assert.Equal(lost, logger.Worker.Mirror.LostTotal);
        AssertStreams(logger);
    }

    [Fact]
    public void A_trim_that_is_reported_while_a_fetch_waits_is_not_taken_for_a_gap()
    {
        _world.Publish(_orders, 3);
        _world.Trim(_orders, 3);
        _world.DeleteTrimmedFiles();
        _world.Run(10);
        StreamWorld.Logger logger = _world.Start("a", "replica", "dead");
        _world.Ticked = () =>
        {
            // The replica has listed nothing, and the fetch waits for the other source.
            if (_orders.End > 3 || !logger.Requests.Any(request => request.Extents is not null)
                || _world.MonotonicMicros < 1_000_000)
                return;
            _world.Publish(_orders, 3);
            _world.Trim(_orders, 6);
        };

        _world.RunUntil(() => logger.Find(_orders)?.Next == 6);

        Assert.Equal(0, logger.Worker.Mirror.LostTotal);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void A_file_that_is_damaged_at_the_source_comes_from_another()
    {
        _world.Publish(_orders, 9);
        Start().Disk.Unreadable.Add(_orders.Extents[1].Key.FileName);
        StreamWorld.Logger second = _world.Start("b", "a", "replica");

        _world.RunUntil(second.HasAll);

        _world.AssertSameFiles(second.Disk);
        AssertStreams(second, 2 * OneWayMs);
    }

    [Fact]
    public void A_repair_keeps_what_the_stream_appends_to_its_file()
    {
        Partition events = _world.Create("events").Partitions[0];
        _world.Publish(events, 5);
        StreamWorld.Logger logger = Start();
        logger.Disk.Damage(events.Extents[0].Key.FileName, "changed");
        ArchivedExtent extent = logger.Find(events)!.Tail!;
        logger.Archive.NoteDamaged(extent);
        _world.Ticked = () => _world.Publish(events);

        _world.RunUntil(() => extent.Repairs > 0);
        _world.Ticked = null;
        _world.Run(OneWayMs);

        _world.AssertSameFiles(logger.Disk);
    }

    [Theory]
    [InlineData("a batch")]
    [InlineData("the description")]
    [InlineData("all")]
    public void A_chunk_that_loses_a_part_on_its_way_only_delays_its_messages(string part)
    {
        StreamWorld.Logger logger = Start();
        _world.Publish(_orders, 2);
        _world.Network.Distort = body =>
        {
            _world.Network.Distort = next => next;
            body[part == "a batch" ? 200 : ^3] ^= 1;
            return part == "all" ? null : body;
        };

        _world.RunUntil(logger.HasAll);

        _world.AssertSameFiles(logger.Disk);
        _world.Run(15_000);
        AssertStreams(logger);
    }

    [Fact]
    public void The_stream_continues_at_another_source_and_is_served_while_the_dead_one_is_asked()
    {
        _world.Listen("other");
        _world.Publish(_orders, 4);
        StreamWorld.Logger logger = Start();
        logger.Near = ["replica", "other"];

        _world.Kill("replica");
        _world.Publish(_orders, 4);
        _world.RunUntil(logger.HasAll);

        for (int i = 0; i < 5; i++)
            AssertStreams(logger);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void A_diverged_Logger_neither_takes_nor_passes_on_messages()
    {
        StreamWorld.Logger first = Start();
        StreamWorld.Logger second = Start("b", "a");

        first.IsDiverged = true;
        _world.Publish(_orders);
        _world.Run(500);
        first.Near = [];
        _world.Run(500);
        _world.Publish(_orders);
        _world.Run(500);

        Assert.Equal((1ul, 0ul), (first.Find(_orders)!.Next, second.Find(_orders)!.Next));
        Assert.Null(second.Worker.StreamSource);
    }

    [Fact]
    public void An_error_of_a_file_is_reported_and_the_stream_returns_after_it()
    {
        _world.Publish(_orders);
        StreamWorld.Logger logger = Start();
        logger.Disk.BeforeOpen = () => throw new UnauthorizedAccessException("denied");

        _world.Publish(_orders);
        _world.RunUntil(() => logger.Worker.Trouble.Contains("denied"));
        logger.Disk.BeforeOpen = null;
        _world.Run(20_000);

        AssertStreams(logger);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void A_Logger_that_is_short_of_space_pauses_the_stream_until_its_uploads_catch_up()
    {
        Partition bulk = _world.Create("bulk").Partitions[0];
        StreamWorld.Logger logger = Start();
        logger.Archive.WaitsForUpload = true;
        logger.ShortageBytes = 1;

        _world.Publish(bulk, 64, 1 << 20);
        _world.Run(20_000);
        Assert.InRange(logger.Archive.Bytes, 32 << 20, 56 << 20);

        logger.ShortageBytes = 0;
        _world.RunUntil(logger.HasAll);
    }

    [Fact]
    public void The_stream_writes_nothing_into_the_reserve_of_the_disk()
    {
        Partition bulk = _world.Create("bulk").Partitions[0];
        StreamWorld.Logger logger = Start();
        long roomBytes = 4 << 20;
        logger.Archive.IsAtReserve = () => logger.Archive.Bytes >= roomBytes;

        _world.Publish(bulk, 16, 1 << 20);
        _world.Run(10_000);
        Assert.InRange(logger.Archive.Bytes, 4 << 20, 6 << 20);
        Assert.Contains("the disk is full", logger.Worker.Trouble);

        roomBytes = long.MaxValue;
        _world.RunUntil(logger.HasAll);
    }

    [Fact]
    public void A_Logger_is_not_current_while_its_source_withholds_a_catalog()
    {
        Partition bulk = _world.Create("bulk").Partitions[0];
        StreamWorld.Logger logger = Start();
        logger.Archive.WaitsForUpload = true;
        logger.ShortageBytes = 1;
        _world.Publish(bulk, 40, 1 << 20);
        _world.Run(5_000);

        _world.Create("new");
        _world.Run(10_000);

        Assert.False(logger.Reads.Has("new"));
        Assert.Equal(ArchiveState.CutOff, logger.Reads.Freshness().State);
    }

    [Fact]
    public void A_deleted_topic_that_the_upstream_Logger_lists_again_does_not_hold_up_the_report()
    {
        _world.Publish(_orders, 2);
        Start();
        StreamWorld.Logger second = Start("b");
        _world.Delete(_orders.Topic);
        _world.Run(500);
        second.Near = ["a"];
        _world.Run(7_000);
        second.ShortageBytes = 1_000;
        _world.RunUntil(() => second.Find(_orders) is null);
        second.ShortageBytes = 0;

        Partition events = _world.Create("events").Partitions[0];
        _world.Run(1_000);
        _world.Publish(events);

        _world.RunUntil(() => second.Worker.DurableIndex == _world.Index);
        Assert.Equal(0, second.Worker.Mirror.Lag);
    }

    [Fact]
    public void The_stream_is_as_fast_as_before_after_its_source_was_silent()
    {
        Partition bulk = _world.Create("bulk").Partitions[0];
        StreamWorld.Logger logger = Start();
        for (int outage = 0; outage < 2; outage++)
        {
            _world.Listen("replica");
            _world.Run(20_000);
        }

        _world.Publish(bulk, 4_000, 5_000);

        Assert.InRange(_world.RunUntil(logger.HasAll), 0, 12 * 40);
    }

    [Fact]
    public void Loggers_beyond_half_of_the_limit_on_streams_poll()
    {
        _world.Listen("replica", new TransferServerOptions { StreamsMax = 2 });
        StreamWorld.Logger first = Start();
        StreamWorld.Logger second = Start("b");

        _world.Publish(_orders);

        Assert.InRange(_world.RunUntil(second.HasAll), 0, 500);
        Assert.Equal(("replica", null), (first.Worker.StreamSource, second.Worker.StreamSource));
    }

    [Fact]
    public void A_message_wakes_the_readers_of_its_topic_and_few_others()
    {
        StreamWorld.Logger logger = Start();
        Task own = logger.Signal.NextChange("orders");
        Task[] others = [.. Enumerable.Range(0, 100).Select(number => logger.Signal.NextChange($"other{number}"))];

        _world.Publish(_orders);
        _world.Run(OneWayMs);

        Assert.True(own.IsCompleted);
        Assert.InRange(others.Count(other => other.IsCompleted), 0, 10);
    }

    private StreamWorld.Logger Start(string name = "a", string source = "replica")
    {
        StreamWorld.Logger logger = _world.Start(name, source);
        _world.Run(1_500);
        logger.Requests.Clear();
        return logger;
    }

    private void AssertStreams(StreamWorld.Logger logger, int withinMs = OneWayMs)
    {
        _world.Run(390);
        _world.Publish(_orders);
        Assert.InRange(_world.RunUntil(logger.HasAll), 0, withinMs);
    }
}
