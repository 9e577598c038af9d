using System.Formats.Tar;
using System.IO.Compression;
using System.Text;

namespace Chorus.Client.Cluster;

/// <summary>Files for another machine, as input for <c>tar -xzf -</c>. They are read at the first use.</summary>
internal sealed class FileArchive
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private readonly List<(string Name, UnixFileMode Mode, Func<Stream> Open)> _files = [];
    private readonly Lazy<byte[]> _bytes;

    public FileArchive() => _bytes = new(Compress);

    public byte[] Bytes => _bytes.Value;

    /// <summary>Adds a file with its permissions.</summary>
    public void AddFile(string name, string path) => _files.Add(
        (name, OperatingSystem.IsWindows() ? Private : File.GetUnixFileMode(path), () => File.OpenRead(path)));

    public void AddText(string name, string text) =>
        _files.Add((name, Private, () => new MemoryStream(Encoding.UTF8.GetBytes(text))));

    public void AddScript(string name, string text) =>
        _files.Add((name, Private | UnixFileMode.UserExecute, () => new MemoryStream(Encoding.UTF8.GetBytes(text))));

    private byte[] Compress()
    {
        using var bytes = new MemoryStream();
        using (var tar = new TarWriter(new GZipStream(bytes, CompressionLevel.Fastest, leaveOpen: true)))
        {
            foreach ((string name, UnixFileMode mode, Func<Stream> open) in _files)
            {
                using Stream content = open();
                tar.WriteEntry(new GnuTarEntry(TarEntryType.RegularFile, name)
                {
                    Mode = mode,
                    DataStream = content,
                    // Some versions of tar complain about times in the future of their machine.
                    ModificationTime = DateTimeOffset.UtcNow.AddDays(-1),
                });
            }
        }
        return bytes.ToArray();
    }
}
