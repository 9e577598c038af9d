using System.Diagnostics;
using System.Text;
using Chorus.Common.Log;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Tests.Log;

public sealed class NodeDirectoryTests : IDisposable
{
    private readonly TemporaryDirectory _temporary = new();

    private string Data => Path.Combine(_temporary.Path, "data", "n1");

    public void Dispose() => _temporary.Dispose();

    [Fact]
    public void A_directory_keeps_its_identity()
    {
        ulong incarnation;
        using (NodeDirectory made = NodeDirectory.Open(Data, "n1"))
        {
            Assert.NotEqual(0ul, made.Incarnation);
            Assert.Equal(Guid.Empty, made.ClusterId);
            incarnation = made.Incarnation;
            made.SetCluster(LogTestOptions.Cluster, "preload 10,128");
        }
        using NodeDirectory again = NodeDirectory.Open(Data, "n1");
        Assert.Equal(incarnation, again.Incarnation);
        Assert.Equal(LogTestOptions.Cluster, again.ClusterId);
        Assert.Equal("preload 10,128", again.StateBase);
        again.CheckCluster(LogTestOptions.Cluster);
        Assert.Throws<NodeDirectoryException>(() => again.CheckCluster(Guid.NewGuid()));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_replica_and_an_observer_never_go_on_with_each_others_folder(bool isObserver)
    {
        using (NodeDirectory made = NodeDirectory.Open(Data, "n1", isObserver))
            made.SetCluster(LogTestOptions.Cluster);
        using (NodeDirectory again = NodeDirectory.Open(Data, "n1", isObserver))
            Assert.Equal(isObserver, again.Identity.IsObserver);
        var error = Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1", !isObserver));
        Assert.Contains(isObserver ? "log folder of observer 'n1'" : "replica 'n1'",
            error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Two_directories_have_different_incarnations()
    {
        using NodeDirectory one = NodeDirectory.Open(Data, "n1");
        using NodeDirectory two = NodeDirectory.Open(Data + "x", "n1");
        Assert.NotEqual(one.Incarnation, two.Incarnation);
    }

    [Fact]
    public void A_directory_in_use_is_refused_and_names_the_process()
    {
        using NodeDirectory first = NodeDirectory.Open(Data, "n1");
        var error = Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1"));
        Assert.Contains($"in use by process {Environment.ProcessId}", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_directory_in_use_is_refused_to_whoever_removes_its_lock()
    {
        using (NodeDirectory first = NodeDirectory.Open(Data, "n1"))
        {
            File.Delete(Path.Combine(Data, "lock"));
            for (int attempt = 0; attempt < 2; attempt++)
            {
                var error = Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1"));
                Assert.Contains($"in use by process {Environment.ProcessId}", error.Message, StringComparison.Ordinal);
            }
        }
        NodeDirectory.Open(Data, "n1").Dispose();
    }

    [Fact]
    public void A_node_starts_in_a_directory_that_whoever_starts_it_has_locked()
    {
        Directory.CreateDirectory(Data);
        using SafeFileHandle wrapper = LibC.OpenDirectory(Data);
        Assert.Equal(0, LibC.Lock(wrapper));
        for (int start = 0; start < 2; start++)
        {
            using NodeDirectory directory = NodeDirectory.Open(Data, "n1");
            Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1"));
        }
    }

    [Fact]
    public void A_file_that_the_system_does_not_lock_is_refused_unless_a_variable_allows_it()
    {
        const int noLocks = 37;
        string path = Path.Combine(_temporary.Path, "lock");
        var error = Assert.Throws<NodeDirectoryException>(() => FileLock.TryTake(path, _ => noLocks));
        Assert.Contains(path, error.Message, StringComparison.Ordinal);
        Assert.Contains("error 37", error.Message, StringComparison.Ordinal);
        Assert.Contains($"{FileLock.Variable}=1", error.Cure, StringComparison.Ordinal);
        Environment.SetEnvironmentVariable(FileLock.Variable, "1");
        try
        {
            using FileLock? allowed = FileLock.TryTake(path, _ => noLocks);
            Assert.False(allowed!.IsHeld);
        }
        finally
        {
            Environment.SetEnvironmentVariable(FileLock.Variable, null);
        }
        // Refused or given back, the file is free.
        using FileLock? free = FileLock.TryTake(path);
        Assert.True(free!.IsHeld);
        Assert.Null(FileLock.TryTake(path));
    }

    [Fact]
    public void A_second_process_is_kept_out_where_its_runtime_locks_no_files()
    {
        using (NodeDirectory made = NodeDirectory.Open(Data, "n1"))
        {
            using var second = new ReplicaProcess("n1", Data);
            second.Start(("DOTNET_SYSTEM_IO_DISABLEFILELOCKING", "1"));
            Waiting.Until(() => second.HasWarnedOf("in use by process"), "the second process is refused");
        }
    }

    [Fact]
    public void A_directory_is_free_after_it_was_closed()
    {
        NodeDirectory first = NodeDirectory.Open(Data, "n1");
        first.Dispose();
        first.Dispose();
        NodeDirectory.Open(Data, "n1").Dispose();
    }

    [Fact]
    public async Task A_directory_is_free_at_once_although_child_processes_are_starting()
    {
        NodeDirectory.Open(Data, "n1").Dispose();
        Task children = Task.Run(() =>
        {
            for (int i = 0; i < 50; i++)
            {
                using Process child = Process.Start("true");
                child.WaitForExit();
            }
        });
        do
        {
            using FileLock? taken = FileLock.TryTake(Path.Combine(Data, "lock"));
            Assert.NotNull(taken);
            Assert.True(taken.TryTakeFolder(Data));
        }
        while (!children.IsCompleted);
        await children;
    }

    [Fact]
    public void The_directory_of_another_node_is_refused()
    {
        NodeDirectory.Open(Data, "n1").Dispose();
        var error = Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n2"));
        Assert.Contains("belongs to node 'n1'", error.Message, StringComparison.Ordinal);
        Assert.Contains("-id n1", error.Cure, StringComparison.Ordinal);
    }

    [Fact]
    public void A_newer_format_is_refused_with_the_cure()
    {
        NodeDirectory.Open(Data, "n1").Dispose();
        const string text = "chorus node\nformat 2\nwhatever\n";
        string crc = $"crc {Crc32C.Compute(Encoding.UTF8.GetBytes(text)):x8}\n";
        File.WriteAllText(Path.Combine(Data, "node"), text + crc);
        var error = Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1"));
        Assert.Contains("made by a newer Chorus", error.Message, StringComparison.Ordinal);
        Assert.Contains("Install", error.Cure, StringComparison.Ordinal);
    }

    [Fact]
    public void A_directory_of_a_cluster_has_a_hard_state_before_it_names_the_cluster()
    {
        using NodeDirectory made = NodeDirectory.Open(Data, "n1");
        Assert.False(made.Storage.Exists(HardStateFile.Name));
        made.SetCluster(LogTestOptions.Cluster);
        Assert.True(made.Storage.Exists(HardStateFile.Name));
        made.Storage.Delete(HardStateFile.Name);
        var opening = new LogOpening { ClusterId = LogTestOptions.Cluster, HasHardState = true };
        Assert.Throws<LogCorruptionException>(() => RecordLog.TryOpen(
            made.Storage, new InlineDiskExecutor(), new LogOptions(), opening, out _));
    }

    [Fact]
    public void A_read_only_file_system_is_told_from_other_failures()
    {
        Assert.True(PosixStorage.IsReadOnly(new IOException("Read-only file system", 30)));
        Assert.False(PosixStorage.IsReadOnly(new IOException("No space left on device", 28)));
    }

    [Fact]
    public void A_damaged_identity_is_corruption()
    {
        NodeDirectory.Open(Data, "n1").Dispose();
        string path = Path.Combine(Data, "node");
        string text = File.ReadAllText(path);
        for (int i = 0; i < text.Length; i++)
        {
            char[] changed = text.ToCharArray();
            changed[i] ^= (char)1;
            File.WriteAllText(path, new string(changed));
            // Of the format, too: a newer version would have written another checksum.
            Assert.Throws<LogCorruptionException>(() => NodeDirectory.Open(Data, "n1"));
        }
    }

    [Fact]
    public void An_identity_that_is_gone_is_corruption_like_one_that_is_damaged()
    {
        using (NodeDirectory made = NodeDirectory.Open(Data, "n1"))
            made.SetCluster(LogTestOptions.Cluster);
        File.Delete(Path.Combine(Data, "node"));
        var error = Assert.Throws<LogCorruptionException>(() => NodeDirectory.Open(Data, "n1"));
        Assert.Contains("join again with an empty one", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_link_that_leads_nowhere_is_named()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Data)!);
        string target = Path.Combine(_temporary.Path, "disk2");
        Directory.CreateSymbolicLink(Data, target);
        var error = Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1"));
        Assert.Contains($"a symbolic link to {target}, which does not exist", error.Message, StringComparison.Ordinal);
        Directory.CreateDirectory(target);
        NodeDirectory.Open(Data, "n1").Dispose();
    }

    [Fact]
    public void A_directory_with_other_files_is_refused()
    {
        Directory.CreateDirectory(Data);
        File.WriteAllText(Path.Combine(Data, "holiday.jpg"), "");
        var error = Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1"));
        Assert.Contains("holiday.jpg", error.Message, StringComparison.Ordinal);
        Assert.False(File.Exists(Path.Combine(Data, "node")));
    }

    [Fact]
    public void A_file_in_place_of_the_directory_is_refused()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Data)!);
        File.WriteAllText(Data, "");
        Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(Data, "n1"));
    }

    [Fact]
    public void The_log_of_a_directory_is_empty_until_a_record_is_durable()
    {
        using NodeDirectory directory = NodeDirectory.Open(Data, "n1");
        Assert.True(directory.IsLogEmpty);
        using var driver = new LogDriver(directory.Storage);
        driver.Save(1);
        Assert.True(driver.Settle());
        Assert.True(directory.IsLogEmpty);
        driver.Append(1, "x");
        Assert.True(driver.Settle());
        Assert.False(directory.IsLogEmpty);
    }
}
