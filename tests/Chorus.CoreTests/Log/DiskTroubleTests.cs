using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Tests.Log;

/// <summary>A failed sync is final; a full disk is not.</summary>
public sealed class DiskTroubleTests
{
    private const long Second = 1_000_000;

    [Fact]
    public void A_failed_sync_stops_the_log_for_good()
    {
        var storage = new FragileStorage();
        using var driver = new LogDriver(storage);
        driver.Save(1);
        driver.Append(1, "durable");
        Assert.True(driver.Settle());
        driver.Append(1, "not durable");
        driver.Log.Flush();
        storage.SyncFails = true;
        Assert.False(driver.Settle());
        Assert.Equal("the device does not answer", driver.Last.Error!.Message);
        Assert.Equal(new LogIndex(1), driver.Last.LastIndex);
        storage.SyncFails = false;
        int operations = storage.Operations;
        driver.Append(1, "later");
        driver.Log.Flush();
        driver.Log.MaintainRoom(Second);
        Assert.False(driver.Log.TryTakeCompletion(out _));
        Assert.False(driver.Log.HasRoom(1));
        Assert.Equal(0, driver.JobsWaiting);
        Assert.Equal(operations, storage.Operations);
    }

    [Fact]
    public void A_full_disk_refuses_early_keeps_what_was_taken_and_goes_on_by_itself()
    {
        // Room for the hard state and two segments.
        var storage = new MemoryStorage(8192 + 2 * LogTestOptions.Small.SegmentSizeBytes);
        using var driver = new LogDriver(storage);
        driver.Save(1);
        string payload = new('d', 500);
        int appended = 0;
        while (driver.Log.HasRoom(payload.Length + RecordHeader.SizeBytes))
        {
            driver.Append(1, payload);
            Assert.True(driver.Settle());
            Assert.InRange(++appended, 1, 200);
        }
        Assert.True(driver.Log.IsDiskFull);
        Assert.Equal((ulong)appended, driver.Last.LastIndex.Value);

        // What cannot be refused still finds room, and then waits without a failure.
        for (int i = 0; i < 10; i++)
            driver.Append(1, payload);
        driver.Save(1);
        Assert.True(driver.Settle());
        Assert.True(driver.Last.LastIndex.Value > (ulong)appended);
        Assert.Equal(appended + 10, driver.All().Count);

        driver.Log.MaintainRoom(10 * Second);
        driver.Log.MaintainRoom(12 * Second);
        Assert.True(driver.Log.IsDiskFull);

        storage.CapacityBytes *= 2;
        driver.Log.MaintainRoom(14 * Second);
        driver.Log.MaintainRoom(16 * Second);
        Assert.True(driver.Settle());
        Assert.False(driver.Log.IsDiskFull);
        Assert.True(driver.Log.HasRoom(payload.Length));
        Assert.Equal(driver.Log.LastIndex, driver.Last.LastIndex);
        using var again = new LogDriver(storage);
        Assert.Equal(appended + 10, again.All().Count);
    }

    // Room for the hard state and two segments, and as many records as are let in.
    private static MemoryStorage Filled(out int appended)
    {
        var storage = new MemoryStorage(8192 + 2 * LogTestOptions.Small.SegmentSizeBytes);
        using var driver = new LogDriver(storage);
        driver.Save(1);
        appended = 0;
        while (driver.Log.HasRoom(548))
        {
            driver.Append(1, new string('d', 500));
            Assert.True(driver.Settle());
            Assert.InRange(++appended, 1, 200);
        }
        Assert.True(driver.Log.IsDiskFull);
        return storage;
    }

    private static byte[] Contents(MemoryStorage storage, string name)
    {
        using IStorageFile file = storage.Open(name, writable: false);
        byte[] bytes = new byte[file.Length];
        file.Read(0, bytes);
        return bytes;
    }

    [Fact]
    public void A_log_that_has_filled_its_disk_takes_what_a_leader_needs_after_every_restart()
    {
        MemoryStorage storage = Filled(out int appended);
        for (int i = 0; i < 20; i++)
        {
            using var driver = new LogDriver(storage);
            driver.Save((ulong)i + 2);
            driver.Log.Append(new Term((ulong)i + 2), RecordKind.NoOp, 1000, default);
            Assert.True(driver.Settle());
            Assert.True(driver.Log.IsDiskFull);
            Assert.Equal(driver.Log.LastIndex, driver.Last.LastIndex);
            Assert.Equal((ulong)(appended + i + 1), driver.Last.LastIndex.Value);
            Assert.False(driver.Log.HasRoom(500));
        }
        storage.CapacityBytes *= 2;
        using var again = new LogDriver(storage);
        Assert.Equal(appended + 20, again.All().Count);
        again.Append(100, "there is room");
        Assert.True(again.Settle());
        Assert.Equal(again.Log.LastIndex, again.Last.LastIndex);
    }

