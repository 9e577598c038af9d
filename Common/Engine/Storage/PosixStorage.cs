using Chorus.Common.Storage;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Log;

/// <summary>A real directory.</summary>
internal sealed class PosixStorage : IStorage
{
    private const int NoSpaceLeft = 28;
    private const int ReadOnlyFileSystem = 30;
    private const int QuotaExceededLinux = 122;
    private const int QuotaExceededMac = 69;
    private const int OutOfMemory = 12;
    private const int TooManyOpenInSystem = 23;
    private const int TooManyOpenInProcess = 24;
    private static readonly string[] WritesElsewhere = ["btrfs", "zfs", "bcachefs"];
    private readonly DriveInfo? _drive;
    private volatile bool _syncsNames = true;
    private volatile FileLedger? _ledger;

    /// <summary>Opens a directory, made where it is missing.</summary>
    public PosixStorage(string path)
    {
        Location = Path.GetFullPath(path);
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, Location);
        if (!Directory.Exists(Location))
        {
            Translated(() => Directory.CreateDirectory(Location));
            if (Path.GetDirectoryName(Location) is string parent)
                LibC.SyncDirectory(parent);
        }
        // On Windows a DriveInfo knows only drive letters.
        _drive = OperatingSystem.IsWindows() ? null : new DriveInfo(Location);
        KeepsRoom = _drive is null || !WritesElsewhere.Contains(FileSystemOf(_drive));
    }

    /// <inheritdoc/>
    public string Location { get; }

    /// <inheritdoc/>
    public bool KeepsRoom { get; }

    /// <inheritdoc/>
    public IReadOnlyList<string> Notes =>
    [
        .. _syncsNames ? (string[])[] : [
            $"{Location}: the file system does not sync directories, so a power failure may lose new files; missing "
                + "data is then fetched from the others."],
    ];

    /// <inheritdoc/>
    public long FreeBytes
    {
        get
        {
            using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, Location);
            try
            {
                return OperatingSystem.IsWindows() ? WindowsFiles.SpaceOf(Location).Free : _drive!.AvailableFreeSpace;
            }
            catch (IOException) when (!Directory.Exists(Location))
            {
                // The check of the files reports the removed directory; a full disk would be the wrong cause.
                return long.MaxValue;
            }
        }
    }

    /// <summary>The size of the disk that holds a directory.</summary>
    internal static long CapacityOf(string path) =>
        OperatingSystem.IsWindows() ? WindowsFiles.SpaceOf(path).Total : new DriveInfo(path).TotalSize;

    /// <inheritdoc/>
    public IReadOnlyList<string> List()
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, Location);
        string[] names = OnceThereAreFree(() => Directory.EnumerateFiles(Location)
            .Where(path => !(OperatingSystem.IsWindows() && WindowsFiles.TryRemoveDeleted(path)))
            .Select(path => Path.GetFileName(path))
            .ToArray());
        Array.Sort(names, StringComparer.Ordinal);
        return names;
    }

    /// <inheritdoc/>
    public IStorageFile Create(string name) => Noted(name, Open(name, FileMode.CreateNew, FileAccess.ReadWrite));

    /// <inheritdoc/>
    public IStorageFile CreateReserved(string name, long length)
    {
        PosixFile file = Open(name, FileMode.CreateNew, FileAccess.ReadWrite);
        try
        {
            file.Reserve(length);
            return Noted(name, file);
        }
        catch (IOException)
        {
            file.Dispose();
            Delete(name);
            throw;
        }
    }

    /// <inheritdoc/>
    public IStorageFile CreateUncached(string name) => Noted(name, PastTheCache(
        name, FileMode.CreateNew, FileAccess.ReadWrite, (path, handle) => new PosixFile(path, handle)));

    /// <inheritdoc/>
    public IStorageFile OpenUncached(string name) => Noted(name, PastTheCache(
        name, FileMode.Open, FileAccess.ReadWrite, (path, handle) => new PosixFile(path, handle)));

    /// <inheritdoc/>
    public IStorageFile Open(string name, bool writable) => writable
        ? Noted(name, Open(name, FileMode.Open, FileAccess.ReadWrite))
        : Open(name, FileMode.Open, FileAccess.Read);

    // .NET's own way also examines and locks the file, which takes longer than a short read. It is used only
    // after an error, to throw the usual exception.
    IStorageFile? IStorage.OpenIfPresent(string name)
    {
        string path = PathOf(name);
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, path);
        if (LibC.TryOpenToRead(path, out bool isMissing) is { } handle)
            return new PosixFile(path, handle);
        return !isMissing && Exists(name) ? Open(name, writable: false) : null;
    }

    /// <inheritdoc/>
    public IStorageFile OpenCold(string name) =>
        PastTheCache(name, FileMode.Open, FileAccess.Read, (path, handle) => new ColdFile(path, handle));

    /// <inheritdoc/>
    public IStorageFile OpenSequential(string name) =>
        PastTheCache(name, FileMode.Open, FileAccess.Read, (path, handle) => new PrefetchedFile(path, handle));

    /// <inheritdoc/>
    public bool Exists(string name)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, PathOf(name));
        // File.Exists takes every failure for a file that is not there; a new vote would stand in for the one that was.
        // FileInfo gives a missing file all attributes, without the cost of an exception. On Windows it does the same
        // for a drive that is not ready.
        if (!OperatingSystem.IsWindows())
            return !new FileInfo(PathOf(name)).Attributes.HasFlag(FileAttributes.Directory);
        try
        {
            return !File.GetAttributes(PathOf(name)).HasFlag(FileAttributes.Directory);
        }
        catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            return false;
        }
    }

    /// <inheritdoc/>
    public void Rename(string from, string to)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, PathOf(from));
        if (_ledger is { } ledger)
            Translated(() => ledger.Rename(from, to, () => Move(PathOf(from), PathOf(to))));
        else
            Translated(() => Move(PathOf(from), PathOf(to)));
    }

    /// <inheritdoc/>
    public void Delete(string name)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, PathOf(name));
        _ledger?.Removing(name);
        if (OperatingSystem.IsWindows())
            WindowsFiles.Delete(PathOf(name));
        else
            Translated(() => File.Delete(PathOf(name)));
    }

    /// <inheritdoc/>
    public void SyncDirectory() => _syncsNames = LibC.SyncDirectory(Location);

    /// <summary>Whether each file that is written is closed to other accounts, because the folder is not.</summary>
    internal bool ClosesFiles { get; set; }

    /// <summary>Opens a directory. If it is missing, it is made and closed to other accounts.</summary>
    internal static PosixStorage OpenPrivate(string path)
    {
        Translated(() => PrivatePaths.CreateFolder(path));
        return new PosixStorage(path);
    }

    /// <summary>From now on notes what is done to files, so that changes by other processes can be found.</summary>
    /// <param name="isWatched">Whether the loss of a file matters, by its name.</param>
    internal FileLedger KeepLedger(Func<string, bool> isWatched) => _ledger = new FileLedger(this, isWatched);

    /// <summary>Moves a file to another directory, where none has its name.</summary>
    internal void MoveTo(PosixStorage other, string name)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, PathOf(name));
        _ledger?.Removing(name);
        Translated(() => File.Move(PathOf(name), other.PathOf(name)));
    }

    /// <summary>Tells a full device, or an exhausted quota, from other failures.</summary>
    internal static IOException Translate(IOException error) =>
        error.HResult is NoSpaceLeft || WindowsFiles.IsDiskFull(error.HResult)
        || error.HResult == (OperatingSystem.IsMacOS() ? QuotaExceededMac : QuotaExceededLinux)
            ? new DiskFullException(error.Message)
            : error;

    /// <summary>Makes a call whose lack of room is a <see cref="DiskFullException"/>.</summary>
    internal static void Translated(Action call)
    {
        try
        {
            call();
        }
        catch (IOException error) when (Translate(error) != error)
        {
            throw Translate(error);
        }
    }

    /// <summary>
    /// Whether a failure says that the process, or the system, has as many files open as it may: nothing is wrong with
    /// the file.
    /// </summary>
    internal static bool IsOutOfDescriptors(IOException error) =>
        error.HResult is OutOfMemory or TooManyOpenInSystem or TooManyOpenInProcess
        || WindowsFiles.IsOutOfHandles(error.HResult);

    /// <summary>Opens something, waiting for a free descriptor where the thread may.</summary>
    internal static T OnceThereAreFree<T>(Func<T> open)
    {
        while (true)
        {
            try
            {
                return open();
            }
            catch (IOException error) when (IsOutOfDescriptors(error))
            {
                DescriptorReserve.NoteExhaustion();
                if (!IoRetry.TryRest(error))
                    throw;
            }
        }
    }

    /// <summary>Whether a failure says that nothing can be written to the file system.</summary>
    internal static bool IsReadOnly(IOException error) =>
        error.HResult == ReadOnlyFileSystem || WindowsFiles.IsReadOnly(error.HResult);

    private static void Move(string from, string to)
    {
        if (OperatingSystem.IsWindows())
            WindowsFiles.Rename(from, to);
        else
            File.Move(from, to, overwrite: true);
    }

    // Some mounts tell nobody what they are.
    private static string FileSystemOf(DriveInfo drive)
    {
        try
        {
            return drive.DriveFormat;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return "";
        }
    }

    // As any other file where there is no such way.
    private IStorageFile PastTheCache(
        string name, FileMode mode, FileAccess access, Func<string, SafeFileHandle, IStorageFile> file)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, PathOf(name));
        PosixFile cached = Open(name, mode, access);
        string path = PathOf(name);
        if (UncachedFile.TryOpen(path, access == FileAccess.ReadWrite) is not { } handle)
            return cached;
        cached.Dispose();
        return file(path, handle);
    }

    private PosixFile Open(string name, FileMode mode, FileAccess access)
    {
        string path = PathOf(name);
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, path);
        try
        {
            if (ClosesFiles && access != FileAccess.Read && File.Exists(path) == (mode == FileMode.Open))
            {
                PrivatePaths.CreateOrCloseFile(path);
                mode = FileMode.Open;
            }
            return new PosixFile(
                path,
                OnceThereAreFree(
                    () => File.OpenHandle(path, mode, access, FileShare.ReadWrite | FileShare.Delete)));
        }
        catch (IOException error)
        {
            throw Translate(error);
        }
    }

    private IStorageFile Noted(string name, IStorageFile file) => _ledger?.Opened(name, (PosixFile)file) ?? file;

    private string PathOf(string name) => Path.Combine(Location, name);
}

