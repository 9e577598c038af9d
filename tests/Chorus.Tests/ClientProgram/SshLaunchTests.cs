using System.Runtime.Versioning;
using Chorus.Client.Cluster;
using Chorus.Common.Hosting;
using Chorus.Common.Log;

namespace Chorus.Tests.ClientProgram;

/// <summary><c>Client cluster</c> and its scripts on a stopped cluster, with stand-ins for ssh and Kvstore.</summary>
[UnsupportedOSPlatform("windows")]
public sealed class SshLaunchTests : IDisposable
{
    private const string Ssh = """
        cd "$(dirname "$0")" || exit 1
        [ "$1" != -G ] || exec cat settings
        echo "$*" >>calls
        case " $* " in *' down '*) exit 255 ;; esac
        while [ "$1" != alpha ]; do shift; done
        shift
        printf 'Welcome'
        PATH=$PWD:$PATH XDG_STATE_HOME=$PWD/state exec sh -c "$*"
        """;

    private const string Kvstore = """
        case $* in
          -help | -version) echo -check-flags ;;
          -check-flags*-snapshto*) echo 'error: unknown flag' >&2; exit 2 ;;
          *) echo "flags: $*" ;;
        esac
        """;

    private readonly ProgramRun _program = new();
    private readonly ClusterFolder _folder;
    private readonly ClusterPlan _plan;

    public SshLaunchTests()
    {
        WriteScript("ssh", Ssh);
        WriteScript("programs/Kvstore", Kvstore);
        File.WriteAllText(PathOf("programs/Kvstore.dll"), "");
        File.WriteAllText(PathOf("settings"), "");
        _program.Set("PATH", _program.Folder);
        _folder = new ClusterFolder(PathOf("prod"));
        // Nothing listens at this address, and the ports are those of no other test.
        var request = new BootRequest(2) { On = "ssh:hosts", Hosts = [new("alpha", "127.0.0.77")], Port = 1_470 };
        _plan = request.NewPlan() with { HasFormed = true, Programs = PathOf("programs") };
        new ClusterKeys(_folder.Keys).EnsureAll(_plan);
        _folder.Write(_plan);
    }

    public void Dispose() => _program.Dispose();

    [Theory]
    [InlineData("", 1)]
    [InlineData("controlpath /own\n", 0)]
    public void A_command_shares_one_connection_unless_the_user_does(string settings, int sockets)
    {
        File.WriteAllText(PathOf("settings"), settings);

        Assert.Equal(0, Run("shutdown"));

        string options = Assert.Single(File.ReadLines(PathOf("calls")).Distinct());
        string[] paths = [.. options.Split("ControlPath=").Skip(1).Select(rest => rest.Split(' ')[0])];
        Assert.Equal(sockets, paths.Length);
        Assert.DoesNotContain(paths, path => Directory.Exists(Path.GetDirectoryName(path)));
    }

    [Fact]
    public void A_mistyped_flag_changes_neither_the_plan_nor_the_machine()
    {
        StoreIdentity("node0", Guid.NewGuid());

        Assert.Equal(1, Run("upgrade -set snapshto=4G"));

        Assert.Contains("node0 on alpha would not start: error: unknown flag", _program.Error);
        Assert.Equal(PlanText.Of(_plan), File.ReadAllText(_folder.PathOf("plan")));
        Assert.Equal(
            [PathOf("chorus-launch/node0"), PathOf("chorus-launch/programs")],
            Directory.GetFileSystemEntries(PathOf("chorus-launch")).Order());
    }

    [Fact]
    public void Boot_starts_neither_a_former_member_nor_a_group_that_has_not_joined()
    {
        _folder.Write(_plan.WithNewGroup(1, []).WithStanding(ServerProcess.Node(0), ServerStanding.Outside));
        StoreIdentity("node1", Guid.NewGuid());

        Assert.Equal(1, Run("boot 1"));

        Assert.Contains("node1 has ended", _program.Error);
        Assert.Equal([PathOf("chorus-launch/node1.log")], Directory.GetFiles(PathOf("chorus-launch"), "*.log"));
    }

