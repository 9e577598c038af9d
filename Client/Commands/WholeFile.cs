namespace Chorus.Client.Commands;

/// <summary>A text file that takes the place of the old one only once it is complete.</summary>
internal sealed class WholeFile : IDisposable
{
    private const int BufferChars = 16_384;

    private readonly string _path;
    private readonly string? _temporary;
    private readonly FileStream _file;
    private bool _mustBeEmptied;

    public WholeFile(string path)
    {
        _path = path;
        var old = new FileInfo(path);
        // Devices and pipes look like empty files. They and links, such as /dev/stdout, must stay what they are.
        _mustBeEmptied = old is { LinkTarget: null, Exists: true, Length: 0 };
        _temporary = old.LinkTarget is null && !_mustBeEmptied ? $"{path}.{Random.Shared.Next():x8}.part" : null;
        // Only the writer buffers, so closing the file cannot fail on a full disk.
        _file = new FileStream(_temporary ?? path, FileMode.Create, FileAccess.Write, FileShare.Read, bufferSize: 0);
        Writer = new StreamWriter(_file, bufferSize: BufferChars) { NewLine = "\n" };
        if (_temporary is not null && old.Exists && !OperatingSystem.IsWindows())
            File.SetUnixFileMode(_temporary, old.UnixFileMode);
    }

    public StreamWriter Writer { get; }

    /// <summary>All is written: the file gets its name.</summary>
    public void Complete()
    {
        Writer.Flush();
        _file.Flush(flushToDisk: _temporary is not null);
        _mustBeEmptied = false;
        _file.Close();
        if (_temporary is not null)
            File.Move(_temporary, _path, overwrite: true);
    }

    public void Dispose()
    {
        if (_mustBeEmptied && _file is { CanSeek: true, Length: > 0 })
            _file.SetLength(0);
        _file.Dispose();
        if (_temporary is not null)
            File.Delete(_temporary);
    }
}
