using System.Runtime.Versioning;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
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

    [LinuxFact]
    public void What_exists_keeps_its_mode()
    {
        File.SetUnixFileMode(Directory.CreateDirectory(In("data")).FullName, Mode("755"));
        File.WriteAllText(In("export"), "yesterday");
        File.SetUnixFileMode(In("export"), Mode("644"));

        NodeDirectory.Open(In("data"), "a").Dispose();
        Export(In("export"));

        Assert.Equal(Mode("755"), File.GetUnixFileMode(In("data")));
        Assert.Equal(Mode("644"), File.GetUnixFileMode(In("export")));
    }

    private static UnixFileMode Mode(string octal) => (UnixFileMode)Convert.ToInt32(octal, 8);

    private static void Export(string path)
    {
        using var file = new WholeFile(path, isPrivate: true);
        file.Complete();
    }

    private string In(string name) => Path.Combine(_folder.Path, name);
}
