using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Log;

/// <summary>
/// A file that one process holds while it works on what stands beside it. .NET locks files, too, but goes on without a
/// word where the file system does not lock them, or where it was told not to.
/// </summary>
internal sealed class FileLock : IDisposable
{
    /// <summary>
    /// With 1 in this variable a process goes on where files cannot be locked; whoever sets it takes care that there
    /// is only one.
    /// </summary>
    public const string Variable = "CHORUS_UNLOCKED";

    private readonly SafeFileHandle _file;
    private SafeFileHandle? _folder;
    private bool _isDisposed;

    private FileLock(SafeFileHandle file, bool isHeld, bool isNew) => (_file, IsHeld, IsNew) = (file, isHeld, isNew);

    /// <summary>Whether others are kept out; false only where <see cref="Variable"/> allows it.</summary>
    public bool IsHeld { get; }

    /// <summary>Whether the file was not there before.</summary>
    public bool IsNew { get; }

    /// <summary>Takes the lock, and makes its file where there is none.</summary>
    /// <param name="path">The file; it stays when the lock is given back.</param>
    /// <param name="lockFile">Locks an open file, for tests. Default: the system does.</param>
    /// <returns>Null when another process has it.</returns>
    /// <exception cref="NodeDirectoryException">The file system does not lock files; says what to do.</exception>
    /// <exception cref="IOException">The file cannot be made.</exception>
    /// <exception cref="UnauthorizedAccessException">This user may not write there.</exception>
    public static FileLock? TryTake(string path, Func<SafeFileHandle, int>? lockFile = null)
    {
        bool isNew = !File.Exists(path);
        SafeFileHandle file;
        try
        {
            file = File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        }
        catch (IOException error) when (LibC.IsHeldByAnother(error.HResult))
        {
            return null;
        }
        int code = (lockFile ?? LibC.Lock)(file);
        if (code == 0)
            return new FileLock(file, isHeld: true, isNew);
        if (!LibC.IsHeldByAnother(code) && Environment.GetEnvironmentVariable(Variable) == "1")
            return new FileLock(file, isHeld: false, isNew);
        file.Dispose();
        return LibC.IsHeldByAnother(code) ? null : throw new NodeDirectoryException(
            $"{path} cannot be locked ({LibC.Describe(code)}), so nothing would keep a second process out",
            $"Use a file system that locks files, or mount it with locks; or set {Variable}=1, and make sure that no "
                + "two processes use this directory");
    }

    /// <summary>
    /// Locks the folder of the file, too, where the system does that: so nobody gets in who removes the file first, as
    /// something that a dead process seems to have left.
    /// </summary>
    /// <returns>
    /// False when another process has it: one that works there, or one that has started this one and keeps others out.
    /// </returns>
    public bool TryTakeFolder(string path)
    {
        if (OperatingSystem.IsWindows())
            return true;
        _folder = LibC.OpenDirectory(path);
        return !LibC.IsHeldByAnother(LibC.Lock(_folder));
    }

    /// <summary>Lets others in.</summary>
    public void Dispose()
    {
        if (Interlocked.Exchange(ref _isDisposed, true))
            return;
        if (_folder is not null)
            LibC.UnlockAndClose(_folder);
        LibC.UnlockAndClose(_file);
    }
}
