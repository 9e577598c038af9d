using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Log;

/// <summary>The calls of the C library for which .NET has no counterpart.</summary>
internal static partial class LibC
{
    /// <summary>The usual size of a huge page.</summary>
    public const int LargePageBytes = 2 << 20;

    private const int OpenReadOnly = 0;
    private const int OpenReadWrite = 2;
    private const int OpenCloseOnExec = 0x80000;
    private const int AdviceNotNeeded = 4;
    private const int AdviceLargePages = 14;
    private const uint StartWrite = 2;
    private const int PriorityOfThread = 0;
    private const int NoSuchFile = 2;
    private const int Interrupted = 4;
    private const int AlreadyExists = 17;
    private const int InvalidArgument = 22;
    private const int NotImplemented = 38;
    private const int NotPermitted = 1;
    private const int NotSupported = 95;
    private const int LockExclusive = 2;
    private const int LockWithoutWaiting = 4;
    private const int LockRelease = 8;
    private const int WouldBlockLinux = 11;
    private const int WouldBlockMac = 35;
    private const int CurrentDirectory = -100;
    private const int FollowsLinks = 0x400;
    private const int EmptyPath = 0x1000;
    private const uint WantsInode = 0x100;
    private const int StatusBytes = 256;
    private const int OpenFilesLimitLinux = 7;
    private const int OpenFilesLimitMac = 8;
    private const int GetDescriptorFlags = 1;
    private const long OverlayType = 0x794c_7630;

    /// <summary>How many files this process may have open.</summary>
    public static ulong OpenFilesMax
    {
        get
        {
            if (OperatingSystem.IsWindows())
                return ulong.MaxValue;
            Span<ulong> limits = stackalloc ulong[2];
            int resource = OperatingSystem.IsLinux() ? OpenFilesLimitLinux : OpenFilesLimitMac;
            return Environment.Is64BitProcess && GetLimit(resource, limits) == 0 ? limits[0] : 1_024;
        }
    }

    /// <summary>Raises <see cref="OpenFilesMax"/> to the hard limit, on Linux.</summary>
    public static void RaiseOpenFilesMax() => SetOpenFilesMax(ulong.MaxValue);

    /// <summary>Sets <see cref="OpenFilesMax"/>, at most to the hard limit, on Linux.</summary>
    public static void SetOpenFilesMax(ulong count)
    {
        Span<ulong> limits = stackalloc ulong[2];
        if (OperatingSystem.IsLinux() && Environment.Is64BitProcess && GetLimit(OpenFilesLimitLinux, limits) == 0)
            _ = SetLimit(OpenFilesLimitLinux, [Math.Min(count, limits[1]), limits[1]]);
    }

    /// <summary>
    /// Calls again what a signal has interrupted: it has done nothing, and nothing has failed. Any other error of a
    /// sync is final.
    /// </summary>
    /// <param name="call">A call of the system; negative when it fails.</param>
    public static int Uninterrupted(Func<int> call)
    {
        int result;
        do
            result = call();
        while (result < 0 && Marshal.GetLastPInvokeError() == Interrupted);
        return result;
    }

