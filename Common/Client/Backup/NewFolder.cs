using Chorus.Common.Hosting;
using Chorus.Common.Log;

namespace Chorus.Common.Backup;

/// <summary>Builds the folder of a server under another name, so that no server can start from a part of it.</summary>
internal static class NewFolder
{
    private const string UnfinishedSuffix = ".unfinished";

    /// <summary>Refuses a path that <see cref="Build"/> would refuse, before the long work that precedes it.</summary>
    /// <param name="path">The folder.</param>
    /// <param name="flag">The flag that names it, for the error.</param>
    /// <exception cref="ChorusException">It has files, or an interrupted restore has left some.</exception>
    public static void RefuseUsed(string path, string flag)
    {
        DataDirectoryWriter.RefuseUsed(path, flag);
        DataDirectoryWriter.RefuseUsed(UnfinishedOf(FullPathOf(path)), flag);
    }

    /// <summary>Builds it.</summary>
    /// <param name="path">A new or an empty directory.</param>
    /// <param name="flag">The flag that names it, for the error.</param>
    /// <param name="fill">Writes all files durably into the directory that it is given.</param>
    public static void Build(string path, string flag, Action<string> fill)
    {
        RefuseUsed(path, flag);
        string full = FullPathOf(path);
        bool isInPlace = Directory.Exists(full);
        string unfinished = UnfinishedOf(full);
        if (isInPlace)
            NodeDirectory.CloseToOthers(full);
        try
        {
            fill(unfinished);
        }
        catch (Exception) when (Directory.Exists(unfinished))
        {
            // The same command must work again once the cause is removed.
            TryDelete(unfinished);
            throw;
        }
        if (isInPlace)
        {
            MoveUp(unfinished, full);
            return;
        }
        Directory.Move(unfinished, full);
        new PosixStorage(Path.GetDirectoryName(full)!).SyncDirectory();
    }

    /// <summary>An absolute path without a separator at its end.</summary>
    public static string FullPathOf(string path) => Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));

    private static void TryDelete(string unfinished)
    {
        try
        {
            Directory.Delete(unfinished, recursive: true);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The first failure says more, and the next restore names what is left.
        }
    }

    // An existing directory may be a mount point, which cannot be replaced, in a folder that is not writable.
    private static string UnfinishedOf(string full) =>
        Directory.Exists(full) ? Path.Combine(full, "restore" + UnfinishedSuffix) : full + UnfinishedSuffix;

    // The identity moves last: without it, a server refuses the directory.
    private static void MoveUp(string unfinished, string target)
    {
        var storage = new PosixStorage(target);
        foreach (string folder in Directory.GetDirectories(unfinished))
            Directory.Move(folder, Path.Combine(target, Path.GetFileName(folder)));
        foreach (string file in Directory.GetFiles(unfinished)
            .OrderBy(file => Path.GetFileName(file) == NodeDirectory.IdentityName))
        {
            File.Move(file, Path.Combine(target, Path.GetFileName(file)));
            storage.SyncDirectory();
        }
        Directory.Delete(unfinished);
    }
}
