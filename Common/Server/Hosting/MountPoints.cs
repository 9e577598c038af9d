using System.Text.RegularExpressions;

namespace Chorus.Common.Hosting;

/// <summary>The mount points of this process at one moment, on Linux or macOS.</summary>
internal sealed class MountPoints(IReadOnlyList<string> points)
{
    private const string LinuxTable = "/proc/self/mounts";

    // On Linux, the list of .NET leaves the escapes in.
    public static MountPoints Read() =>
        File.Exists(LinuxTable) ? Parse(File.ReadLines(LinuxTable)) : new(Directory.GetLogicalDrives());

    /// <summary>Reads the lines of Linux, in which white space and backslashes are octal escapes.</summary>
    public static MountPoints Parse(IEnumerable<string> lines) =>
        new([.. lines.Select(line => Regex.Unescape(line.Split(' ')[1]))]);

    /// <summary>Whether a path is a folder, or lies below it.</summary>
    public static bool IsWithin(string path, string folder) =>
        $"{path}/".StartsWith($"{folder.TrimEnd('/')}/", StringComparison.Ordinal);

    /// <summary>A full path without symbolic links. Its end need not exist.</summary>
    public static string Resolve(string path)
    {
        path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        if (Path.GetDirectoryName(path) is not { } parent)
            return path;
        parent = Resolve(parent);
        var folder = new DirectoryInfo(Path.Combine(parent, Path.GetFileName(path)));
        // A link that is part of a cycle has no target that exists, so the recursion ends.
        return Directory.Exists(folder.FullName) && folder.LinkTarget is { } target
            ? Resolve(Path.Combine(parent, target))
            : folder.FullName;
    }

    public bool Contains(string point) => points.Contains(point);

    /// <summary>The mount point of the file system on which a path lies.</summary>
    public string Of(string path)
    {
        string resolved = Resolve(path);
        return points.Where(point => IsWithin(resolved, point)).MaxBy(point => point.Length) ?? "/";
    }
}