    /// <summary>Makes the contents of a file durable, and no metadata that reading them does not need.</summary>
    public static void SyncData(SafeFileHandle file, string path)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Flush, path);
        if (OperatingSystem.IsLinux())
        {
            if (Uninterrupted(() => DataSync(file)) != 0)
                throw Failure("fdatasync", path, Marshal.GetLastPInvokeError());
            return;
        }
        // macOS: .NET asks for F_FULLFSYNC there; a plain fsync would stop at the drive's cache.
        // Windows: FlushFileBuffers, which also flushes the drive's cache.
        RandomAccess.FlushToDisk(file);
    }

    /// <summary>See <see cref="IStorageFile.TryStartWriteBack"/>.</summary>
    public static bool TryStartWriteBack(SafeFileHandle file, string path)
    {
        if (!OperatingSystem.IsLinux() || !Environment.Is64BitProcess)
            return false;
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Write, path);
        // There the call succeeds and starts nothing, because the pages belong to the file in the layer below.
        if (IsOnOverlay(file))
            return false;
        // It must not wait for the writes: that would take their errors away from the next sync.
        if (Uninterrupted(() => SyncRange(file, 0, 0, StartWrite)) == 0)
            return true;
        return Marshal.GetLastPInvokeError() is InvalidArgument or NotSupported or NotImplemented or NotPermitted
            ? false
            : throw Failure("sync_file_range", path, Marshal.GetLastPInvokeError());
    }

    /// <summary>Whether a number is that of an open file or socket. Not on Windows.</summary>
    public static bool IsOpen(int descriptor) => Control(descriptor, GetDescriptorFlags) >= 0;

    /// <summary>Makes names in a directory durable.</summary>
    /// <returns>False where the file system does that for no directory: it syncs files only.</returns>
    public static bool SyncDirectory(string path)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Flush, path);
        if (OperatingSystem.IsWindows())
            return WindowsFiles.SyncDirectory(path);
        using SafeFileHandle directory = PosixStorage.OnceThereAreFree(() => OpenDirectory(path));
        if (Uninterrupted(() => FileSync(directory)) == 0)
            return true;
        return Marshal.GetLastPInvokeError() is InvalidArgument or NotSupported or NotImplemented
            ? false
            : throw Failure("fsync", path, Marshal.GetLastPInvokeError());
    }

    /// <summary>Locks a file for its one holder, until it is closed.</summary>
    /// <returns>0, or the number of the error.</returns>
    public static int Lock(SafeFileHandle file)
    {
        // There whoever opens a file without sharing it has it locked.
        if (OperatingSystem.IsWindows())
            return 0;
        int result = Uninterrupted(() => FileLock(file, LockExclusive | LockWithoutWaiting));
        return result == 0 ? 0 : Marshal.GetLastPInvokeError();
    }

    /// <summary>Releases the lock that was taken through this handle, if there is one, and closes the handle.</summary>
    /// <remarks>
    /// Closing alone is not enough. Between fork and exec a child process has a copy of the descriptor, which would
    /// keep the lock.
    /// </remarks>
    public static void UnlockAndClose(SafeFileHandle file)
    {
        if (!OperatingSystem.IsWindows())
            _ = Uninterrupted(() => FileLock(file, LockRelease));
        file.Dispose();
    }

    /// <summary>Whether an error says that somebody else has locked a file.</summary>
    public static bool IsHeldByAnother(int code) => OperatingSystem.IsWindows()
        ? WindowsFiles.IsHeldByAnother(code)
        : code == (OperatingSystem.IsMacOS() ? WouldBlockMac : WouldBlockLinux);

    /// <summary>An error of the system in words.</summary>
    public static string Describe(int code) => $"{Marshal.GetPInvokeErrorMessage(code)}, error {code}";

    /// <summary>Opens a file for reading with one system call.</summary>
    /// <returns>Null on any error, and on other systems than Linux.</returns>
    public static SafeFileHandle? TryOpenToRead(string path, out bool isMissing)
    {
        int descriptor = OperatingSystem.IsLinux() ? Open(path, OpenReadOnly | OpenCloseOnExec) : -1;
        isMissing = descriptor < 0 && OperatingSystem.IsLinux() && Marshal.GetLastPInvokeError() == NoSuchFile;
        return descriptor < 0 ? null : new SafeFileHandle(descriptor, ownsHandle: true);
    }

    /// <summary>Opens a file for reading, or for reading and writing, past the system's cache.</summary>
    /// <returns>Null where that cannot be had: another system, or a file system without it.</returns>
    public static SafeFileHandle? TryOpenUncached(string path, bool writable)
    {
        int direct = RuntimeInformation.ProcessArchitecture switch
        {
            Architecture.X64 or Architecture.X86 => 0x4000,
            Architecture.Arm64 or Architecture.Arm => 0x10000,
            _ => 0,
        };
        if (!OperatingSystem.IsLinux() || direct == 0)
            return null;
        int descriptor = Open(path, (writable ? OpenReadWrite : OpenReadOnly) | OpenCloseOnExec | direct);
        return descriptor < 0 ? null : new SafeFileHandle(descriptor, ownsHandle: true);
    }

    /// <summary>Reserves the space of a file that has just been made, and gives it its length.</summary>
    /// <returns>False where the file system, or this system, cannot.</returns>
    /// <exception cref="DiskFullException">There is no room.</exception>
    public static bool TryReserve(SafeFileHandle file, long length, string path)
    {
        // Elsewhere the call is missing, or lengths have another size.
        if (!OperatingSystem.IsLinux() || !Environment.Is64BitProcess)
            return false;
        int code;
        do
            code = Reserve(file, 0, length);
        while (code == Interrupted);
        return code switch
        {
            0 => true,
            InvalidArgument or NotSupported or NotImplemented or NotPermitted => false,
            _ => throw Error("posix_fallocate", path, code),
        };
    }

    /// <summary>
    /// Lets a thread stand back behind those that somebody waits for, where the system knows such a thing; one that
    /// stands further back already stays there.
    /// </summary>
    /// <param name="nice">How far: a nice value, 0 to 19.</param>
    /// <param name="thread">The system's number of the thread. Default 0: the calling one.</param>
    public static void StandBack(int nice, int thread = 0)
    {
        if (OperatingSystem.IsLinux() && GetPriority(PriorityOfThread, thread) < nice)
            _ = SetPriority(PriorityOfThread, thread, nice);
    }

    /// <summary>
    /// Gives memory back to the system, with all that is in it, while its owner keeps the addresses: what is touched
    /// again is zeros, or, on other systems, as it was.
    /// </summary>
    /// <param name="address">Where the memory begins; it does not move.</param>
    /// <param name="length">Its length in bytes.</param>
    public static void DiscardContents(nint address, nint length)
    {
        // Whole large pages, where there are some; what is not heeded does no harm.
        nint first = (address + LargePageBytes - 1) & ~(LargePageBytes - 1);
        nint end = (address + length) & ~(LargePageBytes - 1);
        if (OperatingSystem.IsLinux() && end > first)
            _ = AdviseMemory(first, end - first, AdviceNotNeeded);
    }

    /// <summary>Asks for huge pages, which the system may refuse. The contents of the memory are lost.</summary>
    /// <param name="address">A multiple of <see cref="LargePageBytes"/>; the memory does not move.</param>
    /// <param name="length">Its length in bytes.</param>
    public static void PreferLargePages(nint address, nint length)
    {
        // Small pages that are there already would stay.
        if (OperatingSystem.IsLinux() && AdviseMemory(address, length, AdviceLargePages) == 0)
            DiscardContents(address, length);
    }

    /// <summary>Whether a path leads to a file that is open; null where the system does not say.</summary>
    public static bool? IsSameFile(SafeFileHandle file, string path)
    {
        if (!OperatingSystem.IsLinux())
            return null;
        Span<byte> open = stackalloc byte[StatusBytes];
        Span<byte> named = stackalloc byte[StatusBytes];
        try
        {
            if (Status(file, "", EmptyPath, WantsInode, open) != 0
                || Status(CurrentDirectory, path, 0, WantsInode, named) != 0)
                return null;
        }
        catch (EntryPointNotFoundException)
        {
            return null;
        }
        return HaveSameInode(open, named);
    }

    /// <summary>The device and the inode of a path, as stat(2) has them; null where the system does not say.</summary>
    public static (ulong Device, ulong Inode)? InodeOf(string path)
    {
        Span<byte> status = stackalloc byte[StatusBytes];
        try
        {
            if (!OperatingSystem.IsLinux() || Status(CurrentDirectory, path, 0, WantsInode, status) != 0)
                return null;
        }
        catch (EntryPointNotFoundException)
        {
            return null;
        }
        ulong major = BitConverter.ToUInt32(status[136..]);
        ulong minor = BitConverter.ToUInt32(status[140..]);
        return ((minor >> 8 << 20) | (major << 8) | (minor & 0xff), BitConverter.ToUInt64(status[32..]));
    }

    /// <summary>Makes a hard link, on Linux. A symbolic link in the place of the source is followed.</summary>
    public static LinkOutcome Link(string source, string path)
    {
        if (!OperatingSystem.IsLinux())
            return LinkOutcome.Failed;
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, path);
        Span<byte> ofSource = stackalloc byte[StatusBytes];
        Span<byte> ofPath = stackalloc byte[StatusBytes];
        try
        {
            if (Status(CurrentDirectory, source, 0, WantsInode, ofSource) != 0)
                return LinkOutcome.Failed;
        }
        catch (EntryPointNotFoundException)
        {
            return LinkOutcome.Failed;
        }
        bool isNew = Uninterrupted(() => LinkAt(CurrentDirectory, source, CurrentDirectory, path, FollowsLinks)) == 0;
        if ((!isNew && Marshal.GetLastPInvokeError() != AlreadyExists)
            || Status(CurrentDirectory, path, 0, WantsInode, ofPath) != 0)
            return LinkOutcome.Failed;
        if (HaveSameInode(ofSource, ofPath))
            return isNew ? LinkOutcome.Created : LinkOutcome.Existed;
        if (!isNew)
            return LinkOutcome.NameTaken;
        // Some file systems in user space treat the two names as two files, each with its own cache.
        File.Delete(path);
        return LinkOutcome.Failed;
    }

    /// <summary>Opens a directory, to sync or to lock it.</summary>
    public static SafeFileHandle OpenDirectory(string path)
    {
        int flags = OpenReadOnly | (OperatingSystem.IsLinux() ? OpenCloseOnExec : 0);
        int descriptor = Uninterrupted(() => Open(path, flags));
        return descriptor >= 0 ? new SafeFileHandle(descriptor, ownsHandle: true) : throw Error("open", path);
    }

    // struct statx is the same on every architecture: the inode at byte 32, the device at 136.
    private static bool HaveSameInode(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other) =>
        one[32..40].SequenceEqual(other[32..40]) && one[136..144].SequenceEqual(other[136..144]);

    private static IOException Error(string call, string path) => Error(call, path, Marshal.GetLastPInvokeError());

    private static IOException Error(string call, string path, int code) =>
        PosixStorage.Translate(Failure(call, path, code));

    // Never a DiskFullException, after which callers try again.
    private static IOException Failure(string call, string path, int code) =>
        new($"{call} of {path} failed: {Describe(code)}", code);

    [LibraryImport("libc", EntryPoint = "getrlimit")]
    private static partial int GetLimit(int resource, Span<ulong> softAndHard);

    [LibraryImport("libc", EntryPoint = "setrlimit")]
    private static partial int SetLimit(int resource, ReadOnlySpan<ulong> softAndHard);

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(SafeFileHandle file, string path, int flags, uint mask, Span<byte> status);

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(int directory, string path, int flags, uint mask, Span<byte> status);

    [LibraryImport("libc", EntryPoint = "linkat", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int LinkAt(int sourceDirectory, string source, int directory, string path, int flags);

    [LibraryImport("libc", EntryPoint = "madvise")]
    private static partial int AdviseMemory(nint address, nint length, int advice);

    // On Linux every thread has its own. A thread that is gone has -1.
    [LibraryImport("libc", EntryPoint = "getpriority")]
    private static partial int GetPriority(int which, int who);

    [LibraryImport("libc", EntryPoint = "setpriority")]
    private static partial int SetPriority(int which, int who, int nice);

    // Answers with the error number.
    [LibraryImport("libc", EntryPoint = "posix_fallocate")]
    private static partial int Reserve(SafeFileHandle file, long offset, long length);

    // The type is the first field of struct statfs.
    private static bool IsOnOverlay(SafeFileHandle file)
    {
        Span<long> status = stackalloc long[StatusBytes / sizeof(long)];
        return FileSystemStatus(file, status) == 0 && status[0] == OverlayType;
    }

    [LibraryImport("libc", EntryPoint = "fstatfs")]
    private static partial int FileSystemStatus(SafeFileHandle file, Span<long> status);

    [LibraryImport("libc", EntryPoint = "fcntl")]
    private static partial int Control(int descriptor, int command);

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    private static partial int DataSync(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "sync_file_range", SetLastError = true)]
    private static partial int SyncRange(SafeFileHandle file, long offset, long length, uint flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int FileSync(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "flock", SetLastError = true)]
    private static partial int FileLock(SafeFileHandle file, int operation);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);
}
