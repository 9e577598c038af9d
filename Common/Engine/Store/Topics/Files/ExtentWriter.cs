using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Writes and deletes the files of extents. Nothing is durable before it is synced. One thread.</summary>
/// <remarks>
/// A file stays open until it is synced, because the system may forget a failed write-back of a closed file.
/// </remarks>
/// <param name="storage">The folder.</param>
/// <param name="openMax">Beyond so many open files, the one that was written longest ago is synced; 0: the default.
/// </param>
internal sealed class ExtentWriter(IStorage storage, int openMax = 0) : IDisposable
{
    // Under a low limit the connections of clients need nearly all descriptors.
    private readonly int _openMax = openMax > 0 ? openMax
        : LibC.OpenFilesMax is > 4_096 and var most ? (int)Math.Min(most / 4, 32_768) : 32;

    private readonly LinkedList<(ExtentKey Key, IStorageFile File)> _byLastWrite = new();
    private readonly Dictionary<ExtentKey, LinkedListNode<(ExtentKey Key, IStorageFile File)>> _open = [];
    private Queue<ExtentKey> _due = new();
    private IOException? _failure;

    /// <summary>The folder.</summary>
    public IStorage Storage => storage;

    /// <summary>Whether a sync has failed.</summary>
    public bool HasFailed => _failure is not null;

    /// <summary>What was written, and neither synced nor written back.</summary>
    public DirtyFiles Dirty { get; } = new();

    /// <summary>Whether <see cref="WriteBackOldest"/> has found that it needs a sync.</summary>
    public bool WritesBackBySync { get; private set; }

    /// <summary>Writes at a position, and creates the file if it is missing.</summary>
    /// <returns>False if the file ended before the position.</returns>
    public bool Write(ExtentKey key, int position, ReadOnlySpan<byte> bytes)
    {
        IStorageFile file = Open(key);
        bool isContinued = file.Length >= position;
        file.Write(position, bytes);
        Dirty.Add(key, bytes.Length);
        return isContinued;
    }

    /// <summary>Hands the oldest of the <see cref="Dirty"/> files to the disk. It still needs a sync.</summary>
    /// <exception cref="IOException">As for <see cref="Sync"/>.</exception>
    public void WriteBackOldest()
    {
        ExtentKey key = Dirty.Oldest;
        SyncOnce(() => WritesBackBySync = !_open[key].Value.File.TryStartWriteBack());
        if (WritesBackBySync)
            SyncAndClose(key);
        Dirty.Remove(key);
    }

    /// <summary>
    /// Continues with the file that has the extent's name now, and includes it in the next sync: an earlier process
    /// may not have synced it. The caller must then verify it on the disk.
    /// </summary>
    public void Adopt(ExtentKey key)
    {
        Close(key);
        if (storage.Exists(key.FileName))
            Open(key);
    }

    /// <summary>Copies the beginning of a file from a folder, without verifying it.</summary>
    public void CopyFrom(IStorage source, ExtentKey key, int bytes)
    {
        for (int at = 0; at < bytes && ExtentReader.ReadPiece(source, key, at, bytes - at) is { IsEmpty: false } piece;
            at += piece.Length)
            Write(key, at, piece.Span);
    }

    /// <summary>
    /// Writes a file over itself, and cuts it to a length. After a failed sync the page cache may show bytes that the
    /// disk lacks, and no later sync would write them.
    /// </summary>
    /// <returns>What it holds.</returns>
    public ExtentPrefix Rewrite(ExtentKey key, int bytes)
    {
        Cut(key, bytes);
        CopyFrom(storage, key, bytes);
        return ExtentReader.Verify(storage, key, bytes);
    }

    /// <summary>Removes what follows a length of a file, and includes the file in the next sync.</summary>
    public void Cut(ExtentKey key, int bytes)
    {
        if (ExtentReader.LengthOf(storage, key) == 0)
            return;
        // Adopting it would close it, and could lose an error of its write-back.
        Write(key, 0, []);
        using IStorageFile file = storage.Open(key.FileName, writable: true);
        if (file.Length > bytes)
            file.SetLength(bytes);
    }

    /// <summary>Deletes a file, if it exists.</summary>
    public void Delete(ExtentKey key)
    {
        Close(key);
        storage.DeleteIfExists(key.FileName);
    }

    /// <summary>Makes everything durable that was written.</summary>
    /// <exception cref="IOException">A sync has failed, now or before; never a <see cref="DiskFullException"/>.
    /// </exception>
    public void Sync()
    {
        BeginSync();
        while (ContinueSync())
        {
        }
    }

    /// <summary>Makes one file durable, with its name.</summary>
    public void SyncFile(ExtentKey key)
    {
        if (_open.ContainsKey(key))
            SyncAndClose(key);
        SyncOnce(storage.SyncDirectory);
    }

    /// <summary>Begins a <see cref="Sync"/> in steps, between which files may be written.</summary>
    public void BeginSync() => _due = new(_byLastWrite.Select(open => open.Key));

    /// <summary>Syncs the next file, or at last the folder.</summary>
    /// <returns>False when all that was written before <see cref="BeginSync"/> is durable.</returns>
    public bool ContinueSync()
    {
        while (_due.TryDequeue(out ExtentKey key))
        {
            if (!_open.ContainsKey(key))
                continue;
            SyncAndClose(key);
            return true;
        }
        SyncOnce(storage.SyncDirectory);
        return false;
    }

    /// <summary>Closes all files, without a sync.</summary>
    public void Dispose()
    {
        while (_byLastWrite.First is { } first)
            Close(first.Value.Key);
    }

    private IStorageFile Open(ExtentKey key)
    {
        if (_open.TryGetValue(key, out var node))
            _byLastWrite.Remove(node);
        else
        {
            if (_open.Count >= _openMax)
                SyncAndClose(_byLastWrite.First!.Value.Key);
            string name = key.FileName;
            IStorageFile file = storage.Exists(name) ? storage.Open(name, writable: true) : storage.Create(name);
            _open[key] = node = new((key, file));
        }
        _byLastWrite.AddLast(node);
        return node.Value.File;
    }

    private void SyncAndClose(ExtentKey key)
    {
        SyncOnce(_open[key].Value.File.Sync);
        Close(key);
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
            _failure = TopicMutants.FailedSyncIgnored ? null : error;
            if (_failure is not null)
                throw;
        }
    }

    private void Close(ExtentKey key)
    {
        if (!_open.Remove(key, out var node))
            return;
        _byLastWrite.Remove(node);
        Dirty.Remove(key);
        node.Value.File.Dispose();
    }
}
