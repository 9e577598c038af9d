using Chorus.Common.Log;

namespace Chorus.Common.Hosting;

/// <summary>
/// Remembers that a Logger has begun a new record after a gap, until an operator accepts that. Thread-safe; only
/// <see cref="Note"/> and <see cref="Work"/> wait for the disk.
/// </summary>
/// <param name="directory">The Logger's folder.</param>
internal sealed class UnacceptedGap(IStorage directory)
{
    private const string FileName = "gap-unaccepted";

    private readonly Lock _fileLock = new();
    private volatile bool _exists = directory.Exists(FileName);
    private volatile bool _isAccepted;

    /// <summary>Whether there is such a gap.</summary>
    public bool Exists => _exists;

    /// <summary>Stores that there is one. Call it before the old record is set aside.</summary>
    public void Note()
    {
        lock (_fileLock)
        {
            directory.CreateAnew(FileName).Dispose();
            directory.SyncDirectory();
            _isAccepted = false;
            _exists = true;
        }
    }

    /// <summary>Has the next <see cref="Work"/> forget the gap.</summary>
    public void Accept() => _isAccepted = _exists;

    /// <summary>Stores an acceptance.</summary>
    public void Work()
    {
        if (!_isAccepted)
            return;
        lock (_fileLock)
        {
            if (!_isAccepted)
                return;
            directory.DeleteIfExists(FileName);
            directory.SyncDirectory();
            _exists = _isAccepted = false;
        }
    }
}
