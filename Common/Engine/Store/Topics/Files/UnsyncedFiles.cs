using Chorus.Common.Log;
using Chorus.Common.Storage;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The files of a folder that were written and not yet synced. They stay open, because the system may forget a failed
/// write-back of a closed file. One thread.
/// </summary>
/// <param name="storage">The folder.</param>
/// <param name="openMax">Beyond so many open files, the one that was written longest ago is synced; 0: the default.
/// </param>
internal sealed class UnsyncedFiles(IStorage storage, int openMax) : IDisposable
{
    // Under a low limit the connections of clients need nearly all descriptors.
    private readonly int _openMax = openMax > 0 ? openMax
        : DescriptorReserve.MessageFilesMax;

    private readonly LinkedList<(string Name, IStorageFile File)> _byLastWrite = new();
    private readonly Dictionary<string, LinkedListNode<(string Name, IStorageFile File)>> _open = [];
    private Queue<string> _due = new();
    private IOException? _failure;

    /// <summary>The folder.</summary>
    public IStorage Storage => storage;

    /// <summary>Whether a sync has failed.</summary>
    public bool HasFailed => _failure is not null;

    /// <summary>What was written, and neither synced nor written back.</summary>
    public DirtyFiles Dirty { get; } = new();

    /// <summary>Whether <see cref="WriteBackOldest"/> has found that it needs a sync.</summary>
    public bool WritesBackBySync { get; private set; }

    /// <summary>Opens or creates a file, and includes it in the next sync. The next call may close it.</summary>
    public IStorageFile Open(string name)
    {
        if (_open.TryGetValue(name, out var node))
            _byLastWrite.Remove(node);
        else
        {
            if (_open.Count >= _openMax)
                Sync(_byLastWrite.First!.Value.Name);
            IStorageFile file = storage.Exists(name) ? storage.Open(name, writable: true) : storage.Create(name);
            _open[name] = node = new((name, file));
        }
        _byLastWrite.AddLast(node);
        return node.Value.File;
    }

    /// <summary>Hands the oldest of the <see cref="Dirty"/> files to the disk. It still needs a sync.</summary>
    public void WriteBackOldest()
    {
        string name = Dirty.Oldest;
        SyncOnce(() => WritesBackBySync = !_open[name].Value.File.TryStartWriteBack());
        if (WritesBackBySync)
            Sync(name);
        Dirty.Remove(name);
    }

    /// <summary>Deletes a file, if it exists.</summary>
    public void Delete(string name)
    {
        Close(name);
        storage.DeleteIfExists(name);
    }

    /// <summary>Makes the content of a file durable if it is open, and closes it.</summary>
    /// <exception cref="IOException">A sync has failed, now or before; never a <see cref="DiskFullException"/>.
    /// </exception>
    public void Sync(string name)
    {
        if (_open.TryGetValue(name, out var node))
            SyncOnce(node.Value.File.Sync);
        Close(name);
    }

    /// <summary>Makes the names in the folder durable.</summary>
    public void SyncNames() => SyncOnce(storage.SyncDirectory);

    /// <summary>Begins to sync all files in steps, between which files may be written.</summary>
    public void BeginSync() => _due = new(_byLastWrite.Select(open => open.Name));

    /// <summary>Syncs the next file, or at last the folder.</summary>
    /// <returns>False when all that was written before <see cref="BeginSync"/> is durable.</returns>
    public bool ContinueSync()
    {
        while (_due.TryDequeue(out string? name))
        {
            if (!_open.ContainsKey(name))
                continue;
            Sync(name);
            return true;
        }
        SyncNames();
        return false;
    }

    /// <summary>Closes a file if it is open, without a sync.</summary>
    public void Close(string name)
    {
        if (!_open.Remove(name, out var node))
            return;
        _byLastWrite.Remove(node);
        Dirty.Remove(name);
        node.Value.File.Dispose();
    }

    /// <summary>Closes all files, without a sync.</summary>
    public void Dispose()
    {
        while (_byLastWrite.First is { } first)
            Close(first.Value.Name);
    }

    // The system drops the pages that it could not write, so another sync would succeed without them.
    private void SyncOnce(Action sync)
    {
        if (_failure is not null)
            throw _failure;
        try
        {
            sync();
        }
        catch (IOException error)
        {
            _failure = error;
            throw;
        }
    }
}
