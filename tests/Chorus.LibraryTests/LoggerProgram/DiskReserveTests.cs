using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Tests.LoggerProgram;

public sealed class DiskReserveTests
{
    private const long MiB = 1 << 20;

    [Theory]
    [InlineData(120 * MiB, 0)]
    [InlineData(600 * MiB, 300 * MiB)]
    [InlineData(100_000 * MiB, 512 * MiB)]
    public void The_reserve_covers_that_of_a_replica_on_every_disk_that_has_room_for_one(long disk, long reserve) =>
        Assert.Equal(reserve, DiskReserve.BytesFor(disk));

    [Fact]
    public void A_log_leaves_the_reserve_free_and_resumes_when_there_is_room()
    {
        var storage = new MemoryStorage(capacityBytes: 20 * MiB);
        var options = new LogOptions
        {
            SegmentSizeBytes = MiB,
            PayloadBytesMax = 100_000,
            FreeBytesMin = () => 16 * MiB,
        };
        using RecordLog log = RecordLog.Open(storage, new InlineDiskExecutor(), options, Guid.NewGuid());
        log.SaveHardState(new HardState(new Term(1), NodeId.None, LogIndex.Zero));
        long nowMicros = 0;
        void Fill()
        {
            for (int round = 0; round < 500; round++)
            {
                if (log.HasRoom(60_000))
                    log.Append(new Term(1), RecordKind.Command, 1, new byte[50_000]);
                log.Flush();
                while (log.TryTakeCompletion(out LogCompletion completion))
                    Assert.Null(completion.Error);
                log.MaintainRoom(nowMicros += 100_000);
            }
        }

        Fill();
        LogIndex stoppedAt = log.DurableIndex;
        Assert.True(log.IsDiskFull);
        Assert.InRange(storage.FreeBytes, 16 * MiB, 17 * MiB);

        storage.CapacityBytes += 4 * MiB;
        Fill();
        Assert.True(log.DurableIndex > stoppedAt);
        Assert.Equal(1ul, log.FirstIndex.Value);
    }
}