/// <summary>A file of the operating system.</summary>
internal sealed class PosixFile(string path, SafeFileHandle handle) : IStorageFile
{
    /// <inheritdoc/>
    public string Name { get; } = Path.GetFileName(path);

    /// <summary>The path under which it was opened.</summary>
    public string FullName => path;

    /// <summary>Its descriptor.</summary>
    public SafeFileHandle Handle => handle;

    /// <inheritdoc/>
    public long Length
    {
        get
        {
            using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, path);
            return RandomAccess.GetLength(handle);
        }
    }

    /// <inheritdoc/>
    public void Write(long offset, ReadOnlySpan<byte> bytes)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Write, path);
        try
        {
            RandomAccess.Write(handle, bytes, offset);
        }
        catch (IOException error)
        {
            throw PosixStorage.Translate(error);
        }
    }

    /// <inheritdoc/>
    public int Read(long offset, Span<byte> into)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Read, path);
        int total = 0;
        while (total < into.Length)
        {
            int read = RandomAccess.Read(handle, into[total..], offset + total);
            if (read == 0)
                break;
            total += read;
        }
        return total;
    }

    /// <inheritdoc/>
    public void SetLength(long length)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Write, path);
        try
        {
            RandomAccess.SetLength(handle, length);
        }
        catch (IOException error)
        {
            throw PosixStorage.Translate(error);
        }
    }

    /// <summary>Reserves its space, where the file system can; it has its length in any case.</summary>
    /// <exception cref="DiskFullException">There is no room.</exception>
    public void Reserve(long length)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Write, path);
        if (!LibC.TryReserve(handle, length, path))
            SetLength(length);
    }

    /// <inheritdoc/>
    public void Sync() => LibC.SyncData(handle, path);

    /// <inheritdoc/>
    bool IStorageFile.TryStartWriteBack() => LibC.TryStartWriteBack(handle, path);

    /// <inheritdoc/>
    public void Dispose()
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, path);
        handle.Dispose();
    }
}
