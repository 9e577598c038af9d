using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Log;

/// <summary>
/// The files that a directory must hold, by what this process has done to it. Writes to a file that another process has
/// removed or replaced still succeed, so only a comparison shows that they are lost.
/// </summary>
/// <remarks>
/// Any thread may report a change. An entry is taken out before its file is renamed or removed, and a difference counts
/// only if its entry is still there afterwards, so the process's own changes are never reported.
/// </remarks>
internal sealed class FileLedger
{
    // Bounds the work of one check where a logger has thousands of segments.
    private const int ClosedSegmentsPerCheck = 64;
    private const int HeadBytes = 512;
    private const string Removed = "was removed";

    private readonly string _location;
    private readonly Func<string, bool> _isWatched;
    private readonly Dictionary<string, Entry> _entries = [];
    private readonly Lock _lock = new();
    private readonly byte[] _buffer;
    private readonly int _start;
    private long _checks;

    /// <summary>Begins with the files that are there; none of them may be open for writing.</summary>
    /// <param name="storage">The directory.</param>
    /// <param name="isWatched">Whether the loss of a file matters, by its name.</param>
    public FileLedger(IStorage storage, Func<string, bool> isWatched)
    {
        (_location, _isWatched) = (storage.Location, isWatched);
        _buffer = UncachedFile.Allocate(WatchedFile.SampleBytes, out _start);
        foreach (string name in storage.List().Where(isWatched))
        {
            using IStorageFile file = storage.Open(name, writable: false);
            _entries[name] = new Entry(name, null, file.Length, null);
        }
    }

    /// <summary>A file was opened for writing.</summary>
    public IStorageFile Opened(string name, PosixFile file)
    {
        var watched = new WatchedFile(file, Closing);
        lock (_lock)
            _entries[name] = new Entry(name, watched, 0, _entries.GetValueOrDefault(name)?.Loss);
        return watched;
    }

    /// <summary>Renames a file by a call, and follows it.</summary>
    public void Rename(string from, string to, Action rename)
    {
        Entry? entry;
        lock (_lock)
        {
            _entries.Remove(from, out entry);
            _entries.Remove(to);
        }
        string name = from;
        try
        {
            rename();
            name = to;
        }
        finally
        {
            lock (_lock)
            {
                if (entry is not null)
                    _entries[name] = new Entry(name, entry.Open, entry.Length, entry.Loss);
            }
        }
    }

    /// <summary>A file is about to be removed.</summary>
    public void Removing(string name)
    {
        lock (_lock)
            _entries.Remove(name);
    }

    /// <summary>Compares the directory with the ledger. Each loss is returned once. One thread at a time.</summary>
    /// <param name="isComplete">Whether all closed segments are checked, or those that have waited longest.</param>
    public List<FileLoss> Check(bool isComplete)
    {
        Entry[] entries;
        lock (_lock)
            entries = [.. _entries.Values];
        ILookup<bool, Entry> many = entries.Where(entry => _isWatched(entry.Name)).ToLookup(entry =>
            !isComplete && entry.Open is null && entry.Name.StartsWith("segment-", StringComparison.Ordinal));
        List<FileLoss> losses = [];
        foreach (Entry entry in many[false].Concat(many[true].OrderBy(one => one.Checked).Take(ClosedSegmentsPerCheck)))
        {
            entry.Checked = ++_checks;
            if ((entry.Loss ?? Try(() => Compare(entry))) is not { } what)
                continue;
            var loss = new FileLoss(_location, entry.Name, what);
            lock (_lock)
            {
                if (_entries.GetValueOrDefault(entry.Name) == entry && _entries.Remove(entry.Name))
                    losses.Add(loss);
            }
        }
        return losses;
    }

    // A failure to look, such as a lack of descriptors, proves nothing: the next check tries again.
    private static string? Try(Func<string?> compare)
    {
        try
        {
            return compare();
        }
        catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            return Removed;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ObjectDisposedException)
        {
            return null;
        }
    }

    // A closed file is known by its content: an equal copy in its place does no harm, and some file systems give a
    // file that is not open another inode number.
    private string? Compare(Entry entry)
    {
        string path = Path.Combine(_location, entry.Name);
        Span<byte> buffer = _buffer.AsSpan(_start, WatchedFile.SampleBytes);
        if (entry.Open is { } open)
            return open.Check(path, buffer);
        using SafeFileHandle file = File.OpenHandle(path, share: FileShare.ReadWrite | FileShare.Delete);
        long length = RandomAccess.GetLength(file);
        if (length != entry.Length)
            return $"was {(length < entry.Length ? "truncated" : "changed")} from {entry.Length} to {length} bytes";
        uint head = Crc32C.Compute(buffer[..RandomAccess.Read(file, buffer[..HeadBytes], 0)]);
        return head == (entry.Head ??= head) ? null : "was replaced by another file";
    }

    private void Closing(WatchedFile file)
    {
        Entry? entry;
        lock (_lock)
            entry = _entries.Values.FirstOrDefault(one => one.Open == file);
        if (entry is null)
            return;
        long length = file.ExpectedLength;
        string? loss = entry.Loss ?? Try(() =>
        {
            length = file.Length;
            return file.CheckName(Path.Combine(_location, entry.Name));
        });
        lock (_lock)
        {
            if (_entries.GetValueOrDefault(entry.Name) == entry)
                _entries[entry.Name] = new Entry(entry.Name, null, length, loss);
        }
    }

    private sealed class Entry(string name, WatchedFile? open, long length, string? loss)
    {
        public string Name => name;

        /// <summary>The file while it is open for writing.</summary>
        public WatchedFile? Open => open;

        /// <summary>Length of a file that is closed.</summary>
        public long Length => length;

        /// <summary>What was found when it was closed.</summary>
        public string? Loss => loss;

        /// <summary>Checksum of its first bytes, from the first check on.</summary>
        public uint? Head { get; set; }

        public long Checked { get; set; }
    }
}

/// <summary>A file that another process has removed, replaced or cut.</summary>
/// <param name="Location">Its directory.</param>
/// <param name="Name">Its name.</param>
/// <param name="What">What happened, such as "was removed".</param>
internal sealed record FileLoss(string Location, string Name, string What)
{
    /// <summary>Whether the whole directory was gone when the loss was found.</summary>
    public bool IsDirectoryGone { get; } = !Directory.Exists(Location);

    /// <summary>The file with its directory.</summary>
    public string FullName => Path.Combine(Location, Name);

    /// <summary>Names the file, or the directory if all of that is gone.</summary>
    public override string ToString() =>
        IsDirectoryGone ? $"{Location} was removed or renamed" : $"{FullName} {What}";
}
