using System.Collections;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>An offset in a partition, and how much its reader takes at once.</summary>
internal readonly record struct TailPlace(TopicInfo Topic, int Partition, ulong Offset, int BytesMax);

/// <summary>
/// Serves the readers of a replica's own ports at the ends of many partitions: one wait and one read from the cache
/// for all, without a request to the loop. Whatever it cannot serve goes to <see cref="TopicReads"/>. Thread-safe.
/// </summary>
internal sealed class TailPages(TopicState state, BatchCache cache, Freshness freshness)
{
    // Of one read, because the loop waits for the lock meanwhile.
    private const int ReadBytesMax = 1 << 20;

    // Of all reads between two rounds of the loop. Further readers share their pages through TopicReads.
    private const int RoundBytesMax = 4 << 20;

    // By the files of a topic: its readers, and the partitions that each waits for.
    private readonly Dictionary<ulong, Dictionary<Action, BitArray>> _waiting = [];
    private readonly Dictionary<Action, long> _missingBytes = [];
    private readonly HashSet<Action> _woken = [];
    private readonly PageBuilder _page = new();
    private bool _isLagging = true;
    private int _roundBytes;

    /// <summary>Raises the ends in the description of a topic to those of this replica.</summary>
    /// <returns>False if this replica lags, or does not have that very topic.</returns>
    public bool TryRefresh(TopicInfo known)
    {
        lock (state.Lock)
        {
            if (Find(known) is not { } topic)
                return false;
            foreach (Partition partition in topic.Partitions)
            {
                PartitionInfo range = known.Partitions[partition.Number];
                range.End = Math.Max(range.End, partition.End);
            }
            return true;
        }
    }

    /// <summary>
    /// Unless some bytes follow the places already, has the loop call an action once they do, and after further appends
    /// until <see cref="Unwatch"/>. The action must not block.
    /// </summary>
    /// <returns>False if there is no reason to wait, or none that it could see the end of.</returns>
    public bool TryWatch(TailPlace[] places, long bytesMin, Action appended)
    {
        lock (state.Lock)
        {
            foreach (ArraySegment<TailPlace> run in RunsOf(places))
            {
                if (Find(run[0].Topic) is not { } topic)
                    return false;
                foreach (TailPlace place in run)
                {
                    Partition partition = topic.Partitions[place.Partition];
                    if (place.Offset < partition.FirstOriginal)
                        return false;
                    bytesMin -= EstimateBytes(partition, place.Offset, bytesMin);
                    if (bytesMin <= 0)
                        return false;
                }
            }
            foreach (ArraySegment<TailPlace> run in RunsOf(places))
                Watch(run, appended);
            _missingBytes[appended] = bytesMin;
            return true;
        }
    }

    public void Unwatch(TailPlace[] places, Action appended)
    {
        lock (state.Lock)
        {
            foreach (ulong files in RunsOf(places).Select(run => run[0].Topic.Files))
            {
                if (_waiting.TryGetValue(files, out Dictionary<Action, BitArray>? readers) && readers.Remove(appended)
                    && readers.Count == 0)
                    _waiting.Remove(files);
            }
            _missingBytes.Remove(appended);
        }
    }

    /// <summary>
    /// For each place a serialized <see cref="TopicPage"/> with messages, perhaps compressed; null where there is a
    /// backlog, the cache has none, or the round's allowance is used up.
    /// </summary>
    public byte[]?[] Read(TailPlace[] places, int bytesMax)
    {
        byte[]?[] pages = new byte[places.Length][];
        int leftBytes = Math.Min(bytesMax, ReadBytesMax);
        lock (state.Lock)
        {
            for (int i = 0; i < places.Length && leftBytes > 0 && _roundBytes < RoundBytesMax; i++)
            {
                pages[i] = Read(places[i], leftBytes);
                if (pages[i] is not { } page)
                    continue;
                leftBytes = _page.RoomBytes;
                _roundBytes += page.Length;
            }
        }
        return pages;
    }

    /// <summary>A batch is appended. The loop holds the lock.</summary>
    public void Wake(ExtentKey key, int bytes)
    {
        if (_waiting.Count == 0 || !_waiting.TryGetValue(key.Files, out Dictionary<Action, BitArray>? readers))
            return;
        foreach ((Action appended, BitArray partitions) in readers)
        {
            if (!partitions[key.Partition])
                continue;
            long missingBytes = _missingBytes[appended] - bytes;
            _missingBytes[appended] = missingBytes;
            if (missingBytes <= 0)
                _woken.Add(appended);
        }
    }

    /// <summary>Once a round of the loop, after applying and with the lock, so that readers get a whole round.
    /// </summary>
    public void Work(bool isLagging)
    {
        _isLagging = isLagging;
        _roundBytes = 0;
        foreach (Action appended in _woken)
            appended();
        _woken.Clear();
    }

    // The places that follow each other in one topic.
    private static IEnumerable<ArraySegment<TailPlace>> RunsOf(TailPlace[] places)
    {
        int from = 0;
        for (int until = 1; until <= places.Length; until++)
        {
            if (until < places.Length && ReferenceEquals(places[until].Topic, places[from].Topic))
                continue;
            yield return new ArraySegment<TailPlace>(places, from, until - from);
            from = until;
        }
    }

    private void Watch(ArraySegment<TailPlace> run, Action appended)
    {
        ulong files = run[0].Topic.Files;
        if (!_waiting.TryGetValue(files, out Dictionary<Action, BitArray>? readers))
            _waiting[files] = readers = [];
        if (!readers.TryGetValue(appended, out BitArray? partitions))
            readers[appended] = partitions = new BitArray(TopicLimits.PartitionsMax);
        foreach (TailPlace place in run)
            partitions[place.Partition] = true;
    }

    // An extent counts whole if the offset has left the cache, so no reader waits in vain. It stops above a limit.
    private long EstimateBytes(Partition partition, ulong offset, long bytesMax)
    {
        long bytes = 0;
        while (offset < partition.End && bytes <= bytesMax && partition.Find(offset, 0) is { } extent)
        {
            bytes += extent.Bytes - (cache.PositionOf(extent.Key, offset) ?? 0);
            offset = extent.End;
        }
        return bytes;
    }

    private Topic? Find(TopicInfo known) =>
        !_isLagging && state.Find(known.Name) is { } topic && topic.Id == known.Id
        && (!topic.IsCompacted || freshness.Holds())
            ? topic
            : null;

    private byte[]? Read(TailPlace place, int bytesMax)
    {
        if (Find(place.Topic)?.Partitions[place.Partition] is not { } partition
            || place.Offset < partition.FirstOriginal
            || EstimateBytes(partition, place.Offset, bytesMax) > Math.Min(bytesMax, place.BytesMax))
            return null;
        _page.Begin(new TopicFetch { Offset = place.Offset, BytesMax = (uint)bytesMax, TakesCompressed = true });
        TopicReads.FillFromCache(cache, _page, partition, notBeforeMicros: 0);
        return _page.IsEmpty ? null : _page.Finish(TopicReads.Describe(partition)).ToArray();
    }
}
