using System.Text;
using Chorus.Common.Log;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>The file of <c>-founded</c>, which says that a replica has belonged to a cluster.</summary>
/// <remarks>
/// If all founders start without their volumes, they look exactly like a new cluster. They would found one, and its
/// writes would vanish when the volumes return. So this file lies outside the data directory. To a replica only its
/// existence matters. The installers also read whether the data was on another file system, by which they tell a
/// missing volume from a directory that was emptied on purpose. Without the flag, a replica has a
/// <see cref="VolumeMark"/>.
/// </remarks>
internal static class FoundedFile
{
    /// <summary>The error of an empty replica that no cluster admits; null if it may found one.</summary>
    public static ChorusException? FindMissingData(ReplicaHostOptions options) =>
        PathOf(options) is { } path && Exists(path) ? DataMissing(options) : null;

    /// <summary>Writes the file durably. A failure must not keep a replica with data from starting.</summary>
    public static void Write(ReplicaHostOptions options, ILogger logger)
    {
        if (PathOf(options) is not { } path)
            return;
        try
        {
            string folder = Path.GetDirectoryName(Path.GetFullPath(path)) ?? path;
            PrivatePaths.CreateFolder(folder);
            string text = DescribePlace(Path.GetFullPath(options.DataDirectory), folder);
            // Any other content is the operator's.
            if (File.Exists(path) && !IsOutdated(path, text))
                return;
            using var file = new FileStream(path, FileMode.OpenOrCreate, FileAccess.Write);
            file.Write(Encoding.ASCII.GetBytes(text));
            file.Flush(flushToDisk: true);
            LibC.SyncDirectory(folder);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            logger.FoundedFileUnwritten(path, error.Message);
        }
    }

    private static string? PathOf(ReplicaHostOptions options) =>
        options is { InMemory: false, FoundedPath: not VolumeMark.None } ? options.FoundedPath : null;

    // A file that cannot be looked for counts.
    private static bool Exists(string path)
    {
        try
        {
            _ = File.GetAttributes(path);
            return true;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return error is not (FileNotFoundException or DirectoryNotFoundException);
        }
    }

    // Its service manager tries again after this exit code.
    private static ChorusException DataMissing(ReplicaHostOptions options) => new(
        ExitCodes.Unreachable, "data_missing",
        $"{options.Id} has belonged to a cluster, but {options.DataDirectory} has no data, and no leader responds",
        "Mount its volume, start the other nodes, or restore a backup. To begin a new, empty cluster instead, delete "
            + $"{options.FoundedPath} and the same file of each other node");

    // 2: the data directory is a mount point. 1: it lies on another file system than this file. 0: neither.
    private static string DescribePlace(string data, string folder)
    {
        ulong? device = LibC.InodeOf(data)?.Device;
        if (device != LibC.InodeOf(Path.GetFullPath("..", data))?.Device)
            return "volume=2\n";
        return device != LibC.InodeOf(folder)?.Device ? "volume=1\n" : "volume=0\n";
    }

    private static bool IsOutdated(string path, string text)
    {
        string present = new FileInfo(path).Length == text.Length ? File.ReadAllText(path) : "";
        return present != text && present.StartsWith("volume=", StringComparison.Ordinal);
    }
}
