using System.Runtime.InteropServices;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Tests.Log;

public sealed class PosixStorageTests : IDisposable
{
    private readonly TemporaryDirectory _temporary = TemporaryDirectory.OnDisk();

    public void Dispose() => _temporary.Dispose();

    [LinuxFact]
    public void Write_back_is_not_taken_for_started_on_an_overlay()
    {
        using IStorageFile file = new PosixStorage(_temporary.Path).Create("file");
        file.Write(0, new byte[4096]);

        bool isOverlay = new DriveInfo(_temporary.Path).DriveFormat.StartsWith("overlay");
        Assert.Equal(Environment.Is64BitProcess && !isOverlay, file.TryStartWriteBack());
    }

    [Fact]
    public void A_short_read_finds_a_file_that_is_being_written_and_none_that_is_missing()
    {
        IStorage storage = new PosixStorage(_temporary.Path);
        using IStorageFile written = storage.Create("file");
        written.Write(0, "abc"u8);

        using IStorageFile read = storage.OpenIfPresent("file")!;
        byte[] bytes = new byte[8];

        Assert.Equal("bc"u8.ToArray(), bytes[..read.Read(1, bytes)]);
        Assert.Null(storage.OpenIfPresent("other"));
    }

    [Fact]
    public void A_log_on_a_real_disk_and_thread_comes_back()
    {
        ulong chain;
        using (var woken = new AutoResetEvent(false))
        using (var thread = new DiskThread("disk", () => woken.Set()))
        {
            using RecordLog log = RecordLog.Open(
                new PosixStorage(_temporary.Path), thread, LogTestOptions.Small, LogTestOptions.Cluster);
            log.SaveHardState(new HardState(new Term(2), new NodeId("me"), LogIndex.Zero));
            for (int i = 0; i < 500; i++)
            {
                log.Append(new Term(2), RecordKind.Command, i, new byte[i]);
                log.Flush();
                Take(log, woken, wait: i % 10 == 0);
            }
            while (log.DurableIndex < log.LastIndex)
            {
                log.Flush();
                Take(log, woken, wait: true);
            }
            chain = log.LastChain;
        }
        using var again = new LogDriver(new PosixStorage(_temporary.Path));
        Assert.Equal(500, again.All().Count);
        Assert.Equal(chain, again.Log.LastChain);
        Assert.Equal(new NodeId("me"), again.Log.Recovered.HardState.VotedFor);
    }

    [Fact]
    public void Files_behave_as_the_port_says()
    {
        var storage = new PosixStorage(_temporary.Path);
        using (IStorageFile file = storage.Create("b"))
        {
            Assert.Equal("b", file.Name);
            Assert.Throws<IOException>(() => storage.Create("b"));
            file.Write(10, [1, 2, 3]);
            file.Sync();
            byte[] bytes = new byte[20];
            Assert.Equal(13, file.Read(0, bytes));
            Assert.Equal([0, 1, 2, 3, 0], bytes[9..14]);
            file.SetLength(11);
            Assert.Equal(11, file.Length);
        }
        storage.Create("B").Dispose();
        storage.SyncDirectory();
        Assert.Equal(["B", "b"], storage.List());
        storage.Rename("b", "B");
        using (IStorageFile file = storage.Open("B", writable: false))
            Assert.Equal(11, file.Length);
        storage.Delete("B");
        Assert.False(storage.Exists("B"));
        Assert.True(storage.FreeBytes > 0);
    }

    [Fact]
    public void What_cannot_be_reserved_is_told_as_a_full_disk_and_leaves_nothing()
    {
        // A file system in memory has less room than this, and says so before anything is written.
        using var folder = new TemporaryDirectory("/dev/shm");
        var storage = new PosixStorage(folder.Path);
        Assert.Throws<DiskFullException>(() => storage.CreateReserved("a", storage.FreeBytes + (1L << 40)));
        Assert.Empty(storage.List());
        using (IStorageFile file = storage.CreateReserved("a", 10_000))
            Assert.Equal(10_000, file.Length);
    }

    [Fact]
    public void A_file_that_cannot_be_looked_at_is_not_taken_for_a_missing_one()
    {
        var storage = new PosixStorage(_temporary.Path);
        Assert.False(storage.Exists("a"));
        Assert.Throws<PathTooLongException>(() => storage.Exists(new string('a', 300)));
    }

