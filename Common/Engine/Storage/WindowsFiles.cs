using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Log;

/// <summary>What an <see cref="IStorage"/> must do differently on Windows to keep its promises.</summary>
internal static partial class WindowsFiles
{
    // .NET reports an error of Windows as an HRESULT: this prefix and the error's number.
    private const int Win32 = unchecked((int)0x80070000);
    private const int InvalidFunction = Win32 | 1;
    private const int TooManyOpenFiles = Win32 | 4;
    private const int NotEnoughMemory = Win32 | 8;
    private const int WriteProtected = Win32 | 19;
    private const int SharingViolation = Win32 | 32;
    private const int HandleDiskFull = Win32 | 39;
    private const int NotSupported = Win32 | 50;
    private const int InvalidParameter = Win32 | 87;
    private const int DiskFull = Win32 | 112;
    private const int QuotaExceeded = Win32 | 1295;
    private const int NoSystemResources = Win32 | 1450;

    // FILE_FLAG_BACKUP_SEMANTICS: without it, a directory cannot be opened.
    private const FileOptions OpensDirectory = (FileOptions)0x02000000;

    private const string DeletedSuffix = ".deleted";
    private const int BusyWaitMsMax = 2_000;
    private const int BusyPauseMs = 10;

    /// <summary>Whether the volume, or the user's quota on it, is full.</summary>
    public static bool IsDiskFull(int code) => code is DiskFull or HandleDiskFull or QuotaExceeded;

    /// <summary>Whether the system has no handle or no memory for another open file.</summary>
    public static bool IsOutOfHandles(int code) => code is TooManyOpenFiles or NotEnoughMemory or NoSystemResources;

    /// <summary>Whether the volume is read-only.</summary>
    public static bool IsReadOnly(int code) => code == WriteProtected;

    /// <summary>Whether another process has opened the file and does not share it.</summary>
    public static bool IsHeldByAnother(int code) => code == SharingViolation;

    /// <summary>Makes the names in a directory durable.</summary>
    /// <returns>False if the file system cannot flush a directory, or the user may not.</returns>
    [SupportedOSPlatform("windows")]
    public static bool SyncDirectory(string path)
    {
        try
        {
            using SafeFileHandle directory = PosixStorage.OnceThereAreFree(() => File.OpenHandle(
                path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete, OpensDirectory));
            RandomAccess.FlushToDisk(directory);
            return true;
        }
        catch (Exception error) when (error is UnauthorizedAccessException
            or IOException { HResult: InvalidFunction or NotSupported or InvalidParameter or SharingViolation })
        {
            return false;
        }
    }

    /// <summary>Renames a file, and replaces one that has the new name.</summary>
    [SupportedOSPlatform("windows")]
    public static void Rename(string from, string to)
    {
        // Virus scanners and indexers open new files for a moment, and an open file cannot be replaced.
        for (int waitedMs = 0; ; waitedMs += BusyPauseMs)
        {
            try
            {
                File.Move(from, to, overwrite: true);
                return;
            }
            catch (Exception error) when (
                error is UnauthorizedAccessException or IOException { HResult: SharingViolation })
            {
                if (waitedMs >= BusyWaitMsMax)
                    throw new IOException($"{from} cannot be renamed to {to}: one of them is open or protected", error);
                Thread.Sleep(BusyPauseMs);
            }
        }
    }

    /// <summary>
    /// Removes a file, which may be open. Some file systems keep its name in use until the last handle is closed, so
    /// it first gets a name that nothing needs.
    /// </summary>
    [SupportedOSPlatform("windows")]
    public static void Delete(string path)
    {
        string deleted = $"{path}.{Guid.NewGuid():N}{DeletedSuffix}";
        try
        {
            Rename(path, deleted);
        }
        catch (FileNotFoundException)
        {
            return;
        }
        TryRemoveDeleted(deleted);
    }

    /// <summary>Removes a file that an interrupted <see cref="Delete"/> has left.</summary>
    /// <returns>Whether it is such a file; it then does not count as part of its directory.</returns>
    [SupportedOSPlatform("windows")]
    public static bool TryRemoveDeleted(string path)
    {
        if (!path.EndsWith(DeletedSuffix, StringComparison.Ordinal)
            || !Guid.TryParseExact(Path.GetExtension(path[..^DeletedSuffix.Length]).TrimStart('.'), "N", out _))
            return false;
        try
        {
            File.Delete(path);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // It is still open. The next listing tries again.
        }
        return true;
    }

    /// <summary>The user's free and total bytes in a directory, also on a share or a mounted volume.</summary>
    [SupportedOSPlatform("windows")]
    public static (long Free, long Total) SpaceOf(string path)
    {
        string folder = Path.EndsInDirectorySeparator(path) ? path : path + '\\';
        if (GetFreeSpace(folder, out long free, out long total, out _) != 0)
            return (free, total);
        int code = Marshal.GetLastPInvokeError();
        throw new IOException($"the free space of {path} cannot be read: {LibC.Describe(code)}", Win32 | code);
    }

    [LibraryImport(
        "kernel32.dll", EntryPoint = "GetDiskFreeSpaceExW", SetLastError = true,
        StringMarshalling = StringMarshalling.Utf16)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int GetFreeSpace(string path, out long available, out long total, out long free);
}
