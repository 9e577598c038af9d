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
        shortage.Maintain();
        Assert.Equal(0, shortage.Of(1L << 30));
        Assert.False(shortage.HasDeleted);
        Assert.Equal(2L << 30, shortage.Of(3L << 30));
        shortage.Maintain();

        Assert.True(new DiskShortage("log0", storage, NullLogger.Instance).HasDeleted);
        storage.Delete(LoggerStatus.DeletionMark);
        Assert.False(shortage.HasDeleted);
    }

    [LinuxFact]
    public void Nothing_is_deleted_while_another_folder_shares_the_message_files()
    {
        using var folder = new TemporaryDirectory();
        string own = Path.Combine(Directory.CreateDirectory(Path.Combine(folder.Path, "topics")).FullName, "file");
        string inherited = Path.Combine(folder.Path, "inherited");
        File.WriteAllText(own, "messages");
        Assert.Equal(LinkOutcome.Created, LibC.Link(own, inherited));
        var shortage = new DiskShortage("log0", new PosixStorage(folder.Path), NullLogger.Instance);
        shortage.Observe(baseFailures: 1_000_000_000);

        Assert.Equal(0, shortage.Of(3L << 30));
        shortage.Maintain();
        Assert.Equal(0, shortage.Of(3L << 30));

        File.Delete(inherited);
        shortage.Maintain();
        Assert.Equal(2L << 30, shortage.Of(3L << 30));
    }
}
