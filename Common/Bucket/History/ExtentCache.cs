using System.Buffers;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>
/// A folder of limited size, into which extents are downloaded for readers. Thread-safe; downloads run on threads of
/// their own. Nothing in it outlives the process.
/// </summary>
/// <remarks>
/// No file is used under the lock. A reader pins its entry instead, and the file of an evicted entry is deleted when
/// its last reader has left.
/// </remarks>
/// <param name="open">Creates the folder, when the first download begins.</param>
/// <param name="bytesMax">Its size. At the limit, readers wait until others have read what they asked for.</param>
/// <param name="download">Downloads and verifies an object; false if it no longer exists.</param>
/// <param name="failed">Hears why a download has failed.</param>
/// <param name="clock">Time.</param>
internal sealed class ExtentCache(
    Func<IStorage> open, long bytesMax, Func<StoredExtent, Memory<byte>, bool> download, Action<Exception> failed,
    IClock clock) : IDisposable
{
    private const int DownloadsMax = 16;
    private const int DownloadsAheadMax = 8;
    private const long RetryMicros = 500_000;

    // Readers do not wait for a download that takes longer; they get an error and ask again.
    private const long SlowMicros = 3_000_000;

    // Without this, many readers could evict each other's downloads before they have read them.
    private const long UnreadMicros = 10_000_000;

    // The shared pool would keep a buffer for the thread that returns it, and each of these threads ends then.
    private readonly ArrayPool<byte> _buffers = ArrayPool<byte>.Create(ArchiveLoader.FileBytesMax, DownloadsAheadMax);
    private readonly Lock _lock = new();
    private readonly Dictionary<ExtentKey, Entry> _entries = [];
    private readonly List<Entry> _running = [];
    private readonly List<Entry> _evicted = [];

    // Only downloads wait for this one.
    private readonly Lock _opening = new();
    private volatile CacheFolder? _folder;
    private long _bytes;
    private bool _isClosed;

    /// <summary>Downloads that were started for a waiting reader.</summary>
    public long MissesTotal { get; private set; }

    /// <summary>Whether the calling thread holds the lock, and so must not use a file.</summary>
    public bool IsLockHeld => _lock.IsHeldByCurrentThread;

    /// <summary>The disk space that it may still take.</summary>
    public long UnusedBytes => Math.Max(0, bytesMax - Volatile.Read(ref _bytes));

    /// <summary>Adds the batches of an extent to a page, if the extent is here.</summary>
    /// <param name="extent">The extent.</param>
    /// <param name="page">The page.</param>
    /// <param name="continues">Whether the reader will ask for the rest of the extent, which then stays here.</param>
    public bool TryFill(ExtentObject extent, PageBuilder page, bool continues)
    {
        if (Enter(extent) is not { } entry)
            return false;
        bool isSound = false;
        try
        {
            isSound = entry.Folder!.Reader.TryFill(extent.Extent, extent.Bytes, page);
            return isSound;
        }
        finally
        {
            Leave(entry, wasRead: !continues || page.Next >= extent.End, isSound);
        }
    }

    /// <summary>Whether an extent is here.</summary>
    public bool Has(ExtentObject extent)
    {
        lock (_lock)
            return _entries.TryGetValue(extent.Extent, out Entry? entry) && entry.IsReady && entry.Extent == extent;
    }

    /// <summary>Keeps the file of an extent until the pin is released; null if the extent is not here.</summary>
    /// <param name="extent">The extent.</param>
    /// <param name="page">The page that is filled from it; null for the builder of the index.</param>
    public FolderPin? Pin(ExtentObject extent, PageBuilder? page)
    {
        if (Enter(extent) is not { } entry)
            return null;
        return new FolderPin(
            entry.Folder!.Storage, () => Leave(entry, page is null ? null : page.Next >= extent.End, isSound: true));
    }

    /// <summary>Starts the download of an extent that a reader waits for, if there is room.</summary>
    /// <returns>Ends when another attempt may succeed; null if waiting is not worthwhile.</returns>
    public Task? Request(StoredExtent extent)
    {
        Task? next;
        lock (_lock)
        {
            if (TryStart(extent, isAhead: false))
                MissesTotal++;
            next = NextChanceOf(extent.Object.Extent);
        }
        DeleteEvicted();
        return next;
    }

    /// <summary>Starts the download of an extent that a reader will probably need, if there is much room.</summary>
    public void ReadAhead(StoredExtent extent)
    {
        lock (_lock)
            TryStart(extent, isAhead: true);
        DeleteEvicted();
    }

    /// <summary>Whether it has or is downloading a file of an erased topic.</summary>
    public bool HasErased(PartitionStarts starts)
    {
        lock (_lock)
            return _entries.Values.Concat(_evicted).Any(entry => starts.IsErased(entry.Extent.Extent.Files));
    }

    /// <summary>Deletes the files of erased topics, except those that are being downloaded.</summary>
    public void EvictErased(PartitionStarts starts)
    {
        lock (_lock)
        {
            foreach (Entry entry in _entries.Values.Except(_running).ToArray())
            {
                if (starts.IsErased(entry.Extent.Extent.Files))
                    Evict(entry);
            }
        }
        DeleteEvicted();
    }

    /// <summary>Waits for the downloads, which the caller has cancelled.</summary>
    public void Dispose()
    {
        Task[] running;
        lock (_lock)
        {
            _isClosed = true;
            running = [.. _running.Select(entry => entry.Download)];
        }
        Task.WaitAll(running);
    }

    private Entry? Enter(ExtentObject extent)
    {
        lock (_lock)
        {
            if (!_entries.TryGetValue(extent.Extent, out Entry? entry) || !entry.IsReady || entry.Extent != extent)
                return null;
            entry.UsedMicros = clock.MonotonicMicros;
            entry.Readers++;
            return entry;
        }
    }

    private void Leave(Entry entry, bool? wasRead, bool isSound)
    {
        lock (_lock)
        {
            entry.Readers--;
            entry.WasRead = wasRead ?? entry.WasRead;
            if (!isSound && _entries.GetValueOrDefault(entry.Extent.Extent) == entry)
                Evict(entry);
        }
        DeleteEvicted();
    }

    private Task? NextChanceOf(ExtentKey key)
    {
        long now = clock.MonotonicMicros;
        Entry? own = _entries.GetValueOrDefault(key);
        if (own is { IsReady: true })
            return Task.CompletedTask;
        Task[] awaited =
        [
            .. _running.Where(one => (own is null || one == own) && now - one.UsedMicros < SlowMicros)
                .Select(one => one.Download),
        ];
        return awaited.Length == 0 ? null : Task.WhenAny(awaited);
    }

    private bool TryStart(StoredExtent stored, bool isAhead)
    {
        long now = clock.MonotonicMicros;
        ExtentObject extent = stored.Object;
        if (_entries.TryGetValue(extent.Extent, out Entry? old))
        {
            bool isCurrent = old.IsReady ? old.Extent == extent : now - old.UsedMicros < RetryMicros;
            if (isCurrent || _running.Contains(old))
                return false;
            Evict(old);
        }
        if (_isClosed || _running.Count >= (isAhead ? DownloadsAheadMax : DownloadsMax)
            || !TryMakeRoom(extent.Bytes, isAhead, now))
            return false;
        var entry = new Entry(extent) { UsedMicros = now };
        _entries[extent.Extent] = entry;
        _bytes += extent.Bytes;
        _running.Add(entry);
        Task? deletion = _evicted.Find(one => one.Extent.Extent == extent.Extent)?.Deleted.Task;
        entry.Download = Task.Factory.StartNew(
            () => Download(entry, stored, deletion), TaskCreationOptions.LongRunning);
        return true;
    }

    // Reading ahead takes at most half of the room, and evicts nothing that a reader may still be in.
    private bool TryMakeRoom(long bytes, bool isAhead, long nowMicros)
    {
        bool IsAwaited(Entry entry) => entry.Readers > 0 || _running.Contains(entry)
            || (entry is { IsReady: true, WasRead: false } && nowMicros - entry.UsedMicros < UnreadMicros);
        long awaitedBytes = _entries.Values.Where(IsAwaited).Sum(entry => (long)entry.Extent.Bytes);
        if (awaitedBytes + bytes > (isAhead ? bytesMax / 2 : Math.Max(bytesMax, bytes)))
            return false;
        while (_bytes + bytes > bytesMax
            && _entries.Values.Where(entry => !IsAwaited(entry)).MinBy(entry => entry.UsedMicros) is { } oldest)
            Evict(oldest);
        return true;
    }

    private void Download(Entry entry, StoredExtent stored, Task? earlierDeletion)
    {
        // An earlier file of the extent has the same name, so its deletion could hit the new one.
        earlierDeletion?.Wait();
        bool isReady = false;
        try
        {
            byte[] buffer = _buffers.Rent(stored.Object.Bytes);
            Memory<byte> bytes = buffer.AsMemory(0, stored.Object.Bytes);
            if (download(stored, bytes))
            {
                entry.Folder = OpenFolder();
                using IStorageFile file = entry.Folder.Storage.CreateAnew(stored.Object.Extent.FileName);
                file.Write(0, bytes.Span);
                isReady = true;
            }
            _buffers.Return(buffer);
        }
        catch (Exception error)
        {
            NoteFailure(error);
        }
        lock (_lock)
        {
            _running.Remove(entry);
            entry.IsReady = isReady;
            entry.UsedMicros = clock.MonotonicMicros;
        }
    }

    private CacheFolder OpenFolder()
    {
        lock (_opening)
        {
            if (_folder is { } folder)
                return folder;
            IStorage storage = open();
            return _folder = new CacheFolder(storage, new ExtentReader(storage));
        }
    }

    private void NoteFailure(Exception error)
    {
        failed(error);
        if (error is not (IOException or UnauthorizedAccessException))
            return;
        // The disk may be full, or the folder gone.
        lock (_lock)
        {
            foreach (Entry entry in _entries.Values.Except(_running).ToArray())
                Evict(entry);
            if (_running.Count == 1)
                _folder = null;
        }
        DeleteEvicted();
    }

    private void Evict(Entry entry)
    {
        _entries.Remove(entry.Extent.Extent);
        _bytes -= entry.Extent.Bytes;
        _evicted.Add(entry);
    }

    // Every method that may evict calls this after it has left the lock.
    private void DeleteEvicted()
    {
        while (TakeEvicted() is { } entry)
        {
            try
            {
                entry.Folder?.Storage.DeleteIfExists(entry.Extent.Extent.FileName);
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                failed(error);
            }
            lock (_lock)
                _evicted.Remove(entry);
            entry.Deleted.SetResult();
        }
    }

    private Entry? TakeEvicted()
    {
        lock (_lock)
        {
            Entry? entry = _evicted.Find(one => one is { Readers: 0, IsBeingDeleted: false });
            entry?.IsBeingDeleted = true;
            return entry;
        }
    }

    private sealed record CacheFolder(IStorage Storage, ExtentReader Reader);

    private sealed class Entry(ExtentObject extent)
    {
        public ExtentObject Extent => extent;

        public Task Download { get; set; } = Task.CompletedTask;

        /// <summary>Where its file is; null if none was created.</summary>
        public CacheFolder? Folder { get; set; }

        public bool IsReady { get; set; }

        /// <summary>The threads that are reading its file.</summary>
        public int Readers { get; set; }

        public bool IsBeingDeleted { get; set; }

        public TaskCompletionSource Deleted { get; } = new();

        /// <summary>Whether its last reader has finished with it.</summary>
        public bool WasRead { get; set; }

        /// <summary>When its download began or ended, or it was last read.</summary>
        public long UsedMicros { get; set; }
    }
}
