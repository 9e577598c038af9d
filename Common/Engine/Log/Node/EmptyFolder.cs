namespace Chorus.Common.Log;

/// <summary>What counts as an empty folder: the root of a freshly formatted volume does.</summary>
internal static class EmptyFolder
{
    // Made by ext4 and other Linux file systems, NetApp, ZFS, macOS and Windows.
    private static readonly string[] VolumeFolders =
    [
        "lost+found", ".snapshot", ".zfs", ".fseventsd", ".Spotlight-V100", ".Trashes", "System Volume Information",
        "$RECYCLE.BIN",
    ];

    /// <summary>Whether a subfolder with this name belongs to the file system.</summary>
    public static bool IsOfVolume(string? name) => VolumeFolders.Contains(name);

    /// <summary>Whether an existing folder holds nothing else, apart from a file with a given name.</summary>
    public static bool Is(string path, string apartFrom = "") => Directory.EnumerateFileSystemEntries(path)
        .Where(entry => Path.GetFileName(entry) != apartFrom)
        .All(entry => IsOfVolume(Path.GetFileName(entry)) && Directory.Exists(entry));
}
