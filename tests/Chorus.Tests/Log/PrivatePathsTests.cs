using System.Runtime.Versioning;
using Chorus.Client.Commands;
using Chorus.Common.Backup;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;

namespace Chorus.Tests.Log;

/// <summary>Who may read the folders and files that hold users' data.</summary>
[SupportedOSPlatform("linux")]
public sealed class PrivatePathsTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [LinuxTheory]
    [InlineData("755", "700", "600")]
    [InlineData("2755", "2750", "640")]
    public void New_data_is_closed_except_to_the_group_of_a_shared_folder(string parent, string folder, string file)
    {
        File.SetUnixFileMode(_folder.Path, Mode(parent));

        NodeDirectory.Open(In("backup") + "/", "a").Dispose();
        new Daemon("a", In("server"), verbose: false, quiet: true, LogForm.Text).Dispose();
        Export(In("export"));

        // The umask may take more away.
        File.WriteAllText(In("plain"), "");
        UnixFileMode masked = File.GetUnixFileMode(In("plain")).HasFlag(UnixFileMode.GroupRead) ? 0 : Mode("070");
        Assert.Equal(Mode(folder) & ~masked, File.GetUnixFileMode(In("backup")));
        Assert.Equal(Mode(folder) & ~masked, File.GetUnixFileMode(In("server")));
        Assert.Equal(Mode(file) & ~masked, File.GetUnixFileMode(In("export")));
    }

    [LinuxTheory]
    [InlineData("755", "700")]
    [InlineData("777", "700")]
    [InlineData("2755", "2750")]
    [InlineData("750", "750")]
    public void A_folder_that_exists_is_closed_but_stays_shared_with_a_chosen_group(string before, string after)
    {
        foreach (string name in (string[])["data", "restored"])
            File.SetUnixFileMode(Directory.CreateDirectory(In(name)).FullName, Mode(before));

        NodeDirectory.Open(In("data"), "a").Dispose();
        new NewFolder(In("restored"), "-data").Build(path => NodeDirectory.Open(path, "a").Dispose());

        Assert.Equal(Mode(after), File.GetUnixFileMode(In("data")));
        Assert.Equal(Mode(after), File.GetUnixFileMode(In("restored")));
    }

    [LinuxFact]
    public void A_folder_that_is_named_by_mistake_keeps_its_mode()
    {
        File.SetUnixFileMode(_folder.Path, Mode("755"));
        File.WriteAllText(In("notes.txt"), "");

        new Daemon("a", _folder.Path, verbose: false, quiet: true, LogForm.Text).Dispose();
        Assert.Throws<NodeDirectoryException>(() => NodeDirectory.Open(_folder.Path, "a"));

        Assert.Equal(Mode("755"), File.GetUnixFileMode(_folder.Path));
    }

    [LinuxTheory]
    [InlineData("644", "600")]
    [InlineData("640", "640")]
    public void An_export_does_not_inherit_a_mode_that_is_open_to_all(string before, string after)
    {
        File.WriteAllText(In("export"), "yesterday");
        File.SetUnixFileMode(In("export"), Mode(before));

        Export(In("export"));

        Assert.Equal(Mode(after), File.GetUnixFileMode(In("export")));
    }

    [LinuxTheory]
    [InlineData("export")]
    [InlineData("link")]
    public void An_export_closes_a_file_that_it_fills_in_place(string name)
    {
        File.WriteAllText(In("export"), "");
        File.SetUnixFileMode(In("export"), Mode("644"));
        File.CreateSymbolicLink(In("link"), In("export"));

        Export(In(name));

        Assert.Equal(Mode("600"), File.GetUnixFileMode(In("export")));
    }

    [LinuxFact]
    public void An_export_leaves_the_mode_of_a_pipe_as_it_is()
    {
        System.Diagnostics.Process.Start("mkfifo", ["-m", "666", In("pipe")]).WaitForExit();
        using var reader = new FileStream(In("pipe"), FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);

        Export(In("pipe"));

        Assert.Equal(Mode("666"), File.GetUnixFileMode(In("pipe")));
    }

    [LinuxFact]
    public void Data_in_a_folder_that_may_hold_other_things_is_closed_file_by_file()
    {
        File.SetUnixFileMode(_folder.Path, Mode("755"));
        AppliedLog.Open(new KvStateMachine(), _folder.Path, "a", startsAnew: true).Dispose();
        string earlier = Assert.Single(Directory.GetFiles(_folder.Path, "a-applied-*"));
        File.SetUnixFileMode(earlier, Mode("644"));

        AppliedLog.Open(new KvStateMachine(), _folder.Path, "a", startsAnew: true).Dispose();
        using var disk = new ProgramProcess("DiskStorage");
        int[] ports = FreePorts.Take(4);
        disk.Launch(
        [
            "-id", "a", "-data", In("data"), "-file", In("slots"), "-slots", "10", "-port", $":{ports[0]}",
            "-raft", $":{ports[1]}", "-hrecov", $":{ports[2]}", "-feed", $":{ports[3]}",
        ]);
        Waiting.Until(() => Directory.GetFiles(_folder.Path, "slots.j*").Length == 2, "the journals are made");
        disk.Kill();

        string[] files =
            [.. Directory.GetFiles(_folder.Path, "a-applied-*"), .. Directory.GetFiles(_folder.Path, "slots*")];
        Assert.Equal(5, files.Length);
        Assert.All(files, file => Assert.Equal(Mode("600"), File.GetUnixFileMode(file)));
        Assert.Equal(Mode("755"), File.GetUnixFileMode(_folder.Path));
    }

    private static UnixFileMode Mode(string octal) => (UnixFileMode)Convert.ToInt32(octal, 8);

    private static void Export(string path)
    {
        using var file = new WholeFile(path, isPrivate: true);
        file.Complete();
    }

    private string In(string name) => Path.Combine(_folder.Path, name);
}
