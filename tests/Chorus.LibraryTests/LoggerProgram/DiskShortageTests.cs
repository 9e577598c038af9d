using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Chorus.Tests.Log;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.LoggerProgram;

public sealed class DiskShortageTests
{
    [Fact]
    public void Room_is_made_for_a_snapshot_and_that_is_reported_until_the_mark_is_removed()
    {
        using var folder = new TemporaryDirectory();
        var storage = new PosixStorage(folder.Path);
        var shortage = new DiskShortage("log0", storage, NullLogger.Instance);

        shortage.Observe(baseFailures: 1_000_000_000);
        Assert.Equal(0, shortage.Of(1L << 30));
        Assert.False(shortage.HasDeleted);
        Assert.Equal(2L << 30, shortage.Of(3L << 30));
        shortage.Maintain();

        Assert.True(new DiskShortage("log0", storage, NullLogger.Instance).HasDeleted);
        storage.Delete(LoggerStatus.DeletionMark);
        Assert.False(shortage.HasDeleted);
    }
}