    [Fact]
    public void Boot_without_any_data_starts_a_former_member_too()
    {
        _folder.Write(_plan.WithStanding(ServerProcess.Node(0), ServerStanding.Outside));

        Assert.Equal(1, Run("boot 2"));

        Assert.Equal(2, Directory.GetFiles(PathOf("chorus-launch"), "*.log").Length);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void An_old_copy_of_the_folder_is_refused_even_from_before_revisions(int revisions)
    {
        Assert.Equal(0, Run("push"));
        Assert.Equal(0, Run("admit shop -role writer"));
        string file = _folder.PathOf(FolderRevisions.FileName);
        File.WriteAllLines(file, File.ReadAllLines(file)[..revisions]);

        Assert.Equal(1, Run("upgrade"));
        Assert.Contains("out of date", _program.Error);
    }

    [Fact]
    public void An_equal_copy_of_a_folder_from_before_revisions_stays_usable()
    {
        Assert.Equal(0, Run("push"));
        File.Delete(_folder.PathOf(FolderRevisions.FileName));

        Assert.Equal(0, Run("push"));
    }

    [Fact]
    public void A_copy_that_lacks_the_change_of_the_first_revision_is_refused()
    {
        Assert.Equal(0, Run("admit shop -role writer"));
        File.Delete(_folder.PathOf(FolderRevisions.FileName));
        File.Delete(new ClusterKeys(_folder.Keys).TokenOf("shop"));

        Assert.Equal(1, Run("push"));
        Assert.Contains("out of date", _program.Error);
    }

    [Theory]
    [InlineData("boot 2")]
    [InlineData("launch 0")]
    [InlineData("upgrade")]
    public void Founders_do_not_start_without_their_volumes(string command)
    {
        ShutDownOnVolume("node0", "node1");
        Wipe("node0", "node1");
        Mount("/");
        // An earlier start without the volume has left this, and a further shutdown must not forget the volume.
        StoreIdentity("node1", Guid.Empty);
        Assert.Equal(0, Run("shutdown"));

        Assert.Equal(1, Run(command));
        Assert.Contains("node0 on alpha had its data on /mnt/my data", _program.Error);
        Assert.Empty(Directory.GetFiles(PathOf("chorus-launch"), "*.log"));

        // The server's own mark would refuse a second time.
        string mark = PathOf("state/chorus/volumes/mark");
        Directory.CreateDirectory(Path.GetDirectoryName(mark)!);
        File.WriteAllText(mark, $"data {MountPoints.Resolve(PathOf("chorus-launch/node0"))}\n");
        Directory.Delete(_folder.PathOf("volumes"), recursive: true);
        AssertStarts("boot 2", foundsAnew: true);
        Assert.False(File.Exists(mark));
    }

    [Theory]
    [InlineData("launch 0")]
    [InlineData("upgrade")]
    public void Only_boot_founds_a_cluster_on_new_disks(string command)
    {
        ShutDownOnVolume("node0", "node1");
        Wipe("node0", "node1");

        Assert.Equal(1, Run(command));
        Assert.Contains("boot -from", _program.Error);
        Assert.Empty(Directory.GetFiles(PathOf("chorus-launch"), "*.log"));
    }

    [Fact]
    public void An_empty_founder_only_joins_while_another_founder_cannot_be_asked()
    {
        _folder.Write(_plan.With(new PlannedServer(ServerProcess.Node(1), new("down", "127.0.0.78"), 1)));

        AssertStarts("launch 0", foundsAnew: false);
        Assert.DoesNotContain("-peer", File.ReadAllText(PathOf("chorus-launch/node0.log")));
    }

    [Theory]
    [InlineData("node2")]
    [InlineData("log0")]
    public void Wiped_founders_do_not_begin_anew_while_the_volume_of_another_server_is_missing(string server)
    {
        _folder.Write(_plan.With(ServerProcess.Node(2)).With(ServerProcess.Logger(0)));
        ShutDownOnVolume("node0", "node1", "node2");
        Wipe("node0", "node1", "node2");
        File.WriteAllText(_folder.PathOf($"volumes/{server}"), "/mnt/history\n");

        Assert.Equal(1, Run("boot 3"));
        Assert.Contains($"{server} on alpha had its data on /mnt/history", _program.Error);
    }

    [Fact]
    public void The_volume_on_which_a_cluster_has_begun_anew_is_known_without_a_shutdown()
    {
        Mount("/mnt/my data");
        AssertStarts("boot 2", foundsAnew: true);
        Mount("/");

        Assert.Equal(1, Run("boot 2"));
        Assert.Contains("had its data on /mnt/my data", _program.Error);
    }

    [Fact]
    public void A_cluster_that_was_killed_and_wiped_begins_anew()
    {
        ShutDownOnVolume("node0", "node1");
        File.WriteAllText(PathOf("chorus-launch/node1.pid"), "");
        Wipe("node0", "node1");

        AssertStarts("boot 2", foundsAnew: true);
    }

    [Fact]
    public void A_cluster_that_was_shut_down_and_wiped_begins_anew()
    {
        ShutDownOnVolume("node0", "node1");
        Directory.Delete(PathOf("chorus-launch"), recursive: true);

        AssertStarts("boot 2", foundsAnew: true);
    }

    [Fact]
    public void A_wiped_cluster_begins_anew_on_a_further_disk()
    {
        ShutDownOnVolume("node0", "node1");
        Wipe("node0", "node1");
        Mount("/mnt/my data/disk");

        AssertStarts("boot 2", foundsAnew: true);
    }

    [Fact]
    public void An_empty_founder_is_not_launched_before_a_later_node_that_has_data()
    {
        _folder.Write(_plan.With(ServerProcess.Node(2)));
        ShutDownOnVolume("node0", "node1", "node2");
        Wipe("node0", "node1");

        Assert.Equal(1, Run("launch 0"));
        Assert.Contains("First launch the nodes that have data: node2", _program.Error);
        Assert.False(File.Exists(PathOf("chorus-launch/node0.log")));
        AssertStarts("launch 2", foundsAnew: false);
    }

    [Fact]
    public void An_empty_founder_is_not_launched_while_a_later_node_cannot_be_asked()
    {
        _folder.Write(_plan.With(new PlannedServer(ServerProcess.Node(2), new("down", "127.0.0.78"), 2)));

        Assert.Equal(1, Run("launch 0"));
        Assert.Contains("First launch the nodes that have data: node2", _program.Error);
        Assert.False(File.Exists(PathOf("chorus-launch/node0.log")));
    }

    [Theory]
    [InlineData("boot 3")]
    [InlineData("upgrade")]
    public void Empty_founders_can_only_join_a_later_node_that_has_data(string command)
    {
        _folder.Write(_plan.With(ServerProcess.Node(2)));
        ShutDownOnVolume("node0", "node1", "node2");
        Wipe("node0", "node1");
        // An earlier attempt to join leaves files, but no data.
        StoreIdentity("node1", Guid.Empty);

        AssertStarts(command, foundsAnew: false);

        foreach (string node in (string[])["node0", "node1"])
        {
            string flags = File.ReadAllText(PathOf($"chorus-launch/{node}.log"));
            Assert.Contains("-join 127.0.0.77:3472", flags);
            Assert.DoesNotContain("-peer", flags);
        }
    }

    [Fact]
    public void One_founder_with_data_is_enough_even_on_another_volume()
    {
        ShutDownOnVolume("node0", "node1");
        Wipe("node0");
        Mount("/");

        AssertStarts("boot 2", foundsAnew: false);
    }

    [Theory]
    [InlineData("node2")]
    [InlineData("g1-node0")]
    public void The_data_of_a_later_node_or_group_does_not_stand_for_that_of_the_founders(string other)
    {
        _folder.Write(_plan.With(ServerProcess.Node(2)).WithNewGroup(1, []) with { JoinedGroups = 1 });
        ShutDownOnVolume("node0", "node1", other);
        Wipe("node0", "node1");
        Mount("/");

        Assert.Equal(1, Run("boot 3"));
        Assert.Contains("had its data on", _program.Error);
    }

    [Fact]
    public void Half_a_key_is_left_to_the_logger_which_needs_none_without_a_bucket()
    {
        File.WriteAllText(PathOf("bucket.env"), "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=\n");

        Assert.Equal(2, Run("upgrade -logger-env bucket.env"));
        Assert.Contains("applies only to a cluster that is booted with -on systemd", _program.Error);
    }

    [Fact]
    public async Task An_interrupted_restore_leaves_no_copy_of_the_backup()
    {
        Directory.CreateDirectory(PathOf("backup"));
        File.WriteAllText(PathOf("backup/snapshot"), "data");
        string copy = PathOf("chorus-launch/node0.restore-source");
        using var stop = new CancellationTokenSource();
        void InterruptAfterCopy(string step)
        {
            if (File.Exists($"{copy}/snapshot"))
                stop.Cancel();
        }
        var context = new LaunchContext(_folder, _ => _program.Folder, InterruptAfterCopy, Assert.Fail, stop.Token);
        await using ClusterTarget target = context.TargetOf(_plan);

        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => target.RestoreAsync(_plan, new BootRestore(PathOf("backup"), Cluster: null, To: null)));

        await context.Connections.CloseAsync();
        Assert.False(Directory.Exists(copy));
    }

