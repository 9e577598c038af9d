using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>Slices of an extent that one request downloads, together with the bytes between them.</summary>
internal sealed record SliceRange(StoredExtent Extent, IndexSlice[] Slices)
{
    public int Position => Slices[0].Position;

    public int Length => Slices[^1].EndPosition - Position;

    /// <summary>Whether the downloaded bytes have the checksums that the index has stored.</summary>
    public bool Matches(ReadOnlyMemory<byte> bytes) => Slices.All(
        slice => Crc32C.Compute(bytes.Span.Slice(slice.Position - Position, slice.Length)) == slice.Checksum);
}

/// <summary>
/// Downloads ranges of extents for reads by key, and keeps them in memory for a short time. Thread-safe; downloads run
/// on threads of their own.
/// </summary>
/// <remarks>
/// It does not tell why a range is unusable. The reader then needs the whole object, whose download tells an outage
/// from loss and damage, and also works with a server that ignores ranges.
/// </remarks>
internal sealed class RangeCache(IClock clock) : IDisposable
{
    // At these limits, readers wait for a download to end.
    private const int DownloadsMax = 32;
    private const int DownloadBytesMax = 8 << 20;

    // At these, the oldest ranges go. They lie far above the others, so that a reader has time to get its range.
    private const int EntriesMax = 1_024;
    private const int BytesMax = 32 << 20;
    private const long KeepMicros = 30_000_000;

    // Readers do not wait for a download that takes longer; they get an error and ask again.
    private const long SlowMicros = 3_000_000;

    private readonly Lock _lock = new();

    // The oldest first.
    private readonly List<Entry> _entries = [];
    private bool _isClosed;

    /// <summary>Copies a part of an extent; false if it is not here.</summary>
    public bool TryRead(ExtentObject extent, int position, Span<byte> into)
    {
        lock (_lock)
        {
            if (Find(extent, position, into.Length) is not { Download.IsCompleted: true, Bytes: { } bytes } entry)
                return false;
            bytes.AsSpan(position - entry.Range.Position, into.Length).CopyTo(into);
            return true;
        }
    }

    /// <summary>Starts the download of a range, unless it is here or too many are running.</summary>
    /// <param name="range">The range.</param>
    /// <param name="next">Ends when another attempt may succeed; null if waiting is not worthwhile.</param>
    /// <returns>False if its download has failed, or has brought other bytes.</returns>
    public bool TryRequest(SliceRange range, out Task? next)
    {
        lock (_lock)
        {
            Entry? own = Find(range.Extent.Object, range.Position, range.Length) ?? TryStart(range);
            if (own is { Download.IsCompleted: true })
            {
                next = Task.CompletedTask;
                return own.Bytes is { } bytes && range.Matches(bytes.AsMemory(range.Position - own.Range.Position));
            }
            List<Entry> candidates = own is null ? Running() : [own];
            Task[] awaited = [.. candidates.Where(one => AgeMicrosOf(one) < SlowMicros).Select(one => one.Download)];
            next = awaited.Length == 0 ? null : Task.WhenAny(awaited);
            return true;
        }
    }

    /// <summary>Frees the memory of old ranges, and forgets old failures.</summary>
    public void Expire()
    {
        lock (_lock)
            _entries.RemoveAll(entry => entry.Download.IsCompleted && AgeMicrosOf(entry) >= KeepMicros);
    }

    /// <summary>Waits for the downloads, which the caller has cancelled.</summary>
    public void Dispose()
    {
        Task[] running;
        lock (_lock)
        {
            _isClosed = true;
            running = [.. Running().Select(entry => entry.Download)];
        }
        Task.WaitAll(running);
    }

    private long AgeMicrosOf(Entry entry) => clock.MonotonicMicros - entry.ChangedMicros;

    private List<Entry> Running() => _entries.FindAll(entry => !entry.Download.IsCompleted);

    private Entry? Find(ExtentObject extent, int position, int length) => _entries.Find(
        entry => entry.Range.Position <= position && position + length <= entry.Range.Position + entry.Range.Length
            && entry.Range.Extent.Object == extent);

    private Entry? TryStart(SliceRange range)
    {
        List<Entry> running = Running();
        if (_isClosed || running.Count >= DownloadsMax || running.Sum(one => one.Range.Length) >= DownloadBytesMax)
            return null;
        long bytes = range.Length + _entries.Sum(one => one.Range.Length);
        while ((bytes > BytesMax || _entries.Count >= EntriesMax)
            && _entries.Find(one => one.Download.IsCompleted) is { } oldest)
        {
            _entries.Remove(oldest);
            bytes -= oldest.Range.Length;
        }
        var entry = new Entry(range) { ChangedMicros = clock.MonotonicMicros };
        entry.Download = Task.Factory.StartNew(() => Download(entry), TaskCreationOptions.LongRunning);
        _entries.Add(entry);
        return entry;
    }

    private void Download(Entry entry)
    {
        (ExtentObject extent, IBucket folder) = entry.Range.Extent;
        byte[] bytes = new byte[entry.Range.Length];
        bool isRead;
        try
        {
            isRead = folder.TryReadRange(extent.Key, entry.Range.Position, bytes);
        }
        catch (Exception error) when (error is ChorusException or OperationCanceledException)
        {
            isRead = false;
        }
        lock (_lock)
        {
            entry.Bytes = isRead ? bytes : null;
            entry.ChangedMicros = clock.MonotonicMicros;
        }
    }

    private sealed class Entry(SliceRange range)
    {
        public SliceRange Range => range;

        public Task Download { get; set; } = Task.CompletedTask;

        /// <summary>Not verified; null unless the download has succeeded.</summary>
        public byte[]? Bytes { get; set; }

        /// <summary>When its download began or ended.</summary>
        public long ChangedMicros { get; set; }
    }
}
