using Chorus.Common.Store;

namespace Chorus.Tests.Kafka;

/// <summary>The memory that transactions may take, while they are open and while they wait for the disk.</summary>
public sealed class TransactionLimitTests
{
    private const long MiB = 1 << 20;

    [Theory]
    [InlineData(4096, 0, 1024)]
    [InlineData(256, 64, 64)]
    [InlineData(128, 0, 48)]
    public void One_transaction_can_hold_64_MiB_if_there_is_room(long quota, long keys, long limit) =>
        Assert.Equal(limit * MiB, TransactionMemory.Of(quota * MiB, keys * MiB, chosenBytes: null).OneBytes);

    [Fact]
    public void The_flag_leaves_room_for_keys_and_for_an_unwritten_commit()
    {
        var limits = TransactionMemory.Of(1000 * MiB, 200 * MiB, chosenBytes: 1000 * MiB);

        Assert.Equal(600 * MiB, limits.AllBytes);
        Assert.True(limits.FitsBesideCommit(200 * MiB, 400 * MiB, unwrittenBytes: 400 * MiB));
        Assert.False(limits.FitsBesideCommit(200 * MiB, 401 * MiB, unwrittenBytes: 400 * MiB));
        Assert.True(limits.FitsBesideCommit(MiB, 401 * MiB, unwrittenBytes: 400 * MiB));
    }

    [Fact]
    public void A_large_commit_holds_up_only_large_ones_and_its_allowance_ends_under_load()
    {
        var limits = new BacklogLimits(cacheBytes: 64);
        limits.NoteCommit(1000);
        limits.NoteBacklog(1000);

        Assert.Equal((1032, 1032, 32), (limits.PublishBytes, limits.ForCommit(16), limits.ForCommit(17)));
        Assert.True(limits.PublishBytes + 16 < limits.ApplyBytes);

        limits.NoteWritten(1000);
        limits.NoteCommit(16);
        limits.NoteBacklog(48);
        Assert.Equal(32, limits.PublishBytes);
    }
}
