using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Simulation.Network;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Tests.Topics;

/// <summary>A Logger's archive, filled from a replica's state and files without sockets or threads.</summary>
public sealed class ArchiveTests : IMessageSink, IClock
{
    private readonly TopicState _state = new();
    private readonly MemoryStorage _replica = new();
    private readonly Dictionary<MemoryStorage, MemoryStorage> _directories = [];
    private readonly List<Extent> _trimmed = [];
    private readonly Dictionary<string, Archive> _loggers = [];
    private Topic _orders;
    private bool _isReplicaOld;
    private ExtentList? _replicaList;
    private Predicate<TopicTransferRequest>? _isSilent;
    private Func<string, bool, Exception?>? _openError;

    public ArchiveTests()
    {
        _state.Sink = this;
        // Three batches make an extent.
        _orders = _state.Create("orders", new TopicSettings { Bytes = 16 * 130 }, 1);
    }

    public static IEnumerable<object[]> Damages =>
        from how in (string[])["removed", "emptied", "cut in a batch", "cut between batches", "changed"]
        from first in (ulong[])[0, 3, 6]
        from flag in (bool[])[false, true]
        select (object[])[how, first, flag];

    public long MonotonicMicros { get; private set; }

    public long UnixMicros => MonotonicMicros;

    [Fact]
    public void A_search_for_a_producers_time_passes_earlier_files_without_reading_them_also_after_a_restart()
    {
        Archive logger = Open("a");
        Publish(12);
        logger.CatchUp();
        logger = Open("a", logger.Storage);
        int reads = 0;
        _openError = (_, _) =>
        {
            reads++;
            return null;
        };

        TopicPage page = Fetch(logger, new() { SearchTimeMs = 1_000, BytesMax = 1 });

        Assert.Equal((PageState.Ok, 12ul), (page.State, page.Next));
        // The last file may still grow.
        Assert.Equal(1, reads);
    }

    [Fact]
    public void A_reader_with_the_id_from_before_a_growth_is_told_that_there_is_a_new_one()
    {
        Archive logger = Open("a");
        Publish(3);
        ulong before = _orders.Id;
        _state.Grow(_orders, 2, new LogIndex(1), 5);
        logger.CatchUp();

        TopicPage page = Fetch(logger, new() { TopicId = before });

        Assert.Equal((PageState.NoTopic, true), (page.State, page.Renumbered));
    }

    [Fact]
    public void It_keeps_what_the_cluster_trims_and_deletes()
    {
        Archive logger = Open("a");
        Publish(10);
        logger.CatchUp();
        Publish(300);
        _state.Delete(_orders, new LogIndex(1));

        logger.CatchUp();
        EndGrace();
        _state.Create("orders", null, 5);
        logger.CatchUp();

        Assert.Equal(Numbers(0, 310), Read(Open("a", logger.Storage)));
        Assert.Equal(0ul, logger.Reads.Describe("orders")!.Partitions[0].End);
        Assert.Equal(PageState.NoTopic, Fetch(logger, new() { TopicId = _orders.Id }, "other").State);
    }

    [Fact]
    public void A_torn_tail_of_any_length_neither_loses_nor_doubles_a_message()
    {
        Publish(5);
        int length = _orders.Partitions[0].Extents[^1].Bytes;
        for (int cut = 0; cut <= length; cut++)
        {
            Archive logger = Open("a");
            logger.Poll(["replica"], []);
            using (IStorageFile file = logger.Storage.Open(_orders.Partitions[0].Extents[^1].Key.FileName, true))
            {
                file.SetLength(cut);
                file.SetLength(cut % 2 == 0 ? cut : length + 100);
            }

            logger = Open("a", logger.Storage);
            logger.CatchUp();

            Assert.Equal(Numbers(0, 5), Read(logger));
        }
    }

    [Fact]
    public void What_no_source_has_is_a_gap_that_names_the_next_offset()
    {
        Archive logger = Open("a");
        Publish(4);
        logger.CatchUp();
        Publish(11);
        Trim(9);
        logger.CatchUp();
        Assert.Equal(5, logger.Mirror.LostTotal);
        Assert.Equal([.. Numbers(0, 4), "gap to 9", .. Numbers(9, 15)], Read(Open("a", logger.Storage)));

        Publish(3);
        Trim(18);
        logger.CatchUp();

        Assert.Equal([.. Numbers(12, 15), "gap to 18"], Read(logger, 12));
    }

    [Fact]
    public void Another_logger_fills_a_gap_and_repairs_damage()
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Archive second = Open("b");
        second.CatchUp("a");
        Assert.Equal(Numbers(0, 12), Read(second));

        Damage(second.Storage, 3);
        Assert.Equal([.. Numbers(0, 3), "Unavailable"], Read(second));
        second.CatchUp();
        Assert.Equal(1, second.Worker.Repair.DamagedCount);
        second.CatchUp("a");

