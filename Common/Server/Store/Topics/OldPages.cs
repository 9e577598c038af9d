using System.Collections.Concurrent;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>A serialized <see cref="TopicPage"/>, and what its one reader may call to give the memory back.</summary>
internal sealed record OldPage(ReadOnlyMemory<byte> Payload, Action Release);

/// <summary>
/// Serves the readers of a replica's own ports that catch up, from complete files and without the loop. It leaves all
/// else to <see cref="TopicReads"/>: the newest messages, waits, errors, and damage, which that class finds again and
/// reports. Thread-safe.
/// </summary>
internal sealed class OldPages(IStorage storage, TopicState state, MessageStore store)
{
    private const int SpareBuildersMax = 4;

    private readonly ExtentReader _reader = new(storage);
    private readonly ConcurrentQueue<PageBuilder> _spareBuilders = new();

    /// <summary>Returns the function that reads a page, and may block. Its batches may be compressed.</summary>
    /// <returns>Null, at once or from that function, if the fetch must go to the loop.</returns>
    public Func<OldPage?>? Find(string topic, TopicFetch fetch)
    {
        lock (state.Lock)
        {
            if (state.Find(topic) is not { } found || found.Id != fetch.TopicId
                || fetch.Partition >= found.Partitions.Length)
                return null;
            Partition partition = found.Partitions[fetch.Partition];
            if (fetch.Offset < partition.First || partition.Find(fetch.Offset, fetch.NotBeforeMicros) is not { } extent
                || extent == partition.Extents[^1] || store.WrittenOf(extent) < extent.Bytes)
                return null;
            var range = new TopicPage { TopicId = found.Id, First = partition.First, End = partition.End };
            return () => Read(extent.Key, extent.Bytes, fetch, range);
        }
    }

    private OldPage? Read(ExtentKey key, int bytes, TopicFetch fetch, TopicPage range)
    {
        PageBuilder page = _spareBuilders.TryDequeue(out PageBuilder? spare) ? spare : new PageBuilder();
        page.Begin(new TopicFetch(fetch) { TakesCompressed = true });
        page.Next = Math.Max(page.Next, key.First);
        lock (_reader)
        {
            if (!_reader.TryFill(key, bytes, page) || page.IsEmpty)
                return null;
        }
        page.Finish(range);
        return new OldPage(page.Payload, Release: () => Keep(page));
    }

    private void Keep(PageBuilder page)
    {
        if (_spareBuilders.Count < SpareBuildersMax)
            _spareBuilders.Enqueue(page);
    }
}
