using System.Collections.Concurrent;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>A serialized <see cref="TopicPage"/>, and what its one reader may call to give the memory back.</summary>
internal sealed record LocalPage(ReadOnlyMemory<byte> Payload, Action Release);

/// <summary>
/// Serves the readers of a replica's own ports that catch up, from complete files and without the loop. It leaves
/// errors and damage to <see cref="TopicReads"/>, which finds them again and reports them. Thread-safe.
/// </summary>
internal sealed class LocalPages(
    IStorage storage, DiskMonitor? disks, TopicState state, MessageStore store, Freshness freshness, TailPages tail)
{
    private const int SpareBuildersMax = 4;

    private readonly ExtentReader _reader = new(storage);
    private readonly ConcurrentQueue<PageBuilder> _spareBuilders = new();

    /// <summary>Serves those that keep up.</summary>
    public TailPages Tail => tail;

    /// <summary>Returns the function that reads a page, and may block. Its batches may be compressed.</summary>
    /// <returns>Null, at once or from that function, if the fetch must go to the loop.</returns>
    public Func<LocalPage?>? Find(string topic, TopicFetch fetch)
    {
        lock (state.Lock)
        {
            if (state.Find(topic) is not { } found || found.Id != fetch.TopicId
                || fetch.Partition >= found.Partitions.Length || (found.IsCompacted && !freshness.Holds()))
                return null;
            Partition partition = found.Partitions[fetch.Partition];
            if (fetch.Offset < partition.FirstOriginal
                || partition.Find(fetch.Offset, fetch.NotBeforeMicros) is not { } extent
                || extent == partition.Extents[^1] || store.WrittenOf(extent) < extent.Bytes)
                return null;
            TopicPage range = TopicReads.Describe(partition);
            return () => Read(extent.Key, extent.Bytes, fetch, range);
        }
    }

    private LocalPage? Read(ExtentKey key, int bytes, TopicFetch fetch, TopicPage range)
    {
        PageBuilder page = _spareBuilders.TryDequeue(out PageBuilder? spare) ? spare : new PageBuilder();
        page.Begin(new TopicFetch(fetch) { TakesCompressed = true });
        page.Next = Math.Max(page.Next, key.First);
        lock (_reader)
        {
            using IDisposable? watch = disks?.WatchThread();
            if (!_reader.TryFill(key, bytes, page) || page.IsEmpty)
                return null;
        }
        page.Finish(range);
        return new LocalPage(page.Payload, Release: () => Keep(page));
    }

    private void Keep(PageBuilder page)
    {
        if (_spareBuilders.Count < SpareBuildersMax)
            _spareBuilders.Enqueue(page);
    }
}