        Assert.Equal(0, second.Worker.Repair.DamagedCount);
        Assert.Equal(Numbers(0, 12), Read(second));
    }

    [Fact]
    public void A_file_that_only_another_logger_lists_and_cannot_send_is_given_up()
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Damage(first.Storage, 3);
        Archive second = Open("b");
        second.CatchUp("a");

        Assert.Equal([.. Numbers(0, 3), "gap to 6", .. Numbers(6, 12)], Read(second));
    }

    [Fact]
    public void One_wait_covers_all_damaged_files_of_another_logger()
    {
        Archive first = Open("a");
        Publish(15);
        first.CatchUp();
        Trim(12);
        Damage(first.Storage, 0);
        Damage(first.Storage, 6);
        Archive second = Open("b");

        // A wait takes 30 seconds.
        for (long end = MonotonicMicros + 45_000_000; MonotonicMicros < end; MonotonicMicros += 1_000_000)
            second.Poll(["replica"], ["a"]);

        Assert.Equal(["gap to 3", .. Numbers(3, 6), "gap to 9", .. Numbers(9, 15)], Read(second));
    }

    [Theory]
    [InlineData(25, 0)]
    [InlineData(35, 6)]
    public void A_logger_that_stops_responding_while_its_backlog_is_copied_is_waited_for(int seconds, int lost)
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Archive second = Open("b");
        _isSilent = request => request.Read?.Extent.First == 3;
        second.Poll(["replica"], ["a"]);

        _isSilent = _ => true;
        for (long end = MonotonicMicros + (seconds * 1_000_000); MonotonicMicros < end; MonotonicMicros += 1_000_000)
            second.Poll(["replica"], ["a"]);
        _isSilent = null;
        second.Poll(["replica"], ["a"]);

        Assert.Equal(lost, second.Mirror.LostTotal);
        Assert.Equal(12 - lost, Read(second).Count(value => !value.StartsWith("gap", StringComparison.Ordinal)));
    }

    [Fact]
    public void A_new_logger_is_not_caught_up_while_the_one_with_the_history_has_missed_a_request()
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Archive second = Open("b");

        _isSilent = _ => true;
        second.Poll(["replica"], ["a"]);
        Assert.Equal(12, second.Mirror.Lag);
        _isSilent = null;
        MonotonicMicros += 1_000_000;
        second.Poll(["replica"], ["a"]);

        Assert.Equal(Numbers(0, 12), Read(second));
    }

    [Fact]
    public void A_new_logger_does_not_wait_for_a_silent_replica()
    {
        Publish(12);
        Trim(9);
        MonotonicMicros += 60_000_000;
        Archive logger = Open("a");

        logger.Poll(["replica", "unreachable"], []);

        Assert.Equal(["gap to 9", .. Numbers(9, 12)], Read(logger));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_new_logger_lags_until_the_one_with_the_history_returns(bool sendsLists)
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Archive second = Open("b");
        _isSilent = _ => true;
        second.CatchUp("a");
        Assert.Equal((12, "a"), (second.Mirror.Lag, second.Mirror.AwaitedLogger));
        _isSilent = request => !sendsLists || request.Read is not null;
        second.CatchUp("a");

        _isSilent = null;
        second.CatchUp("a");

        Assert.Equal(Numbers(0, 12), Read(second));
    }

    [Fact]
    public void A_new_logger_stops_waiting_for_a_silent_one_that_is_removed()
    {
        Publish(12);
        Trim(9);
        MonotonicMicros += 60_000_000;
        Archive logger = Open("a");
        for (int minute = 0; minute < 30; minute++)
            logger.CatchUp("unreachable");
        Assert.Equal(12, logger.Mirror.Lag);

        logger.CatchUp();

        Assert.Equal(["gap to 9", .. Numbers(9, 12)], Read(logger));
        Assert.Null(logger.Mirror.AwaitedLogger);
    }

    [Fact]
    public void At_the_reserve_of_its_disk_it_keeps_and_serves_all_and_resumes_by_itself()
    {
        Archive logger = Open("a");
        Publish(12);
        logger.CatchUp();
        Trim(9);
        logger.State.IsAtReserve = () => true;
        Publish(6);

        logger.CatchUp();
        Assert.Contains("the disk is full", logger.Worker.Trouble);
        Assert.Equal(Numbers(0, 12), Read(logger).Take(12));
        Assert.Equal(6, logger.Mirror.Lag);

        logger.State.IsAtReserve = () => false;
        logger.CatchUp();
        Assert.Equal(Numbers(0, 18), Read(logger));
    }

    [Fact]
    public void A_silent_logger_is_waited_for_also_after_one_of_its_files_was_given_up()
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Damage(first.Storage, 0);
        Archive second = Open("b");
        // The Logger falls silent as soon as its first file is given up.
        _isSilent = _ => second.State.Partitions.Single().Next > 0;
        for (int round = 0; round < 4; round++, MonotonicMicros += 10_000_000)
            second.Poll(["replica"], ["a"]);
        Assert.Equal(3ul, second.State.Partitions.Single().Next);

        _isSilent = _ => true;
        second.Poll(["replica"], ["a"]);
        _isSilent = null;
        second.CatchUp("a");

        Assert.Equal(["gap to 3", .. Numbers(3, 12)], Read(second));
    }

    [Fact]
    public void A_file_is_not_given_up_while_the_source_that_lists_it_is_too_slow_to_send_it()
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Archive second = Open("b");
        _isSilent = request => request.Read is not null;

        second.CatchUp("a");
        _isSilent = null;
        second.CatchUp("a");

        Assert.Equal(0, second.Mirror.LostTotal);
        Assert.Equal(Numbers(0, 12), Read(second));
    }

    [Fact]
    public void One_missed_read_gives_nothing_up_long_after_an_earlier_wait()
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Archive second = Open("b");
        _isSilent = request => request.Read is not null;
        for (long end = MonotonicMicros + 590_000_000; MonotonicMicros < end; MonotonicMicros += 10_000_000)
            second.Poll(["replica"], ["a"]);

        _isSilent = request => request.Read?.Extent.First == 3;
        second.CatchUp("a");
        _isSilent = null;
        second.CatchUp("a");

        Assert.Equal(0, second.Mirror.LostTotal);
        Assert.Equal(Numbers(0, 12), Read(second));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void No_wait_for_a_source_runs_out_during_an_outage(bool attemptsGoOn)
    {
        Archive first = Open("a");
        Publish(12);
        first.CatchUp();
        Trim(9);
        Archive second = Open("b");
        _isSilent = request => request.Read is not null;
        second.Poll(["replica"], ["a"]);

        _replicaList = new ExtentList { KnownUntil = 0 };
        _isSilent = _ => true;
        for (long end = MonotonicMicros + 900_000_000; MonotonicMicros < end; MonotonicMicros += 10_000_000)
            second.Poll(attemptsGoOn ? ["replica"] : [], ["a"]);
        _replicaList = null;
        _isSilent = request => request.Read is not null;
        // Longer than the other Logger's pause, so that it lists the file again and misses more reads.
        second.CatchUp("a");
        _isSilent = null;
        second.CatchUp("a");

        Assert.Equal(0, second.Mirror.LostTotal);
        Assert.Equal(Numbers(0, 12), Read(second));
    }

    [Fact]
    public void A_replica_that_has_not_applied_the_messages_again_proves_no_gap()
    {
        Archive logger = Open("a");
        Publish(3);
        logger.CatchUp();
        Publish(9);
        _state.Trim(_orders.Partitions[0], 9, default);
        _replicaList = new ExtentList { KnownUntil = 3 };

        logger.CatchUp();
        _replicaList = null;
        logger.CatchUp();

        Assert.Equal(0, logger.Mirror.LostTotal);
        Assert.Equal(Numbers(0, 12), Read(logger));
    }

    [Theory]
    [InlineData(ArchiveState.CutOff, 0)]
    [InlineData(ArchiveState.Current, 6)]
    internal void Silent_replicas_are_waited_for_as_long_as_the_upstream_is_cut_off_too(ArchiveState state, int lost)
    {
        Archive logger = Open("b");
        Publish(3);
        logger.CatchUp();
        Publish(9);
        Trim(9);
        Archive upstream = Open("a");
        upstream.CatchUp();
        var reads = new ArchiveReads(upstream.State) { Freshness = () => new() { State = state } };
        _loggers["a"] = upstream with { Reads = reads };

        for (int round = 0; round < 20; round++, MonotonicMicros += 5_000_000)
            logger.Poll(["a", "unreachable"], []);

        Assert.Equal(lost, logger.Mirror.LostTotal);
    }

    [Fact]
    public void Files_that_it_may_only_read_are_no_trouble_without_an_index()
    {
        Archive logger = Open("a");
        Publish(7);
        logger.CatchUp();
        _directories[logger.Storage].Delete(ArchiveFile.Index);
        _openError = (name, writable) =>
            writable && name == KeyOf(0).FileName ? new UnauthorizedAccessException() : null;

        logger = Open("a", logger.Storage);
        logger.CatchUp();

        Assert.DoesNotContain(logger.State.Partitions.Single().Extents, extent => extent.IsUnread);
    }

    [Fact]
    public void A_logger_can_follow_another_one()
    {
        Archive first = Open("a");
        Publish(7);
        first.CatchUp();
        Archive second = Open("b");

        second.Poll(["a"], []);

        Assert.Equal(Numbers(0, 7), Read(second));
    }

    [Fact]
    public void The_limit_removes_the_oldest_files_and_a_full_disk_only_delays()
    {
        Archive logger = Open("a", new MemoryStorage(capacityBytes: 400), keepBytes: 300);
        Publish(30);
        logger.Poll(["replica"], []);
        Assert.Contains("the disk is full", logger.Worker.Trouble);
        logger.Storage.CapacityBytes = long.MaxValue;

        logger.CatchUp();

        Assert.Equal(["gap to 24", .. Numbers(24, 30)], Read(logger));
        Assert.Equal((0, ""), (logger.Mirror.LostTotal, logger.Worker.Trouble));
        Assert.Equal(2, logger.Storage.List().Count(name => ExtentKey.TryParse(name, out _)));
        Assert.Empty(Open("a", logger.Storage).State.Damaged);
    }

    [Fact]
    public void A_damaged_file_that_awaits_its_upload_stays_and_later_ones_that_are_uploaded_go()
    {
        Archive logger = Open("a", keepBytes: 300);
        logger.State.WaitsForUpload = true;
        Publish(30);
        logger.CatchUp();
        List<ArchivedExtent> extents = logger.State.Partitions.First(one => one.Extents.Count > 2).Extents;
        (ArchivedExtent first, ArchivedExtent last) = (extents[0], extents[^1]);
        extents[1..].ForEach(extent => extent.UploadedBytes = extent.Bytes);
        Assert.Equal(0, logger.State.Trim());

        logger.State.NoteDamaged(first);
        logger.State.Trim();

        Assert.Equal([first, last], extents);
    }

    [Theory]
    [MemberData(nameof(Damages))]
    public void Damage_that_nobody_reads_is_found_and_remembered_until_a_source_has_the_file(
        string how, ulong first, bool isRunning)
    {
        (Archive logger, Archive other) = (Open("a"), Open("b"));
        Publish(9);
        logger.CatchUp();
        other.CatchUp();
        Trim(9);

        Damage(logger.Storage, first, how);
        logger = isRunning ? logger : Open("a", logger.Storage);
        MonotonicMicros += how == "changed" ? new ArchivePace().ScrubPauseMicros : 0;
        logger.CatchUp();
        Assert.Contains(KeyOf(first).FileName, Assert.Single(logger.Worker.Notices()));
        logger = Open("a", logger.Storage);
        Assert.Equal(KeyOf(first), Assert.Single(logger.State.Damaged).Key);
        Publish(1);
        logger.CatchUp();
        Assert.Equal("Unavailable", Read(logger)[^1]);

        logger.CatchUp("b");
        Assert.Equal(Numbers(0, 10), Read(logger));
        Assert.Empty(Open("a", logger.Storage).State.Damaged);
    }

    [Theory]
    [MemberData(nameof(Damages))]
    public void An_archive_without_an_index_gets_its_damaged_files_from_the_replica(
        string how, ulong first, bool isIndexDamaged)
    {
        Archive logger = Open("a");
        Publish(9);
        logger.CatchUp();
        _directories[logger.Storage].Delete(ArchiveFile.Index);
        if (isIndexDamaged)
            _directories[logger.Storage].Create(ArchiveFile.Index).Dispose();
        Damage(logger.Storage, first, how);

        logger = Open("a", logger.Storage);
        logger.CatchUp();

        Assert.Equal(Numbers(0, 9), Read(logger));
        Assert.Empty(logger.Worker.Notices());
    }

    [Fact]
    public void Without_an_index_a_newest_file_with_any_damaged_byte_is_kept_until_a_source_has_it()
    {
        Publish(3);
        Archive other = Open("b");
        other.CatchUp();
        Trim(3);
        string name = KeyOf(0).FileName;
        for (int at = 0; at < other.Disk.Read(name).Length; at++)
        {
            byte[] bytes = other.Disk.Read(name);
            bytes[at] ^= 0x10;
            var storage = new MemoryStorage();
            using (IStorageFile file = storage.Create(name))
                file.Write(0, bytes);

            Open("a", storage).CatchUp();
            Archive logger = Open("a", storage);
            logger.CatchUp();

            Assert.Equal(bytes, logger.Disk.Read(name));
            Assert.Equal([.. Numbers(0, 3 * at / bytes.Length), "Unavailable"], Read(logger));
            logger.CatchUp("b");
            Assert.Equal(Numbers(0, 3), Read(logger));
            Assert.Empty(logger.State.Damaged);
        }
    }

    [Theory]
    [InlineData(true, 3)]
    [InlineData(false, 3)]
    [InlineData(true, 0)]
    public void Without_an_index_an_unreadable_file_of_a_deleted_topic_is_kept_and_reported(bool isDenied, ulong first)
    {
        Archive logger = Open("a");
        Publish(6);
        logger.CatchUp();
        _state.Delete(_orders, new LogIndex(1));
        EndGrace();
        _directories[logger.Storage].Delete(ArchiveFile.Index);
        Exception error = isDenied ? new UnauthorizedAccessException() : new IOException();
        _openError = (name, _) => name == KeyOf(first).FileName ? error : null;

        logger = Open("a", logger.Storage);
        logger.CatchUp();
        Assert.Contains(KeyOf(first).FileName, logger.Worker.Repair.Files);
        Assert.Equal([.. Numbers(0, (int)first), "Unavailable"], Read(logger));
        _openError = null;
        logger.CatchUp();

        Assert.Equal(Numbers(0, 6), Read(logger));
        Assert.Empty(logger.State.Damaged);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void A_file_of_another_owner_is_trouble_until_it_can_be_written(ulong first)
    {
        Archive logger = Open("a");
        Publish(5);
        logger.CatchUp();
        Damage(logger.Storage, 0, "emptied");
        _openError = (name, writable) =>
            writable && name == KeyOf(first).FileName ? new UnauthorizedAccessException($"{name} is denied.") : null;
        Publish(4);

        logger = Open("a", logger.Storage);
        logger.CatchUp();
        Assert.Contains($"{KeyOf(first).FileName} is denied. Make the Logger's user the owner", logger.Worker.Trouble);
        _openError = null;
        logger.CatchUp();

        Assert.Equal("", logger.Worker.Trouble);
        Assert.Equal(Numbers(0, 9), Read(logger));
    }

    // A repaired file looks whole before it is synced.
    [Fact]
    public void A_logger_that_is_killed_in_a_repair_still_knows_all_damage()
    {
        Archive logger = Open("a");
        Publish(9);
        logger.CatchUp();
        Trim(3);
        Damage(logger.Storage, 0);
        Read(logger);
        logger.CatchUp();
        Damage(logger.Storage, 3);
        Read(logger, 3);

        _openError = (name, writable) =>
            writable && name == KeyOf(3).FileName ? new OperationCanceledException() : null;
        Assert.Throws<OperationCanceledException>(() => logger.CatchUp());
        _openError = null;

        Assert.Contains(Open("a", logger.Storage).State.Damaged, extent => extent.Key == KeyOf(3));
    }

    [Fact]
    public void Without_an_index_a_file_that_a_killed_logger_has_put_into_a_gap_is_synced()
    {
        Archive logger = Open("a");
        Publish(12);
        logger.CatchUp();
        _directories[logger.Storage].Delete(ArchiveFile.Index);
        logger = Open("a", logger.Storage);
        // The killed process has left this file in the page cache.
        string name = KeyOf(3).FileName;
        logger.Disk.DirtyBytes[name] = logger.Disk.Read(name).Length;

        logger.CatchUp();

        Assert.DoesNotContain(name, logger.Disk.DirtyBytes.Keys);
    }

    [Fact]
    public void A_failed_sync_is_final()
    {
        Archive logger = Open("a");
        logger.CatchUp();
        Publish(1);
        logger.Disk.SyncError = new IOException("Input/output error");

        Assert.False(logger.State.MayRetry(Assert.ThrowsAny<IOException>(() => logger.CatchUp())));
    }

    [Theory]
    [InlineData(false, 4, 0)]
    [InlineData(true, 0, 1)]
    public void A_topic_that_lived_while_a_logger_without_an_index_was_stopped_is_counted(
        bool isReplicaOld, int lost, int missedTopics)
    {
        _isReplicaOld = isReplicaOld;
        Archive logger = Open("a");
        logger.CatchUp();
        _directories[logger.Storage].Delete(ArchiveFile.Index);
        _orders = _state.Create("job", null, MonotonicMicros++);
        Publish(4);
        _state.Delete(_orders, new LogIndex(1));
        EndGrace();

        logger = Open("a", logger.Storage);
        logger.CatchUp();

        Assert.Equal((lost, missedTopics), (logger.Mirror.LostTotal, logger.Worker.Catalogs.MissedTopicsTotal));
    }

    [Fact]
    public void A_long_repair_syncs_only_the_files_that_it_repairs()
    {
        Archive logger = Open("a");
        Publish(3 * 97);
        logger.CatchUp();
        for (ulong first = 0; first < 3 * 96; first += 3)
            Damage(logger.Storage, first, "removed");
        logger = Open("a", logger.Storage);
        // The next message's file is written while the repairs go on.
        Publish(1);
        int before = logger.Disk.Syncs;

        logger.Poll(["replica"], []);

        Assert.Equal((96, 0), (logger.Disk.Syncs - before, logger.Worker.Repair.DamagedCount));
    }

    [Fact]
    public void The_loss_of_the_whole_folder_is_no_gap()
    {
        Archive logger = Open("a");
        Publish(9);
        logger.CatchUp();
        Trim(3);
        foreach (string name in logger.Storage.List())
            logger.Storage.Delete(name);

        logger = Open("a", logger.Storage);
        logger.CatchUp();

        Assert.Equal(["Unavailable"], Read(logger));
        Assert.Equal(Numbers(3, 9), Read(logger, 3));
        Assert.Single(ArchiveFile.LoadCatalog(logger.Storage)!.Topics);
    }

    [Fact]
    public void A_gap_is_no_damage_and_is_filled_when_another_logger_returns()
    {
        (Archive logger, Archive other) = (Open("a"), Open("b"));
        Publish(4);
        logger.CatchUp();
        Publish(8);
        other.CatchUp();
        Trim(9);
        logger.CatchUp();

        logger = Open("a", logger.Storage);
        Assert.Empty(logger.State.Damaged);
        logger.CatchUp("b");

        Assert.Equal(Numbers(0, 12), Read(logger));
    }

    [Theory]
    [InlineData(false, false, 0, 0)]
    [InlineData(true, false, 4, 0)]
    [InlineData(false, true, 0, 1)]
    [InlineData(true, true, 0, 1)]
    public void A_topic_that_lives_between_two_rounds_is_archived_or_counted(
        bool areFilesGone, bool isReplicaOld, int lost, int missedTopics)
    {
        _isReplicaOld = isReplicaOld;
        Archive logger = Open("a");
        logger.CatchUp();
        _orders = _state.Create("job", null, MonotonicMicros);
        Publish(4);
        _state.Delete(_orders, new LogIndex(1));
        if (areFilesGone)
            EndGrace();

        logger.CatchUp();
        Assert.Equal((lost, missedTopics), (logger.Mirror.LostTotal, logger.Worker.Catalogs.MissedTopicsTotal));
        logger = Open("a", logger.Storage);
        logger.CatchUp();

        // Another replica may still have the files, so the topic is remembered until the loss is accepted.
        Assert.Equal((ulong)lost, logger.Worker.Losses.Count);
        new ArchiveActions(logger.State, null).Run("job", new TopicFetch { Action = ArchiveAction.AcceptLoss });
        logger.CatchUp();
        Assert.Equal(lost + missedTopics == 0 ? Numbers(0, 4) : ["NoTopic"], Read(logger));
        Assert.Empty(logger.Worker.Notices());
    }

    [Fact]
    public void A_deletion_that_the_replica_knows_only_from_its_snapshot_is_reported()
    {
        Archive logger = Open("a");
        logger.CatchUp();
        var ahead = new TopicState();
        ahead.Delete(ahead.Create("job", null, MonotonicMicros), new LogIndex(1));
        _state.Clear();
        Assert.All(ahead.Encode(), entry => Assert.True(_state.TryLoad(entry)));

        logger.CatchUp();

        Assert.Equal(2, logger.Worker.Catalogs.MissedTopicsTotal);
    }

    [Fact]
    public void A_fetch_can_begin_at_a_time()
    {
        Archive logger = Open("a");
        Publish(20);
        logger.CatchUp();

        for (ulong offset = 0; offset < 20; offset++)
            Assert.Equal(offset, Fetch(logger, new() { NotBeforeMicros = 100 + (long)offset }).Batches[0].Offset);
    }

    [Theory]
    [InlineData(25, 0)]
    [InlineData(35, 6)]
    public void A_logger_that_restarts_later_than_another_leaves_it_no_gap(int seconds, int givenUp)
    {
        Archive first = Open("a");
        Archive second = Open("b", keepBytes: 100_000);
        Publish(3);
        second.CatchUp();
        Publish(9);
        first.CatchUp();
        Trim(9);

        _isSilent = _ => true;
        for (long end = MonotonicMicros + (seconds * 1_000_000); MonotonicMicros < end; MonotonicMicros += 1_000_000)
            second.Poll(["replica"], ["a"]);
        Assert.Equal((ulong)givenUp, second.Worker.Losses.Count);
        _isSilent = null;
        second.CatchUp("a");

        Assert.Equal(Numbers(0, 12), Read(second));
        Assert.Equal(0ul, second.Worker.Losses.Count);
    }

    [Fact]
    public void The_replicas_are_told_of_a_gap_until_it_is_filled_or_accepted_also_after_a_restart()
    {
        Archive logger = Open("a");
        Publish(12);
        _state.Trim(_orders.Partitions[0], 9, default);
        _replicaList = new ExtentList();
        logger.CatchUp();
        _replicaList = null;
        _replica.Delete(KeyOf(0).FileName);
        Assert.Equal([new ReportedGap(_orders.Files, 0, 0, 9)], logger.Worker.Copied.Gaps);

        logger = Open("a", logger.Storage);
        logger.CatchUp();
        Assert.Equal([new ReportedGap(_orders.Files, 0, 0, 3)], logger.Worker.Copied.Gaps);

        new ArchiveActions(logger.State, null).Run("orders", new TopicFetch { Action = ArchiveAction.AcceptLoss });
        logger.CatchUp();
        Assert.Empty(logger.Worker.Copied.Gaps);
    }

    [Theory]
    [InlineData(CopyReport.GapsMax, true)]
    [InlineData(CopyReport.GapsMax + 1, false)]
    public void A_logger_whose_gaps_do_not_fit_into_a_report_reports_no_progress(uint partitions, bool reports)
    {
        TopicArchive archive = Open("a").State;
        var topic = new TopicInfo { Name = "wide", Id = 5, Files = 5, Settings = new() { Partitions = partitions } };
        topic.Partitions.Add(Enumerable.Repeat(new PartitionInfo { First = 3, End = 3 }, (int)partitions));
        archive.Take(new TopicCatalog { LastId = 5, Topics = { topic } });
        foreach (ArchivedPartition partition in archive.Partitions)
            archive.SkipTo(partition, 3);
        var losses = new ArchiveLosses(archive);

        losses.Update();

        Assert.Equal(reports, losses.Report(copiedIndex: 7) is not null);
    }

    [Fact]
    public void A_deleted_topic_with_a_gap_is_remembered_while_the_bucket_is_not_listed()
    {
        TopicArchive archive = Open("a").State;
        archive.WaitsForUpload = true;
        var topic = new TopicInfo { Name = "gone", Id = 5, Files = 5, Settings = new() { Partitions = 1 } };
        topic.Partitions.Add(new PartitionInfo { First = 3, End = 3 });
        archive.Take(new TopicCatalog { LastId = 5, Topics = { topic } });
        archive.SkipTo(archive.Partitions.Single(), 3);
        archive.Take(new TopicCatalog { LastId = 5 });
        Assert.True(archive.Partitions.Single().IsDeleted);
        var losses = new ArchiveLosses(archive);

        losses.Update();
        archive.SaveTopics();

        Assert.Equal([new ReportedGap(5, 0, 0, 3)], losses.Report(copiedIndex: 7)!.Gaps);
    }

    [Fact]
    public void A_loss_is_reported_across_restarts_until_an_administrator_accepts_it()
    {
        Archive logger = Open("a");
        ulong LostAfterRestart()
        {
            logger.CatchUp();
            logger = Open("a", logger.Storage);
            logger.CatchUp();
            return logger.Worker.Losses.Count;
        }
        void Accept(string role) =>
            AskAtPort(logger, "orders", new() { Action = ArchiveAction.AcceptLoss }, new("x", role, [], false));
        Publish(9);
        Trim(6);
        Assert.Equal(6ul, LostAfterRestart());

        Accept("writer");
        Assert.Equal(6ul, LostAfterRestart());
        Accept("client");
        Assert.Equal(0ul, LostAfterRestart());

        Publish(6);
        Trim(12);
        Assert.Equal(3ul, LostAfterRestart());
    }

    [Fact]
    public void Erasing_finds_the_blocks_of_a_deleted_topic_that_is_forgotten()
    {
        static TopicInfo Companion(ulong owner) => new()
        {
            Name = Companions.NameOf("prices", owner),
            Id = owner + 1,
            Files = owner + 1,
            Settings = new() { Partitions = 1 },
            Partitions = { new PartitionInfo { End = 1 } },
        };
        TopicArchive archive = Open("a").State;
        var living = new TopicInfo(Companion(20)) { Name = "prices", Id = 20, Files = 20 };
        archive.Take(new TopicCatalog { LastId = 21, Topics = { Companion(10), Companion(20) } });
        archive.Take(new TopicCatalog { LastId = 21, Topics = { living } });

        ArchiveActionResult result = new ArchiveActions(archive, null)
            .Run("prices", new TopicFetch { Action = ArchiveAction.EraseDeleted, TopicId = 20 });

        Assert.Equal([11ul], archive.Erased);
        Assert.Equal(1ul, result.Count);
    }

    [Fact]
    public void A_loss_that_the_bucket_has_taken_as_accepted_excuses_no_other()
    {
        Archive logger = Open("a");
        var bucket = new EmptyBucket();
        logger.State.Stored = bucket;
        Publish(9);
        Trim(6);
        logger.CatchUp();
        logger.Worker.Losses.Update();
        new ArchiveActions(logger.State, null).Run("orders", new TopicFetch { Action = ArchiveAction.AcceptLoss });

        logger.Worker.Losses.Update();

        Assert.Equal(6ul, Assert.Single(bucket.Accepted).Count);
        Assert.Equal(0ul, logger.State.Partitions.Single().AcceptedLoss);
        logger.Worker.Losses.Update();
        Assert.Equal(0ul, logger.Worker.Losses.Count);
    }

    [Fact]
    public void A_whole_partition_is_searched_for_losses_again_only_when_it_or_the_bucket_changes()
    {
        Archive logger = Open("a");
        var bucket = new EmptyBucket { Start = 6 };
        logger.State.Stored = bucket;
        Publish(9);
        Trim(6);
        logger.CatchUp();
        int questions = bucket.Questions;

        logger.CatchUp();
        Assert.Equal(questions, bucket.Questions);
        Assert.Equal(0ul, logger.Worker.Losses.Count);

        bucket.Start = 0;
        bucket.Version++;
        logger.CatchUp();
        Assert.Equal(6ul, logger.Worker.Losses.Count);
    }

    [Theory]
    [InlineData(null, false)]
    [InlineData("replica", true)]
    public void An_upstream_that_is_cut_off_is_left_for_the_voters_or_counts_as_silent(string? other, bool moves)
    {
        bool isCutOff = false;
        Archive upstream = Open("a");
        ArchiveFreshness Freshness() => new() { State = isCutOff ? ArchiveState.CutOff : ArchiveState.Current };
        _loggers["a"] = upstream with { Reads = new ArchiveReads(upstream.State) { Freshness = Freshness } };
        Archive logger = Open("b");
        bool HearsInNextRound()
        {
            MonotonicMicros += 5_000_000;
            logger.Sources.Run(logger.Worker, this, new(other is null ? ["a"] : ["a", other], []), default);
            return logger.Worker.Catalogs.HeardAtMicros == MonotonicMicros;
        }
        upstream.CatchUp();
        Assert.True(HearsInNextRound());

        isCutOff = true;
        Assert.False(HearsInNextRound());
        Assert.Equal(moves, HearsInNextRound());
        Publish(3);
        upstream.CatchUp();
        Publish(3);

        Assert.Equal(moves, HearsInNextRound());
        Assert.Equal(Numbers(0, moves ? 6 : 3), Read(logger));
        isCutOff = false;
        Assert.True(HearsInNextRound());
    }

    [Fact]
    public void What_the_limit_removes_is_no_loss()
    {
        Archive logger = Open("a", keepBytes: 300);
        Publish(30);

        logger.CatchUp();

        Assert.StartsWith("gap", Read(logger)[0]);
        Assert.Equal(0ul, logger.Worker.Losses.Count);
    }

    [Fact]
    public void A_prefix_limit_applies_to_the_name_also_with_the_id_of_another_topic()
    {
        Archive logger = Open("a");
        Publish(1);
        logger.CatchUp();
        Response Ask(string role, string prefix, string topic) =>
            AskAtPort(logger, topic, new TopicFetch { TopicId = _orders.Id }, new("x", role, [prefix], false));

        Assert.Single(TopicPage.Parser.ParseFrom(Ask("reader", "ord", "orders").Payload).Batches);
        Assert.Contains("limited to", Ask("reader", "mail", "orders").Message);
        Assert.Contains("only see status", Ask("monitor", "ord", "orders").Message);
        Assert.Equal(PageState.NoTopic, TopicPage.Parser.ParseFrom(Ask("reader", "mail", "mails").Payload).State);
    }

    [Fact]
    public async Task While_an_old_file_hangs_another_topic_is_copied_described_and_read_at_every_port()
    {
        Archive logger = Open("a");
        Publish(9);
        logger.CatchUp();
        var reads = new ArchiveReads(logger.State) { Freshness = () => new() { NowMicros = MonotonicMicros } };
        var view = new LoggerView();
        view.Add(new RecordedLog("a", "", logger.Storage, new LogView()) { Topics = reads });
        var pages = new ArchivePages(view);
        var port = new ArchiveRequests(reads, new AccessLog(NullLogger.Instance, this));
        using var disk = new ManualResetEventSlim();
        int hung = 0;
        string oldFile = KeyOf(0).FileName;
        int copyingThread = Environment.CurrentManagedThreadId;
        _openError = (name, _) =>
        {
            // The scrub may look at that file too, but the subject here is what readers hold.
            if (name != oldFile || Environment.CurrentManagedThreadId == copyingThread)
                return null;
            Interlocked.Increment(ref hung);
            return disk.Wait(2 * Waiting.Patience) ? null : new IOException("the disk was never released");
        };
        Task<ReadResult> replay = pages.Open("orders").ReadAsync(new TopicFetch(), default).AsTask();
        Task<Response> remoteReplay = port.AskAsync(ArchiveFetches.FrameOf("orders", new TopicFetch()));
        Waiting.Until(() => hung == 2, "both replays hang");

        _orders = _state.Create("news", new TopicSettings(), 2);
        Publish(2);
        logger.Poll(["replica"], []);

        Assert.Equal(2ul, (await pages.FindAsync("news", default))!.Partitions[0].End);
        Assert.Equal(2, (await pages.Open("news").ReadAsync(new() { WaitMs = 1_000 }, default)).Messages().Count());
        Response news = await port.AskAsync(ArchiveFetches.FrameOf("news", new TopicFetch()));
        Assert.Equal(2ul, TopicPage.Parser.ParseFrom(news.Payload).Next);
        Assert.False(remoteReplay.IsCompleted);
        disk.Set();
        Assert.Equal(9ul, TopicPage.Parser.ParseFrom((await remoteReplay).Payload).Next);
        await replay;
    }

    [Fact]
    public void A_file_that_is_trimmed_after_its_read_was_planned_is_a_gap_and_no_damage()
    {
        Archive logger = Open("a");
        Publish(9);
        logger.CatchUp();
        ArchivePlan plan = logger.Reads.Plan("orders", new TopicFetch());
        logger.State.Trim(shortageBytes: 1);
        logger.State.Save();

        ArchivePage page = logger.Reads.Read("orders", plan, logger.Reads.NewReader());

        Assert.Equal(PageState.Trimmed, TopicPage.Parser.ParseFrom(page.Payload.Span).State);
        Assert.Empty(logger.State.Damaged);
    }

    [Theory]
    [InlineData("repaired", 9)]
    [InlineData("erased", 0)]
    public void A_page_is_read_again_if_its_file_has_changed_since(string change, int batches)
    {
        Archive logger = Open("a");
        Publish(9);
        logger.CatchUp();
        if (change == "repaired")
            Damage(logger.Storage, 0, "removed");
        ArchivePlan plan = logger.Reads.Plan("orders", new TopicFetch());
        ArchivePage page = logger.Reads.NewReader().Run(plan);
        if (change == "erased")
            logger.State.Erased.Add(_orders.Files);
        else
            logger.CatchUp();

        Assert.False(logger.Reads.TryAccept(plan, page));
        Assert.Empty(logger.State.Damaged);
        Assert.Equal(batches, Fetch(logger, new TopicFetch()).Batches.Count);
    }

    [Fact]
    public void An_archive_is_current_only_with_a_catalog_from_after_its_last_search()
    {
        Archive logger = Open("a");
        var contact = new ArchiveContact(logger.State, new ArchiveDivergence(new MemoryStorage()), this);
        ArchiveFreshness? duringCopy = null;
        ArchiveState StateAfter(Action step)
        {
            MonotonicMicros += 1_000_000;
            step();
            return contact.Judge(logger.Worker).State;
        }
        void Copy() => logger.Poll(["replica"], []);
        Publish(9);
        logger.Disk.BeforeOpen = () => duringCopy = contact.Judge(logger.Worker);

        Assert.Equal(ArchiveState.Starting, StateAfter(() => contact.Note(isSearching: false, false)));
        Assert.Equal(ArchiveState.Current, StateAfter(Copy));
        Assert.True(duringCopy is { IsInFirstCopy: true, IsFarBehind: true });
        Assert.Equal(ArchiveState.CutOff, StateAfter(() => contact.Note(isSearching: true, false)));
        Assert.Equal(ArchiveState.CutOff, StateAfter(() => contact.Note(isSearching: false, false)));
        Assert.Equal(ArchiveState.Current, StateAfter(Copy));
        Assert.Equal(ArchiveState.CutOff, StateAfter(() => MonotonicMicros += 9_000_000));
        Assert.True(contact.Judge(logger.Worker) is { IsInFirstCopy: false, AgeMicros: 10_000_000 });
    }

    [Fact]
    public void A_source_without_topics_does_not_make_a_returning_archive_current()
    {
        Archive first = Open("a");
        Publish(3);
        first.CatchUp();
        Archive returning = Open("a", first.Storage);
        Archive empty = Open("b");

        returning.Sources.HasTopics = empty.Sources.HasTopics = false;

        returning.CatchUp();
        empty.CatchUp();

        Assert.Null(returning.Worker.Catalogs.HeardAtMicros);
        Assert.NotNull(empty.Worker.Catalogs.HeardAtMicros);
    }

    [Fact]
    public async Task A_lane_skips_a_read_that_was_given_up()
    {
        Archive logger = Open("a");
        Publish(9);
        logger.CatchUp();
        var reads = new ArchiveReads(logger.State) { Freshness = () => new() { NowMicros = MonotonicMicros } };
        var view = new LoggerView();
        view.Add(new RecordedLog("a", "", logger.Storage, new LogView()) { Topics = reads });
        var source = new ArchiveSource(view, null, "orders") { DiskPatience = TimeSpan.FromMilliseconds(200) };
        bool wasOpened = false;
        logger.Disk.BeforeOpen = () => wasOpened = true;
        using var disk = new SemaphoreSlim(0);
        Task<bool> Hang() => reads.Lanes.TryRun(ArchiveLane.Backlog, _ => disk.Wait(Waiting.Patience))!;
        Task[] hung = [Hang(), Hang()];

        ReadResult read = await source.ReadAsync(new TopicFetch(), default);
        // A single free thread works through the queue in order.
        disk.Release();
        await reads.Lanes.TryRun(ArchiveLane.Backlog, _ => disk.Release())!;
        await Task.WhenAll(hung);

        Assert.Equal(ArchiveRequests.SlowDisk, read.Obstacle);
        Assert.False(wasOpened);
    }

    void IMessageSink.Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        using IStorageFile file = position == 0 ? _replica.Create(key.FileName) : _replica.Open(key.FileName, true);
        file.Write(position, [.. header, .. messages]);
    }

    void IMessageSink.Remove(Extent extent, LogIndex index) => _trimmed.Add(extent);

    private static List<string> Numbers(int from, int until) =>
        [.. Enumerable.Range(from, until - from).Select(number => $"{number:000}")];

    private static TopicPage Fetch(Archive logger, TopicFetch fetch, string topic = "orders") =>
        TopicPage.Parser.ParseFrom(logger.Reads.Fetch(topic, fetch));

    private Response AskAtPort(Archive logger, string topic, TopicFetch fetch, Principal caller) =>
        new ArchiveRequests(logger.Reads, new AccessLog(NullLogger.Instance, this), new(logger.State, null))
            .AskAsync(ArchiveFetches.FrameOf(topic, fetch), caller).Result;

    private List<string> Read(Archive logger, ulong offset = 0)
    {
        List<string> found = [];
        while (true)
        {
            TopicPage page =
                Fetch(logger, new() { TopicId = _orders.Id, Offset = offset, BytesMax = 200 }, _orders.Name);
            found.AddRange(page.Batches.Select(
                batch => TopicMessages.Parser.ParseFrom(batch.Messages).Messages[0].Value.ToStringUtf8()));
            if (page.State == PageState.Trimmed)
                found.Add($"gap to {offset = page.First}");
            else if (page.State != PageState.Ok)
                return [.. found, $"{page.State}"];
            else if (page.Next == offset)
                return found;
            else
                offset = page.Next;
        }
    }

    private void Publish(int count)
    {
        Partition partition = _orders.Partitions[0];
        while (count-- > 0)
        {
            var message = new TopicMessage { Value = ByteString.CopyFrom($"{partition.End:000}", Encoding.ASCII) };
            byte[] batch = new TopicMessages { Messages = { message } }.ToByteArray();
            _state.Append(partition, batch, MessageBatch.Measure(batch), 100 + (long)partition.End);
        }
    }

    private void Trim(ulong offset)
    {
        _state.Trim(_orders.Partitions[0], offset, default);
        EndGrace();
    }

    private void EndGrace()
    {
        _trimmed.ForEach(extent => _replica.Delete(extent.Key.FileName));
        _trimmed.Clear();
    }

    private ExtentKey KeyOf(ulong first) => new(_orders.Files, 0, first);

    private void Damage(MemoryStorage storage, ulong first, string how = "changed")
    {
        using IStorageFile file = storage.Open(KeyOf(first).FileName, writable: true);
        if (how == "removed")
            storage.Delete(file.Name);
        else if (how == "changed")
            file.Write(BatchFrame.HeaderBytes, [0xFF]);
        else
            file.SetLength(how == "emptied" ? 0 : (file.Length / 3) + (how == "cut in a batch" ? 5 : 0));
    }

    private Archive Open(string name, MemoryStorage? storage = null, long? keepBytes = null)
    {
        _directories.TryAdd(storage ??= new MemoryStorage(), new MemoryStorage());
        var disk = new GuardedDisk(this, new MessageDisk(storage));
        var archive = new TopicArchive(_directories[storage], disk, keepBytes);
        archive.Load(UnixMicros, default);
        var sources = new InlineSources(Answer);
        ArchiveWorker worker = sources.NewWorker(name, archive, this);
        return _loggers[name] = new Archive(this, storage, archive, sources, worker, new ArchiveReads(archive));
    }

    private IMessage? Answer(string address, TopicTransferRequest request)
    {
        if (_loggers.ContainsKey(address) && _isSilent?.Invoke(request) == true)
            return null;
        if (address == "unreachable")
            return null;
        if (address == "replica" && request.Extents is not null && _replicaList is not null)
            return _replicaList;
        IMessage? response = _loggers.TryGetValue(address, out Archive? logger) ? logger.Reads.Answer(request)
            : request.Read is { } read ? ExtentReader.ReadPiece(_replica, read)
            : TopicCatalogs.Answer(request, _state, _trimmed);
        if (_isReplicaOld && response is TopicCatalog catalog)
            catalog.Deletions = null;
        return response;
    }

    private sealed record GuardedDisk(ArchiveTests Test, MessageDisk Disk) : IStorage
    {
        public long FreeBytes => Disk.FreeBytes;

        public string Location => Disk.Location;

        public IReadOnlyList<string> List() => Disk.List();

        public IStorageFile Create(string name) => Disk.Create(name);

        public IStorageFile Open(string name, bool writable) =>
            Test._openError?.Invoke(name, writable) is { } error ? throw error : Disk.Open(name, writable);

        public bool Exists(string name) => Disk.Exists(name);

        public void Rename(string from, string to) => Disk.Rename(from, to);

        public void Delete(string name) => Disk.Delete(name);

        public void SyncDirectory() => Disk.SyncDirectory();
    }

    private sealed record Archive(
        ArchiveTests Test, MemoryStorage Storage, TopicArchive State, InlineSources Sources, ArchiveWorker Worker,
        ArchiveReads Reads)
    {
        public ArchiveMirror Mirror => Worker.Mirror;

        public MessageDisk Disk => ((GuardedDisk)State.Storage).Disk;

        // Works for a minute, and so beyond every pause but the scrub's.
        public void CatchUp(params string[] loggers)
        {
            for (int round = 0; round < 13; round++, Test.MonotonicMicros += 5_000_000)
                Poll(["replica"], loggers);
        }

        public void Poll(string[] near, string[] loggers) => Sources.Poll(Worker, Test, new(near, loggers));
    }

    private sealed class EmptyBucket : IStoredOffsets
    {
        public List<OffsetGap> Accepted { get; } = [];

        public bool IsListed => true;

        public long Version { get; set; }

        public ulong Start { get; set; }

        public int Questions { get; private set; }

        public ulong? StartOf(ulong files, int partition) => Start;

        public ulong? FirstOf(ulong files, int partition)
        {
            Questions++;
            return null;
        }

        public List<OffsetGap> GapsIn(OffsetGap range) => [range];

        public bool IsAccepted(OffsetGap gap) => Accepted.Contains(gap);

        public void Accept(IEnumerable<OffsetGap> gaps) => Accepted.AddRange(gaps);
    }
}