    private void AssertStarts(string command, bool foundsAnew)
    {
        // The stand-in for Kvstore exits at once.
        Assert.Equal(1, Run(command));
        Assert.Contains("has ended", _program.Error);
        Assert.Equal(foundsAnew, _program.Error.Contains("so they found a new", StringComparison.Ordinal));
    }

    private void ShutDownOnVolume(params string[] nodes)
    {
        Mount("/mnt/my data");
        foreach (string node in nodes)
            StoreIdentity(node, Guid.AllBitsSet);
        Assert.Equal(0, Run("shutdown"));
    }

    private void Mount(string point) => WriteScript("df", $"echo Filesystem; echo '/dev/vdb 10 1 9 10% {point}'");

    private void StoreIdentity(string node, Guid cluster)
    {
        var identity = new NodeIdentity(node, 1, cluster, "", IsFounder: true, DateTime.UnixEpoch);
        Directory.CreateDirectory(PathOf($"chorus-launch/{node}"));
        File.WriteAllText(PathOf($"chorus-launch/{node}/node"), identity.Encode());
    }

    private void Wipe(params string[] nodes)
    {
        foreach (string node in nodes)
            Directory.Delete(PathOf($"chorus-launch/{node}"), recursive: true);
    }

    private int Run(string line) => _program.Run(["cluster", "-dir", "prod", .. line.Split(' ')]);

    private string PathOf(string name) => Path.Combine(_program.Folder, name);

    private void WriteScript(string name, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(PathOf(name))!);
        File.WriteAllText(PathOf(name), $"#!/bin/sh\n{text}\n");
        File.SetUnixFileMode(PathOf(name), UnixFileMode.UserRead | UnixFileMode.UserExecute);
    }
}
