namespace Chorus.Client.Commands;

/// <summary>A text file that takes the place of the old one only once it is complete.</summary>
internal sealed class WholeFile : IDisposable
{
    private readonly string _path;
    private readonly string? _temporary;

    public WholeFile(string path)
    {
        _path = path;
        var old = new FileInfo(path);
        // Devices and pipes have no length. They and links, such as /dev/stdout, must stay what they are.
        _temporary = old.LinkTarget is null && (!old.Exists || old.Length > 0) ? path + ".part" : null;
        Writer = new StreamWriter(_temporary ?? path) { NewLine = "\n" };
        if (_temporary is not null && old.Exists && !OperatingSystem.IsWindows())
            File.SetUnixFileMode(_temporary, old.UnixFileMode);
    }

    public StreamWriter Writer { get; }

    /// <summary>All is written: the file gets its name.</summary>
    public void Complete()
    {
        Writer.Close();
        if (_temporary is not null)
            File.Move(_temporary, _path, overwrite: true);
    }

    public void Dispose()
    {
        Writer.Dispose();
        if (_temporary is not null)
            File.Delete(_temporary);
    }
}
