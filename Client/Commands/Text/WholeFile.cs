using Chorus.Common.Hosting;
using Chorus.Common.Log;

namespace Chorus.Client.Commands;

/// <summary>A text file that takes the place of the old one only once it is complete.</summary>
internal sealed class WholeFile : IDisposable
{
    private const int BufferChars = 16_384;

    private readonly string _path;
    private readonly string? _temporary;
    private readonly FileStream _file;
    private bool _mustBeEmptied;

    /// <summary>Begins to write. A file that exists keeps its mode.</summary>
    /// <param name="path">Where.</param>
    /// <param name="isPrivate">Whether the file is closed to other accounts, even if it was open to all.</param>
    public WholeFile(string path, bool isPrivate = false)
    {
        _path = path;
        var old = new FileInfo(path);
        // Devices and pipes look like empty files. They and links, such as /dev/stdout, must stay what they are.
        _mustBeEmptied = old is { LinkTarget: null, Exists: true, Length: 0 };
        _temporary = old.LinkTarget is null && !_mustBeEmptied ? $"{path}.{Random.Shared.Next():x8}.part" : null;
        _file = Create(path, _temporary ?? path, isPrivate);
        Writer = new StreamWriter(_file, bufferSize: BufferChars) { NewLine = "\n" };
        if (_temporary is not null && old.Exists && !OperatingSystem.IsWindows())
            File.SetUnixFileMode(_temporary, old.UnixFileMode);
        // A device such as /dev/null must stay open to all.
        if (isPrivate && _file.SafeFileHandle.Type == FileHandleType.RegularFile)
            CloseToOthers();
    }

    public StreamWriter Writer { get; }

    /// <summary>The file without a buffer, in place of <see cref="Writer"/>.</summary>
    public Stream Bytes => _file;

    /// <summary>Creates the temporary file for a path. An error names the path, which is what the user knows.</summary>
    public static FileStream Create(string path, string temporary, bool isPrivate = false)
    {
        try
        {
            // Only the writer buffers, so closing the file cannot fail on a full disk.
            var options = new FileStreamOptions { Mode = FileMode.Create, Access = FileAccess.Write, BufferSize = 0 };
            if (isPrivate && !OperatingSystem.IsWindows())
                options.UnixCreateMode = PrivatePaths.ModeOfFile(temporary);
            return new FileStream(temporary, options);
        }
        catch (DirectoryNotFoundException error)
        {
            throw ChorusException.Failed(
                "not_found", $"cannot write {path}: its folder does not exist", "Create the folder first", error);
        }
        catch (UnauthorizedAccessException error)
        {
            throw ChorusException.Failed(
                "access_denied", $"cannot write {path}: permission denied",
                "Check the owner and permissions of the file and its folder", error);
        }
    }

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

    private void CloseToOthers()
    {
        try
        {
            PrivatePaths.Close(_file.SafeFileHandle, _path);
        }
        catch (UnauthorizedAccessException error)
        {
            Dispose();
            throw ChorusException.Failed(
                "access_denied", $"{_path} is open to all accounts, and belongs to another, so it cannot be closed",
                "Name a new file, or have its owner close it with chmod o=", error);
        }
    }
}
