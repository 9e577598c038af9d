using Chorus.Common.Storage;

namespace Chorus.Common.Log;

/// <summary>
/// Keeps the files of a folder open for a moment after they were read. A read by key takes a few bytes from each of
/// many files, so opening them is much of its cost. Thread-safe.
/// </summary>
/// <remarks>
/// The owner reports each name that it gives to another file, or removes. What another process does to the folder shows
/// within <see cref="Lifetime"/>.
/// </remarks>
internal sealed class LingeringFiles(TimeProvider time)
{
    /// <summary>All files are closed so long after the first one was kept.</summary>
    public static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(1);

    // One more closes them all.
    private readonly int _countMax = Math.Min(DescriptorReserve.MessageFilesMax / 4, 256);
    private readonly Lock _lock = new();
    private readonly Dictionary<string, IStorageFile> _idle = [];
    private ITimer? _expiry;

    // Rises whenever a name may have come to mean another file. A file that was in use meanwhile is not kept.
    private long _generation;

    /// <summary>Like <see cref="IStorage.OpenIfPresent"/>. The caller has the file to itself until it disposes it.
    /// </summary>
    public IStorageFile? Open(IStorage folder, string name)
    {
        IStorageFile? file;
        long generation;
        lock (_lock)
        {
            generation = _generation;
            _idle.Remove(name, out file);
        }
        file ??= folder.OpenIfPresent(name);
        return file is null ? null : new Loan(this, file, generation);
    }

    /// <summary>Closes the file that a name has meant. Call it after the change.</summary>
    public void Forget(string name)
    {
        IStorageFile? file;
        lock (_lock)
        {
            _generation++;
            _idle.Remove(name, out file);
        }
        file?.Dispose();
    }

    private void CloseAll()
    {
        IStorageFile[] files;
        lock (_lock)
        {
            _generation++;
            files = [.. _idle.Values];
            _idle.Clear();
            _expiry?.Dispose();
            _expiry = null;
        }
        Array.ForEach(files, file => file.Dispose());
    }

    private void Return(IStorageFile file, long generation)
    {
        bool isKept;
        bool isFull;
        lock (_lock)
        {
            isKept = generation == _generation && _idle.TryAdd(file.Name, file);
            isFull = _idle.Count > _countMax;
            if (isKept)
                _expiry ??= time.CreateTimer(_ => CloseAll(), null, Lifetime, Timeout.InfiniteTimeSpan);
        }
        if (!isKept)
            file.Dispose();
        if (isFull)
            CloseAll();
    }

    private sealed class Loan(LingeringFiles owner, IStorageFile file, long generation) : IStorageFile
    {
        private bool _isReturned;

        public string Name => file.Name;

        public long Length => file.Length;

        public int Read(long offset, Span<byte> into) => file.Read(offset, into);

        public void Write(long offset, ReadOnlySpan<byte> bytes) => file.Write(offset, bytes);

        public void SetLength(long length) => file.SetLength(length);

        public void Sync() => file.Sync();

        public void Dispose()
        {
            if (!_isReturned)
                owner.Return(file, generation);
            _isReturned = true;
        }
    }
}