    [Fact]
    public void What_was_torn_is_gone_before_a_full_disk_goes_on_in_its_place()
    {
        MemoryStorage storage = Filled(out int appended);
        string newest = storage.List().Last(name => SegmentHeader.TryParseName(name, out _));
        byte[] bytes = Contents(storage, newest);
        int end = bytes.AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
        using (IStorageFile file = storage.Open(newest, writable: true))
        {
            // A batch of which the first record is torn, and which reaches to the end of the file.
            uint salt = BitConverter.ToUInt32(bytes, 12);
            byte[] torn = new byte[bytes.Length - end];
            Array.Fill(torn, (byte)0xA5);
            SegmentHeader.TryParseName(newest, out ulong sequence);
            BatchMark.Encode(torn, salt, sequence, (ulong)appended + 1, end);
            file.Write(end, torn);
        }
        using (var driver = new LogDriver(storage))
        {
            Assert.Contains(driver.Log.RecoveryNotes, note => note.Contains("torn", StringComparison.Ordinal));
            driver.Save(2);
            driver.Log.Append(new Term(2), RecordKind.NoOp, 1000, default);
            Assert.True(driver.Settle());
            Assert.Equal(driver.Log.LastIndex, driver.Last.LastIndex);
        }
        int written = BatchMark.SizeBytes + RecordHeader.SizeBytes;
        Assert.Equal(-1, Contents(storage, newest).AsSpan(end + written).IndexOfAnyExcept((byte)0));
        using var again = new LogDriver(storage);
        Assert.Equal(appended + 1, again.All().Count);
        Assert.Empty(again.Log.RecoveryNotes);
    }

    [Fact]
    public void A_follower_with_a_full_disk_takes_what_a_new_leader_begins_with_and_no_commands()
    {
        using var driver = new LogDriver(Filled(out _));
        Assert.True(driver.Settle());
        driver.Log.Append(new Term(2), RecordKind.NoOp, 1000, default);
        Assert.True(driver.Settle());
        byte[] record = new byte[RecordHeader.SizeBytes + 1500];
        LogIndex next = driver.Log.LastIndex.Next;
        RecordCodec.Encode(record, next, new Term(2), 0, 0, RecordKind.Command, record.AsSpan()[48..]);
        Assert.False(driver.Log.HasRoomFor(record));
        byte[] noOp = record[..RecordHeader.SizeBytes];
        RecordCodec.Encode(noOp, next, new Term(2), 0, 0, RecordKind.NoOp, default);
        Assert.True(driver.Log.HasRoomFor(noOp));
        Assert.False(driver.Log.HasRoomFor([.. noOp, .. record]));
    }

    [Fact]
    public void Proposals_are_refused_while_too_much_waits_for_the_disk()
    {
        var options = LogTestOptions.Small with { PendingBytesMax = 10_000 };
        using var driver = new LogDriver(new MemoryStorage(), options);
        Assert.True(driver.Log.HasRoom(10_000));
        Assert.False(driver.Log.HasRoom(10_001));
        driver.Save(1);
        driver.Append(1, new string('x', 5000));
        Assert.False(driver.Log.HasRoom(5000));
        driver.Log.Flush();
        Assert.False(driver.Log.HasRoom(5000));
        Assert.True(driver.Settle());
        Assert.True(driver.Log.HasRoom(10_000));
    }

    [Fact]
    public void A_directory_of_another_cluster_is_refused()
    {
        var storage = new MemoryStorage();
        using (var driver = new LogDriver(storage))
        {
            driver.Save(1);
            driver.Append(1, "x");
            Assert.True(driver.Settle());
        }
        var error = Assert.Throws<LogCorruptionException>(() => RecordLog.Open(
            storage, new InlineDiskExecutor(), LogTestOptions.Small, Guid.NewGuid()));
        Assert.Contains("belongs to cluster", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_batch_waits_for_the_one_before_it()
    {
        using var driver = new LogDriver(new MemoryStorage());
        driver.Save(1);
        Assert.True(driver.Settle());
        driver.Append(1, "a");
        driver.Log.Flush();
        int jobs = driver.JobsWaiting;
        driver.Append(1, "b");
        driver.Append(1, "c");
        driver.Log.Flush();
        Assert.Equal(jobs, driver.JobsWaiting);
        Assert.True(driver.Settle());
        Assert.Equal(new LogIndex(3), driver.Last.LastIndex);
    }
}