    [Fact]
    public void A_call_that_a_signal_interrupts_is_made_again_and_no_other()
    {
        int calls = 0;
        Assert.Equal(7, LibC.Uninterrupted(() => Fail(++calls < 3 ? 4 : 0)));
        Assert.Equal(3, calls);
        Assert.Equal(-1, LibC.Uninterrupted(() => Fail(++calls == 4 ? 5 : 4)));
        Assert.Equal(4, calls);

        static int Fail(int error)
        {
            Marshal.SetLastPInvokeError(error);
            return error == 0 ? 7 : -1;
        }
    }

    [Theory]
    [InlineData(24)]
    [InlineData(23)]
    public void A_disks_thread_waits_for_a_free_descriptor_and_says_so_while_others_fail(int error)
    {
        Assert.Throws<IOException>(() => PosixStorage.OnceThereAreFree<int>(() => throw Exhausted()));
        using var woken = new AutoResetEvent(false);
        using var thread = new DiskThread("disk", () => woken.Set());
        int left = 3;
        string? said = null;
        var job = new Waiter(() => PosixStorage.OnceThereAreFree(() =>
        {
            said = thread.WaitsFor;
            return left-- > 0 ? throw Exhausted() : 0;
        }));
        thread.Post(job);
        Assert.True(woken.WaitOne(TimeSpan.FromSeconds(10)));
        Assert.Null(job.Error);
        Assert.Equal("Too many open files", said);
        Assert.Null(thread.WaitsFor);

        IOException Exhausted() => new("Too many open files", error);
    }

    [Fact]
    public void What_was_reserved_and_finds_no_room_all_the_same_is_written_once_there_is()
    {
        var storage = new MemoryStorage(10);
        using IStorageFile file = storage.Create("a");
        using var woken = new AutoResetEvent(false);
        using var thread = new DiskThread("disk", () => woken.Set());
        var job = new Waiter(() => IoRetry.Write(file, 0, new byte[20]));
        thread.Post(job);
        Waiting.Until(() => thread.WaitsFor is not null, "the thread says that it waits");
        storage.CapacityBytes = 20;
        Assert.True(woken.WaitOne(TimeSpan.FromSeconds(10)));
        Assert.Null(job.Error);
        Assert.Equal(20, file.Length);
    }

    [Fact]
    public void A_thread_that_is_to_end_waits_no_longer()
    {
        using IStorageFile file = new MemoryStorage(10).Create("a");
        var job = new Waiter(() => IoRetry.Write(file, 0, new byte[20]));
        using (var thread = new DiskThread("disk", () => { }))
        {
            thread.Post(job);
            Waiting.Until(() => thread.WaitsFor is not null, "the thread says that it waits");
        }
        Assert.IsType<DiskFullException>(job.Error);
    }

    [Fact]
    public void A_job_that_fails_reports_it_and_the_thread_goes_on()
    {
        using var woken = new AutoResetEvent(false);
        using var thread = new DiskThread("disk", () => woken.Set());
        var bad = new Job(new IOException("broken"));
        var good = new Job(null);
        thread.Post(bad);
        Assert.True(woken.WaitOne(TimeSpan.FromSeconds(10)));
        Assert.Equal("broken", bad.Error?.Message);
        thread.Post(good);
        Assert.True(woken.WaitOne(TimeSpan.FromSeconds(10)));
        Assert.True(good.IsSynced);
    }

    private static void Take(RecordLog log, AutoResetEvent woken, bool wait)
    {
        do
        {
            while (log.TryTakeCompletion(out LogCompletion completion))
                Assert.Null(completion.Error);
        }
        while (wait && log.IsBusy && woken.WaitOne(TimeSpan.FromSeconds(10)));
    }

    private sealed class Waiter(Action work) : IDiskJob
    {
        public Exception? Error { get; private set; }

        public void Write() => work();

        public void Sync()
        {
        }

        public void Fail(Exception failure) => Error = failure;
    }

    private sealed class Job(Exception? error) : IDiskJob
    {
        public bool IsSynced { get; private set; }

        public Exception? Error { get; private set; }

        public void Write()
        {
            if (error is not null)
                throw error;
        }

        public void Sync() => IsSynced = true;

        public void Fail(Exception failure) => Error = failure;
    }
}
