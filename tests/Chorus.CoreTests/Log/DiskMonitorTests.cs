using Chorus.Common.Log;

namespace Chorus.Tests.Log;

public sealed class DiskMonitorTests
{
    private long _nowMicros;

    [Fact]
    public void The_oldest_call_that_has_not_returned_is_named()
    {
        var monitor = new DiskMonitor(() => _nowMicros);
        DiskMonitor.Call first = monitor.AddCaller().Begin(FileCallKind.Write, "first");
        _nowMicros += 30;
        DiskMonitor.Call second = monitor.AddCaller().Begin(FileCallKind.Read, "second");
        _nowMicros += 10;

        Assert.Equal(new PendingFileCall(FileCallKind.Write, "first", 40), monitor.Oldest);
        first.Dispose();
        Assert.Equal(new PendingFileCall(FileCallKind.Read, "second", 10), monitor.Oldest);
        second.Dispose();
        Assert.Null(monitor.Oldest);
    }

    [Fact]
    public void One_long_flush_does_not_make_flushes_slow_and_old_ones_are_forgotten()
    {
        var monitor = new DiskMonitor(() => _nowMicros);
        using IDisposable watch = monitor.WatchThread();
        foreach (long micros in (long[])[200, 9_000, 100])
        {
            using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Flush, "file");
            _nowMicros += micros;
        }

        Assert.Equal(200, monitor.FlushMicros);
        _nowMicros += 60_000_000;
        Assert.Equal(0, monitor.FlushMicros);
    }

    [Fact]
    public void Every_call_of_the_storage_layer_is_announced_while_its_thread_is_watched()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("chorus-monitor-");
        var storage = new PosixStorage(folder.FullName);
        var monitor = new DiskMonitor(() => ++_nowMicros);
        using (IStorageFile file = storage.Create("a"), cold = storage.OpenCold("a"))
        using (monitor.WatchThread())
        {
            Action[] calls =
            [
                () => file.Write(0, [1]), () => file.Read(0, new byte[1]), () => file.SetLength(2), file.Sync,
                () => _ = file.Length, () => cold.Read(0, new byte[1]), () => storage.Create("b").Dispose(),
                () => storage.Exists("b"), () => storage.Rename("b", "c"), () => storage.Delete("c"),
                () => storage.List(), () => _ = storage.FreeBytes, storage.SyncDirectory,
            ];
            Assert.All(calls, call =>
            {
                long before = _nowMicros;
                call();
                Assert.True(_nowMicros > before);
                Assert.Null(monitor.Oldest);
            });
        }

        long unwatched = _nowMicros;
        storage.SyncDirectory();
        folder.Delete(recursive: true);
        Assert.Equal(unwatched, _nowMicros);
    }
}
