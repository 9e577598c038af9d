using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Log;

/// <summary>
/// Closes folders and files with users' data to other accounts. In a folder with the set-group-ID bit, by which an
/// administrator shares it with a group, that group keeps the access that it has there. On Windows, the access list of
/// the parent applies.
/// </summary>
/// <remarks>
/// What a closed folder contains follows the umask, so that one <c>chmod</c> of the folder opens or closes all of it.
/// </remarks>
internal static class PrivatePaths
{
    private const UnixFileMode Owner = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode Group = UnixFileMode.GroupRead | UnixFileMode.GroupWrite;
    private const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    /// <summary>Creates a folder durably, unless it exists. Missing parents get the usual mode.</summary>
    public static void CreateFolder(string path)
    {
        string full = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        if (Directory.Exists(full))
            return;
        string parent = Path.GetDirectoryName(full) ?? full;
        Directory.CreateDirectory(parent);
        if (OperatingSystem.IsWindows())
        {
            Directory.CreateDirectory(full);
        }
        else
        {
            UnixFileMode shared = SharedMode(parent) & (Group | UnixFileMode.GroupExecute);
            Directory.CreateDirectory(full, Owner | UnixFileMode.UserExecute | shared);
        }
        LibC.SyncDirectory(parent);
    }

    /// <summary>The mode for a new file outside such a folder.</summary>
    public static UnixFileMode ModeOfFile(string path) =>
        Owner | (SharedMode(Path.GetDirectoryName(Path.GetFullPath(path)) ?? path) & Group);

    /// <summary>Creates an empty file with that mode. If the file exists, it is closed instead.</summary>
    /// <exception cref="UnauthorizedAccessException">It is open, and belongs to another account.</exception>
    public static void CreateOrCloseFile(string path)
    {
        if (OperatingSystem.IsWindows())
            return;
        if (File.Exists(path))
        {
            Close(path);
            return;
        }
        var options = new FileStreamOptions
        {
            Mode = FileMode.OpenOrCreate,
            Access = FileAccess.Write,
            Share = FileShare.ReadWrite,
            UnixCreateMode = ModeOfFile(path),
        };
        new FileStream(path, options).Dispose();
    }

    /// <summary>
    /// Closes a file or folder that is open to all accounts. Its group then has its access only from the umask, so it
    /// loses that too, unless the set-group-ID bit shares it. A mode that shuts others out was chosen, and stays.
    /// </summary>
    /// <exception cref="UnauthorizedAccessException">It is open, and belongs to another account.</exception>
    public static void Close(string path)
    {
        if (OperatingSystem.IsWindows())
            return;
        if (ClosedMode(File.GetUnixFileMode(path), path) is { } closed)
            File.SetUnixFileMode(path, closed);
    }

    /// <summary>The same for an open file, to which its path may be only a link.</summary>
    /// <exception cref="UnauthorizedAccessException">It is open, and belongs to another account.</exception>
    public static void Close(SafeFileHandle file, string path)
    {
        if (!OperatingSystem.IsWindows() && ClosedMode(File.GetUnixFileMode(file), path) is { } closed)
            File.SetUnixFileMode(file, closed);
    }

    // Null if the mode stays.
    private static UnixFileMode? ClosedMode(UnixFileMode mode, string path)
    {
        if ((mode & Others) == UnixFileMode.None)
            return null;
        string parent = Path.GetDirectoryName(Path.TrimEndingDirectorySeparator(Path.GetFullPath(path))) ?? path;
        bool isShared = mode.HasFlag(UnixFileMode.SetGroup) || SharedMode(parent) != UnixFileMode.None;
        UnixFileMode removed = isShared ? Others : Others | Group | UnixFileMode.GroupExecute;
        return mode & ~removed;
    }

    private static UnixFileMode SharedMode(string folder)
    {
        if (OperatingSystem.IsWindows() || !Directory.Exists(folder))
            return UnixFileMode.None;
        UnixFileMode mode = File.GetUnixFileMode(folder);
        return mode.HasFlag(UnixFileMode.SetGroup) ? mode : UnixFileMode.None;
    }
}
