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
    IClock clock)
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
            _ready.Enqueue(
                new(target, Encoding.UTF8.GetString(command.Key), fetch, clock.MonotonicMicros + waitMicros));
            Count++;
        }
    }

    /// <summary>A batch is appended: those that wait for the partition look again.</summary>
    public void Wake(ExtentKey key)
    {
        if (_waiting.Count > 0 && _waiting.Remove((key.Files, key.Partition), out List<Read>? reads))
            reads.ForEach(_ready.Enqueue);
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
            Reply(read, _page, Describe(partition, PageState.Trimmed));
            return;
        }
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

    private void ReadFile(Read read, Partition partition, Extent extent, bool mayUseDisk)
    {
        int bytes = store.Cache.PositionAfter(extent.Key, _page.Next) ?? extent.Bytes;
        if (store.HeldOf(extent.Key) < bytes && !store.Incomplete.Contains(extent.Key))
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
        void Fill()
        {
            isSound = _reader.TryFill(extent.Key, bytes, _diskPage);
            isExpanded = _diskPage.TryExpand();
        }
        disk.Run(Fill, _ =>
        {
            _isReading = false;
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
        disk.Run(() => _diskPage.TryExpand(), _ =>
        {
            _isReading = false;
            Reply(read, _diskPage, Describe(partition, _diskPage.IsEmpty ? PageState.Unavailable : PageState.Ok));
        });
    }

    private static TopicPage Describe(Partition partition, PageState outcome) => new()
    {
        State = outcome,
        TopicId = partition.Topic.Id,
        First = partition.First,
        End = partition.End,
    };

    private void Reply(Read read, PageBuilder page, TopicPage rest)
    {
        rest.Lagging |= isLagging();
        ReadOnlySpan<byte> payload = page.Finish(rest);
        _roundBytes += payload.Length + 256;
        Count--;
        // The time of a request is not measured here: waiting is what the reader asked for.
        responder.Reply(read.Target with { TakenAtMicros = 0 }, Code.Ok, payload, 0);
    }

    private sealed record Read(ReplyTarget Target, string Topic, TopicFetch Fetch, long EndMicros);
}
