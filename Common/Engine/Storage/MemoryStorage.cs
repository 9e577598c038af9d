namespace Chorus.Common.Log;

/// <summary>
/// A directory in memory, for <c>-inmem</c>: nothing survives the process, and nothing waits for a disk. Files
/// take memory only where something other than zeros was written.
/// </summary>
/// <param name="capacityBytes">Room on the pretended device, counted by lengths of files.</param>
internal sealed class MemoryStorage(long capacityBytes = long.MaxValue) : IStorage
{
    private readonly SortedDictionary<string, MemoryContents> _files = new(StringComparer.Ordinal);
    private readonly Lock _gate = new();

    /// <inheritdoc/>
    public string Location => "(memory)";

    /// <summary>Room on the pretended device.</summary>
    public long CapacityBytes { get; set; } = capacityBytes;

    /// <inheritdoc/>
    public long FreeBytes
    {
        get
        {
            lock (_gate)
                return CapacityBytes - _files.Values.Distinct().Sum(file => file.Length);
        }
    }

    /// <summary>The memory that its files take.</summary>
    internal long HeldBytes
    {
        get
        {
            lock (_gate)
                return _files.Values.Distinct().Sum(file => file.HeldBytes);
        }
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> List()
    {
        lock (_gate)
            return [.. _files.Keys];
    }

    /// <inheritdoc/>
    public IStorageFile Create(string name)
    {
        lock (_gate)
        {
            var contents = new MemoryContents();
            if (!_files.TryAdd(name, contents))
                throw new IOException($"{name} exists already");
            return new MemoryFile(this, name, contents);
        }
    }

    /// <inheritdoc/>
    public IStorageFile Open(string name, bool writable)
    {
        lock (_gate)
            return new MemoryFile(this, name, Find(name));
    }

    /// <inheritdoc/>
    public bool Exists(string name)
    {
        lock (_gate)
            return _files.ContainsKey(name);
    }

    /// <inheritdoc/>
    public void Rename(string from, string to)
    {
        lock (_gate)
        {
            _files[to] = Find(from);
            _files.Remove(from);
        }
    }

    /// <inheritdoc/>
    public void Delete(string name)
    {
        lock (_gate)
            _files.Remove(name);
    }

    /// <inheritdoc/>
    public void SyncDirectory()
    {
    }

    /// <inheritdoc/>
    LinkOutcome IStorage.Link(IStorage source, string sourceName, string name)
    {
        lock (_gate)
        {
            if (source != this || !_files.TryGetValue(sourceName, out MemoryContents? contents))
                return LinkOutcome.Failed;
            if (_files.TryAdd(name, contents))
                return LinkOutcome.Created;
            return _files[name] == contents ? LinkOutcome.Existed : LinkOutcome.NameTaken;
        }
    }

    private MemoryContents Find(string name) => _files.TryGetValue(name, out MemoryContents? contents)
        ? contents
        : throw new FileNotFoundException($"{name} does not exist in memory", name);

    private sealed class MemoryFile(MemoryStorage storage, string name, MemoryContents contents) : IStorageFile
    {
        public string Name => name;

        public long Length => contents.Length;

        public void Write(long offset, ReadOnlySpan<byte> bytes)
        {
            if (storage.CapacityBytes != long.MaxValue
                && offset + bytes.Length - contents.Length > Math.Max(0, storage.FreeBytes))
                throw new DiskFullException($"no room for {bytes.Length} bytes of {name} in memory");
            contents.Write(offset, bytes);
        }

        public int Read(long offset, Span<byte> into) => contents.Read(offset, into);

        public void SetLength(long length) => contents.SetLength(length);

        public void Sync()
        {
        }

        public void Dispose()
        {
        }
    }
}

/// <summary>Contents of a file in memory, in pages; a page of zeros is not kept. Safe for two threads.</summary>
internal sealed class MemoryContents
{
    private const int PageBytes = 8 << 10;

    private readonly Lock _gate = new();
    private byte[]?[] _pages = [];
    private long _length;

    public long HeldBytes
    {
        get
        {
            lock (_gate)
                return (long)PageBytes * _pages.Count(page => page is not null);
        }
    }

    public long Length
    {
        get
        {
            lock (_gate)
                return _length;
        }
    }

    public void Write(long offset, ReadOnlySpan<byte> bytes)
    {
        lock (_gate)
        {
            _length = Math.Max(_length, offset + bytes.Length);
            while (bytes.Length > 0)
            {
                int within = (int)(offset % PageBytes);
                ReadOnlySpan<byte> part = bytes[..Math.Min(bytes.Length, PageBytes - within)];
                WritePart((int)(offset / PageBytes), within, part);
                offset += part.Length;
                bytes = bytes[part.Length..];
            }
        }
    }

    public int Read(long offset, Span<byte> into)
    {
        lock (_gate)
        {
            int total = (int)Math.Clamp(_length - offset, 0, into.Length);
            into = into[..total];
            while (into.Length > 0)
            {
                int number = (int)(offset / PageBytes), within = (int)(offset % PageBytes);
                Span<byte> part = into[..Math.Min(into.Length, PageBytes - within)];
                if (number < _pages.Length && _pages[number] is byte[] page)
                    page.AsSpan(within, part.Length).CopyTo(part);
                else
                    part.Clear();
                offset += part.Length;
                into = into[part.Length..];
            }
            return total;
        }
    }

    public void SetLength(long length)
    {
        lock (_gate)
        {
            _length = length;
            int pages = (int)((length + PageBytes - 1) / PageBytes);
            if (pages < _pages.Length)
                Array.Resize(ref _pages, pages);
            if (pages > 0 && pages <= _pages.Length && _pages[pages - 1] is byte[] last)
                last.AsSpan((int)(length - (long)(pages - 1) * PageBytes)).Clear();
        }
    }

    private void WritePart(int number, int within, ReadOnlySpan<byte> part)
    {
        byte[]? page = number < _pages.Length ? _pages[number] : null;
        if (page is null)
        {
            if (!part.ContainsAnyExcept((byte)0))
                return;
            if (number >= _pages.Length)
                Array.Resize(ref _pages, Math.Max(number + 1, _pages.Length * 2));
            page = _pages[number] = new byte[PageBytes];
        }
        part.CopyTo(page.AsSpan(within));
    }
}
