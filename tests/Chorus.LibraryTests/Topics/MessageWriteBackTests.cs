using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Tests.Log;

namespace Chorus.Tests.Topics;

public sealed class MessageWriteBackTests : IDisposable
{
    private const int StepBytes = 100;

    private readonly MessageDisk _files = new(new MemoryStorage());
    private readonly TopicDisk _disk = new(new InlineDiskExecutor());
    private readonly ExtentWriter _writer;
    private readonly MessageWriteBack _writeBack;

    public MessageWriteBackTests()
    {
        _writer = new ExtentWriter(_files, openMax: 1_000);
        _writeBack = new MessageWriteBack(_writer.Files, _disk, StepBytes);
    }

    private long DirtyBytes => _files.DirtyBytes.Values.Sum();

    public void Dispose() => _writer.Dispose();

    [Fact]
    public void A_small_backlog_goes_in_steps_with_pauses_and_the_oldest_file_first()
    {
        Write(files: 4, StepBytes);

        Assert.Equal([300, 300, 200, 100, 100], ((int[])[0, 9, 10, 20, 30]).Select(DirtyBytesAfterRound));
        Assert.Equal([KeyOf(3).FileName], _files.DirtyBytes.Keys);
    }

    [Theory]
    [InlineData(true, 17)]
    [InlineData(false, 32)]
    public void A_large_backlog_is_bounded_at_once_and_each_file_is_still_synced(bool canStartWriteBack, int stepsMax)
    {
        _files.CanStartWriteBack = canStartWriteBack;

        Write(files: 50, 4 * StepBytes);

        Assert.InRange(DirtyBytes, (stepsMax - 4) * StepBytes, stepsMax * StepBytes);
        Assert.Equal(canStartWriteBack, _files.Syncs == 0);
        _writer.Sync();
        Assert.Equal(50, _files.Syncs);
    }

    [Fact]
    public void Many_files_with_few_bytes_wait_for_more()
    {
        Write(files: 500, bytes: 5);

        Assert.Equal(2_500, DirtyBytesAfterRound(0));
    }

    [Fact]
    public void A_deleted_file_is_not_written_back()
    {
        Write(files: 2, StepBytes);
        _writer.Delete(KeyOf(0));

        Assert.Equal(2 * StepBytes, DirtyBytesAfterRound(0));
    }

    [Fact]
    public void A_failed_write_back_stops_the_replica_and_no_later_sync_succeeds()
    {
        Write(files: 2, StepBytes);
        _files.SyncError = new IOException("Input/output error");

        Assert.Throws<ReplicaStoppedException>(() => DirtyBytesAfterRound(0));
        Assert.Throws<IOException>(_writer.Sync);
    }

    [Fact]
    public void A_real_file_is_written_back_and_continued()
    {
        using var folder = TemporaryDirectory.OnDisk();
        using var writer = new ExtentWriter(new PosixStorage(folder.Path));
        writer.Write(KeyOf(0), 0, "first"u8);

        writer.Files.WriteBackOldest();

        Assert.Equal(0, writer.Files.Dirty.Bytes);
        Assert.True(writer.Write(KeyOf(0), 5, " second"u8));
        writer.Sync();
        Assert.Equal("first second", File.ReadAllText(Path.Combine(folder.Path, KeyOf(0).FileName)));
    }

    private static ExtentKey KeyOf(int partition) => new(1, partition, 0);

    private void Write(int files, int bytes)
    {
        for (int partition = 0; partition < files; partition++)
            _writer.Write(KeyOf(partition), 0, new byte[bytes]);
        _writeBack.Limit();
    }

    private long DirtyBytesAfterRound(int atMs)
    {
        _writeBack.Work(1_000L * atMs);
        _disk.Work();
        return DirtyBytes;
    }
}
