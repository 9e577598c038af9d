using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Store;

/// <summary>
/// Answers fetches: from the cache at once, from files one at a time, and at the end of a partition when a batch is
/// appended. A reader gets one page for each request, so one that stops reading costs nothing.
/// </summary>
internal sealed class TopicReads(
    TopicPort port, TopicState state, MessageStore store, TopicDisk disk, Responder responder, Func<bool> isLagging,
    Freshness freshness, IClock clock)
{
    /// <summary>Most fetches that wait.</summary>
    public const int WaitingMax = 32_768;

    // Of the pages of one round, so that thousands of readers do not delay the heartbeats.
    private const int RoundBytesMax = 4 << 20;
    private const long ExpireMicros = 20_000;

    private readonly SortedDictionary<(ulong Files, int Partition), List<Read>> _waiting = [];
    private readonly Queue<Read> _ready = new();
    private readonly Queue<Read> _forDisk = new();
    private readonly ExtentReader _reader = new(port.Storage);
    private readonly PageBuilder _storedPage = new();
    private PageBuilder _page = new();
    private PageBuilder _diskPage = new();
    private bool _isReading;
    private int _roundBytes;
    private long _expireAtMicros;

    /// <summary>Fetches that are not answered yet.</summary>
    public int Count { get; private set; }

    /// <summary>Whether fetches could be answered at once.</summary>
    public bool HasWork => _ready.Count > 0;

    /// <summary>Takes a fetch; <see cref="Work"/> answers it.</summary>
    public void Take(in ReplyTarget target, in StoreCommand command)
    {
        if (command.Key.Length is 0 or > TopicLimits.NameLengthMax || command.TopicBody.Length > byte.MaxValue
            || TopicFetch.Parser.ParseOrNull(command.TopicBody) is not { } fetch)
            responder.Fail(target, Code.BadRequest, "the query is not a TopicFetch", "See docs/wire-protocol.md");
        else if (Count >= WaitingMax)
            responder.Fail(target, Code.Overloaded, $"{WaitingMax} fetches are waiting here", "Use another replica");
        else
        {
            long waitMicros = Math.Min(fetch.WaitMs, TopicLimits.WaitMsMax) * 1_000L;
            long now = clock.MonotonicMicros;
            _ready.Enqueue(new(target, Encoding.UTF8.GetString(command.Key), fetch, now, now + waitMicros));
            Count++;
        }
    }

    /// <summary>A batch is appended: those that wait for the partition look again.</summary>
    public void Wake(ExtentKey key)
    {
        if (_waiting.Count > 0 && _waiting.Remove((key.Files, key.Partition), out List<Read>? reads))
            reads.ForEach(_ready.Enqueue);
    }

    /// <summary>All that wait look again.</summary>
    public void WakeAll()
    {
        foreach (List<Read> reads in _waiting.Values)
            reads.ForEach(_ready.Enqueue);
        _waiting.Clear();
    }

    /// <summary>Once a round of the loop, after applying.</summary>
    public bool Work()
    {
        long now = clock.MonotonicMicros;
        if (now >= _expireAtMicros)
            Expire(now);
        bool worked = HasWork;
        for (_roundBytes = 0; _roundBytes < RoundBytesMax && _ready.TryDequeue(out Read? read);)
            Serve(read, mayUseDisk: false, now);
        while (!_isReading && _roundBytes < RoundBytesMax && _forDisk.TryDequeue(out Read? read))
            Serve(read, mayUseDisk: true, now);
        return worked;
    }

    private void Expire(long now)
    {
        _expireAtMicros = now + ExpireMicros;
        foreach (((ulong, int) key, List<Read> reads) in _waiting.ToArray())
        {
            bool IsOver(Read read) => now >= read.EndMicros || read.Target.Connection.Traffic is { IsEnded: true };
            foreach (Read read in reads.Where(IsOver))
                _ready.Enqueue(read with { EndMicros = 0 });
            reads.RemoveAll(IsOver);
            if (reads.Count == 0)
                _waiting.Remove(key);
        }
    }

    private void Serve(Read read, bool mayUseDisk, long now)
    {
        TopicFetch fetch = read.Fetch;
        _page.Begin(fetch);
        Topic? topic = state.Find(read.Topic);
        if (topic is null || (fetch.TopicId != 0 && fetch.TopicId != topic.Id && !TopicMutants.TopicIdsIgnored)
            || fetch.Partition >= topic.Partitions.Length)
        {
            // This replica has not applied the creation yet.
            bool isNewer = fetch.TopicId > state.LastId;
            Reply(read, _page, new TopicPage { State = isNewer ? PageState.Ok : PageState.NoTopic, Lagging = isNewer });
            return;
        }
        Partition partition = topic.Partitions[fetch.Partition];
        if (fetch.Offset < partition.First || (fetch.Offset > partition.End && TopicMutants.LaggingMeansTrimmed))
        {
            if (topic.IsCompacted)
                _page.Next = partition.First;
            Reply(read, _page, Describe(partition, PageState.Trimmed));
            return;
        }
        if (topic.IsCompacted && fetch.Offset < partition.End && !freshness.Holds())
        {
            AwaitFreshness(read, partition, now);
            return;
        }
        if (partition.FindBlock(fetch.Offset, fetch.NotBeforeMicros) is { } block)
        {
            ReadBlocks(read, partition, block, mayUseDisk);
            return;
        }
        _page.Next = Math.Max(_page.Next, partition.FirstOriginal);
        Extent? extent = FillFromCache(store.Cache, _page, partition, fetch.NotBeforeMicros);
        if (_page.IsEmpty && extent is not null)
            ReadFile(read, partition, extent, mayUseDisk);
        else if (_page.IsEmpty && now < read.EndMicros)
            Wait(read, partition);
        else if (_page.NeedsExpansion)
            Expand(read, partition, mayUseDisk);
        else
            Reply(read, _page, Describe(partition, PageState.Ok));
    }

    /// <summary>Returns the extent in which the cache has ended; null at the end of the partition.</summary>
    public static Extent? FillFromCache(BatchCache cache, PageBuilder page, Partition partition, long notBeforeMicros)
    {
        while (partition.Find(page.Next, notBeforeMicros) is { } extent)
        {
            page.Next = Math.Max(page.Next, extent.Key.First);
            cache.Fill(extent.Key, page);
            if (page.Next < extent.End)
                return extent;
        }
        page.Next = Math.Max(page.Next, partition.End);
        return null;
    }

    private void Wait(Read read, Partition partition)
    {
        if (!_waiting.TryGetValue((partition.Topic.Files, partition.Number), out List<Read>? reads))
            _waiting[(partition.Topic.Files, partition.Number)] = reads = [];
        reads.Add(read);
    }

    // The proof usually takes one round trip, so even a fetch that does not wait for messages waits for that.
    private void AwaitFreshness(Read read, Partition partition, long now)
    {
        long endMicros = Math.Max(read.EndMicros, read.TakenMicros + (port.Compaction.FreshMicros / 20));
        if (read.EndMicros != 0 && now < endMicros)
        {
            Wait(read with { EndMicros = endMicros }, partition);
            return;
        }
        TopicPage rest = Describe(partition, PageState.Ok);
        rest.Lagging = true;
        Reply(read, _page, rest);
    }

    private void ReadBlocks(Read read, Partition partition, Block first, bool mayUseDisk)
    {
        if (!mayUseDisk)
        {
            _forDisk.Enqueue(read);
            return;
        }
        List<StoredPage> blocks = [];
        long roomBytes = _page.RoomBytes;
        for (Block? block = first; block is not null; block = partition.FindBlock(block.End))
        {
            roomBytes -= Math.Max(block.Info.PlainBytes, block.Info.Bytes);
            if (roomBytes < 0 && blocks.Count > 0)
                break;
            blocks.Add(StoredPage.Of(store, partition, block, _page));
        }
        _diskPage.Begin(read.Fetch);
        _isReading = true;
        void Fill()
        {
            foreach (StoredPage block in blocks)
            {
                IReadOnlyList<TopicBatch> batches = block.Read(_reader, _storedPage);
                if (batches.Count == 0 || !batches.All(_diskPage.TryAdd))
                    return;
            }
        }
        disk.Run(Fill, _ =>
        {
            _isReading = false;
            foreach (StoredPage block in blocks.Where(block => block.IsDamaged))
                store.NoteDamaged(block.File);
            Reply(read, _diskPage, Describe(partition, _diskPage.IsEmpty ? PageState.Unavailable : PageState.Ok));
        });
    }

    private void ReadFile(Read read, Partition partition, Extent extent, bool mayUseDisk)
    {
        if (store.ReadableBytes(extent, _page.Next) is not { } bytes)
        {
            Reply(read, _page, Describe(partition, PageState.Unavailable));
            return;
        }
        if (!mayUseDisk)
        {
            _forDisk.Enqueue(read);
            return;
        }
        _diskPage.Begin(read.Fetch);
        (_diskPage.Next, _isReading) = (_page.Next, true);
        bool isSound = false;
        bool isExpanded = false;
        bool wasCompacted = partition.Topic.IsCompacted;
        void Fill()
        {
            isSound = _reader.TryFill(extent.Key, bytes, _diskPage);
            isExpanded = _diskPage.TryExpand();
        }
        disk.Run(Fill, _ =>
        {
            _isReading = false;
            if (IsServedAgain(read, partition, wasCompacted))
                return;
            if (!isSound && TopicMutants.DamageSkipped)
                (_diskPage.Next, isSound) = (extent.End, true);
            if (!isSound)
                store.NoteDamaged(extent.Key);
            PageState outcome = (isSound && isExpanded) || !_diskPage.IsEmpty ? PageState.Ok : PageState.Unavailable;
            Reply(read, _diskPage, Describe(partition, outcome));
        });
    }

    // The thread of the files takes over the page from the cache, because decompressing would block the loop.
    private void Expand(Read read, Partition partition, bool mayUseDisk)
    {
        if (!mayUseDisk)
        {
            _forDisk.Enqueue(read);
            return;
        }
        (_page, _diskPage) = (_diskPage, _page);
        _isReading = true;
        bool wasCompacted = partition.Topic.IsCompacted;
        disk.Run(() => _diskPage.TryExpand(), _ =>
        {
            _isReading = false;
            if (!IsServedAgain(read, partition, wasCompacted))
                Reply(read, _diskPage, Describe(partition, _diskPage.IsEmpty ? PageState.Unavailable : PageState.Ok));
        });
    }

    // A replica that catches up can learn during a read that the topic is compacted. The page was chosen without a
    // proof of freshness, so it may hold values that a pass has long removed.
    private bool IsServedAgain(Read read, Partition partition, bool wasCompacted)
    {
        if (wasCompacted || !partition.Topic.IsCompacted)
            return false;
        _ready.Enqueue(read);
        return true;
    }

    /// <summary>All of a page but its batches and its next offset.</summary>
    public static TopicPage Describe(Partition partition, PageState outcome = PageState.Ok)
    {
        Topic topic = partition.Topic;
        var page = new TopicPage { State = outcome, TopicId = topic.Id, First = partition.First, End = partition.End };
        if (!topic.IsCompacted)
            return page;
        // With another state, readers before 0.6.0 would ask a Logger.
        page.State = PageState.Ok;
        page.Lagging = page.Damaged = outcome == PageState.Unavailable;
        page.Compacted = true;
        page.Horizon = partition.Compaction?.Horizon ?? 0;
        return page;
    }

    private void Reply(Read read, PageBuilder page, TopicPage rest)
    {
        rest.Lagging |= isLagging();
        ReadOnlySpan<byte> payload = page.Finish(rest);
        _roundBytes += payload.Length + 256;
        Count--;
        // The time of a request is not measured here: waiting is what the reader asked for.
        responder.Reply(read.Target with { TakenAtMicros = 0 }, Code.Ok, payload, 0);
    }

    private sealed record Read(ReplyTarget Target, string Topic, TopicFetch Fetch, long TakenMicros, long EndMicros);
}
