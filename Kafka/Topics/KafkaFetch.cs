using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Chorus.Web;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Kafka.Topics;

/// <summary>Answers one Fetch. It waits until any partition has messages, whatever minimum the client names.</summary>
internal sealed class KafkaFetch(KafkaRequest request, KafkaTopics finder, SharedFetches fetches)
{
    // Of a response, unless that is more than an eighth of the budget. Its first batch may exceed every limit.
    private const int ResponseBytesMost = 8 << 20;

    // What a page counts as at least, since it has a whole batch even if less was asked for.
    private const int PageBytesLeast = 256 << 10;

    // How long new messages of a partition can go unnoticed while others of the same fetch are behind.
    private const int LookupMs = 100;

    private readonly KafkaPort _port = request.Connection.Port;
    private readonly FetchHistory _history = request.Connection.State<FetchHistory>();
    private readonly Queue<Slot> _unread = [];
    private int _bytesLeft;
    private int _bytesUnderWay;
    private bool _hasMessages;
    private bool _waits;

    public async Task AnswerAsync()
    {
        KafkaReader body = request.Body;
        (_, int waitMs, int bytesMin, int bytesMax) = (body.Int32(), body.Int32(), body.Int32(), body.Int32());
        // The isolation level and the session.
        _ = (body.Int8(), request.Version >= 7 ? body.Int64() : 0);
        Subscription[] topics = WithoutRepeats(body.Structs(ReadTopic));
        request.ReleaseBody();
        _waits = waitMs > 0 && bytesMin > 0;
        await OpenAsync(topics).ConfigureAwait(false);
        Slot[] slots = [.. topics.SelectMany(topic => topic.Slots)];
        if (_waits && slots.All(slot => slot is { Error: KafkaError.None, HasNews: false }))
            await WaitAsync(slots, Math.Min(waitMs, TopicLimits.WaitMsMax)).ConfigureAwait(false);
        MemoryBudget budget = _port.Budget;
        _bytesLeft = (int)Math.Clamp(bytesMax, 1, Math.Min(ResponseBytesMost, budget.BytesMax / 8));
        foreach (Slot slot in slots.Where(slot => slot is { Error: KafkaError.None, HasNews: true, Page: null }))
            _unread.Enqueue(slot);
        long pageBytes = Math.Min(_bytesLeft, _unread.Sum(slot => (long)slot.PageBytes));
        if (pageBytes > 0)
            await _port.WaitForRoomAsync(2 * pageBytes).ConfigureAwait(false);
        budget.Take(pageBytes);
        try
        {
            await WriteAsync(topics).ConfigureAwait(false);
        }
        finally
        {
            budget.Release(pageBytes);
        }
    }

    // Each topic costs a lookup, and each partition a wait. Clients may list a topic in several pieces.
    private static Subscription[] WithoutRepeats(Subscription[] topics) =>
    [
        .. topics.GroupBy(topic => (topic.Name, topic.Uuid), (id, pieces) =>
        {
            var whole = new Subscription(id.Name, id.Uuid);
            whole.Slots = [.. pieces.SelectMany(piece => piece.Slots).DistinctBy(slot => slot.Partition)
                .Select(slot => new Slot(whole, slot.Partition, slot.Offset, slot.BytesMax))];
            return whole;
        }),
    ];

    private static void Rotate<T>(T[] items, uint turn)
    {
        int first = items.Length == 0 ? 0 : (int)(turn % items.Length);
        T[] rotated = [.. items.AsSpan(first), .. items.AsSpan(0, first)];
        rotated.CopyTo(items, 0);
    }

    private Subscription ReadTopic()
    {
        (KafkaReader body, int version) = (request.Body, request.Version);
        var topic = version >= 13 ? new Subscription("", body.Uuid()) : new Subscription(body.String(), Guid.Empty);
        topic.Slots = body.Structs(() =>
        {
            (int partition, _, long offset) = (body.Int32(), version >= 9 ? body.Int32() : 0, body.Int64());
            // What a follower of Kafka has.
            _ = (version >= 12 ? body.Int32() : 0, version >= 5 ? body.Int64() : 0);
            return new Slot(topic, partition, offset, Math.Clamp(body.Int32(), 1, TopicLimits.PageBytesMax));
        });
        return topic;
    }

    private async Task OpenAsync(Subscription[] topics)
    {
        await finder.TryResolveAsync(request, topics.Select(topic => topic.Uuid)).ConfigureAwait(false);
        await KafkaTopics.ForEachAsync(topics, async topic => (topic.Found, topic.FoundAtMs) = await FindAsync(topic)
            .ConfigureAwait(false)).ConfigureAwait(false);
        _history.Topics.Clear();
        // The first partition may fill the response, so each gets its turn.
        Rotate(topics, ++_history.Turn);
        foreach (Subscription topic in topics)
        {
            if (topic.Found.Info is not null)
                _history.Topics[(topic.Name, topic.Uuid)] = (topic.Found, topic.FoundAtMs);
            bool mayLag = _port.Store.MayLag && topic.Found.Info is { } info && !_history.IsReplaced(info);
            Rotate(topic.Slots, _history.Turn / (uint)topics.Length);
            foreach (Slot slot in topic.Slots)
                slot.Open(mayLag);
        }
    }

    // A lookup costs a round among the voters. A client that is behind needs no newer end of its partitions, and one
    // that is at the end learns of new messages by waiting.
    private async Task<(FoundTopic, long)> FindAsync(Subscription topic)
    {
        long nowMs = Environment.TickCount64;
        if (_history.Topics.GetValueOrDefault((topic.Name, topic.Uuid)) is { Found.Info: { } known } last
            && topic.Slots.All(slot => known.Partitions.ElementAtOrDefault(slot.Partition) is { End: var end }
                && ((ulong)slot.Offset < end || ((ulong)slot.Offset == end && _waits && nowMs - last.AtMs < LookupMs))))
            return last;
        Task<FoundTopic> lookup = request.Version >= 13
            ? finder.FindAsync(request, topic.Uuid)
            : finder.FindAsync(request, topic.Name);
        return (await lookup.ConfigureAwait(false), nowMs);
    }

    private async Task WaitAsync(Slot[] slots, int waitMs)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(request.Closed);
        var timeout = Task.Delay(waitMs, ended.Token);
        while (!timeout.IsCompleted && slots.All(slot => slot is { Error: KafkaError.None, HasNews: false }))
        {
            Task<FetchedPage?>[] waits = [.. slots.Select(slot => fetches.NextAsync(slot.Name, slot.FetchOf(0)))];
            await Task.WhenAny([timeout, .. waits]).ConfigureAwait(false);
            foreach ((Slot slot, Task<FetchedPage?> wait) in slots.Zip(waits).Where(one => one.Second.IsCompleted))
            {
                // It has one batch; if more have come, they are fetched together.
                if (await ReceiveAsync(slot, wait).ConfigureAwait(false) is { } page && page.Next >= page.End)
                    slot.Page = page;
            }
            // More partitions or a deletion: the next request finds out which.
            if (slots.Any(slot => slot.IsOutdated))
                break;
        }
        await ended.CancelAsync().ConfigureAwait(false);
        request.Closed.ThrowIfCancellationRequested();
    }

    // The page if it has messages.
    private async ValueTask<FetchedPage?> ReceiveAsync(Slot slot, Task<FetchedPage?> reading)
    {
        try
        {
            if (await reading.ConfigureAwait(false) is not { } page)
                return null;
            slot.Note(page);
            if (slot.IsOutdated)
                _history.Topics.Clear();
            if (page.State == PageState.Trimmed && _port.Store.MayLag)
                await CheckForGapAsync(slot, page).ConfigureAwait(false);
            return page.HasMessages ? page : null;
        }
        catch (Exception error) when (KafkaRequest.IsStoreFailure(error))
        {
            slot.Error = request.Unreachable();
            return null;
        }
    }

    // After "out of range", a consumer would read the messages before a gap again for ever, or skip all after it.
    private async Task CheckForGapAsync(Slot slot, FetchedPage page)
    {
        TopicInfo? topic = await _port.Store.FindAsync(slot.Name, request.Closed).ConfigureAwait(false);
        if (!(topic?.Partitions.ElementAtOrDefault(slot.Partition)?.First <= (ulong)slot.Offset))
            return;
        slot.Error = KafkaError.CorruptMessage;
        request.Connection.LogRefusal(
            "Kafka Fetch",
            $"partition {slot.Partition} of {slot.Name} has a gap at {slot.Offset}; seek to offset {page.First}");
    }

    private async Task WriteAsync(Subscription[] topics)
    {
        KafkaWriter response = request.Response.Throttle();
        // Session 0: every request names all its partitions.
        if (request.Version >= 7)
            response.Error(KafkaError.None).Int32(0);
        response.Length(topics.Length);
        foreach (Subscription topic in topics)
        {
            (request.Version >= 13 ? response.Uuid(topic.Uuid) : response.String(topic.Name))
                .Length(topic.Slots.Length);
            foreach (Slot slot in topic.Slots)
            {
                while (_bytesUnderWay < _bytesLeft && _unread.TryDequeue(out Slot? next))
                {
                    _bytesUnderWay += next.PageBytes;
                    TopicFetch fetch = next.FetchOf(Math.Min(next.BytesMax, _bytesLeft));
                    next.Reading = _history.TakeAhead(next.Name, fetch) ?? fetches.FetchAsync(next.Name, fetch);
                }
                if (slot.Reading is { } reading)
                {
                    slot.Page = await ReceiveAsync(slot, reading!).ConfigureAwait(false);
                    _bytesUnderWay -= slot.PageBytes;
                }
                WritePartition(slot);
                (slot.Page, slot.Reading) = (null, null);
            }
            response.Tags();
        }
    }

    private void WritePartition(Slot slot)
    {
        (KafkaWriter response, int version) = (request.Response, request.Version);
        KafkaError error =
            slot.Error == KafkaError.KafkaStorageError && version < 6 ? KafkaError.NotLeaderOrFollower : slot.Error;
        (long first, long end) = error == KafkaError.None ? ((long)slot.Range!.First, (long)slot.Range.End) : (-1, -1);
        // Without transactions, all messages are stable and none is aborted.
        response.Int32(slot.Partition).Error(error).Int64(end).Int64(end);
        if (version >= 5)
            response.Int64(first);
        response.Length(0);
        if (version >= 11)
            response.Int32(-1);
        if (slot.Page is { } page && _bytesLeft > 0)
            response.Bytes(page.Bytes, () => WriteRecords(slot, page));
        else
            response.Bytes([]);
        response.Tags();
    }

    private void WriteRecords(Slot slot, FetchedPage page)
    {
        int firstBytesMax = _hasMessages ? _bytesLeft : int.MaxValue;
        int length = RecordBatchWriter.Write(
            request.Response.Output, page, (ulong)slot.Offset, Math.Min(slot.BytesMax, _bytesLeft), firstBytesMax);
        _hasMessages |= length > 0;
        // Further pages would be read in vain once one does not fit.
        _bytesLeft = length > 0 ? _bytesLeft - length : 0;
        if (length < PageBytesLeast)
            return;
        TopicFetch next = slot.FetchOf(slot.PageBytes);
        next.Offset += (ulong)RecordBatch.CountOf(request.Response.Output.Written.Span[^length..]);
        if (next.Offset < page.End)
            _ = _history.ReadAheadAsync(fetches, slot.Name, next, _port.Budget);
    }

    private sealed class Subscription(string name, Guid uuid)
    {
        public string Name => name;

        public Guid Uuid => uuid;

        public Slot[] Slots { get; set; } = [];

        public FoundTopic Found { get; set; }

        public long FoundAtMs { get; set; }
    }

    // A partition of the request.
    private sealed class Slot(Subscription topic, int partition, long offset, int bytesMax)
    {
        public string Name => topic.Found.Info!.Name;

        public int Partition => partition;

        public long Offset => offset;

        public int BytesMax => bytesMax;

        public int PageBytes => Math.Max(bytesMax, PageBytesLeast);

        public KafkaError Error { get; set; }

        public PartitionInfo? Range { get; private set; }

        public bool HasNews => (ulong)offset < Range?.End;

        public bool IsOutdated { get; private set; }

        public Task<FetchedPage>? Reading { get; set; }

        public FetchedPage? Page { get; set; }

        // "Out of range" makes a consumer reset its position, so a source that may lag waits instead.
        public void Open(bool mayLag)
        {
            if ((Error = topic.Found.ErrorOf(partition)) != KafkaError.None)
                return;
            Range = topic.Found.Info!.Partitions[partition];
            if (offset < (long)Range.First || (offset > (long)Range.End && !mayLag))
                Error = KafkaError.OffsetOutOfRange;
        }

        public TopicFetch FetchOf(int pageBytes) => new()
        {
            TopicId = topic.Found.Info!.Id,
            Partition = (uint)partition,
            Offset = (ulong)offset,
            BytesMax = (uint)pageBytes,
        };

        public void Note(FetchedPage page)
        {
            Range!.End = Math.Max(Range.End, page.End);
            IsOutdated = page.State == PageState.NoTopic;
            Error = page.State switch
            {
                PageState.Trimmed => KafkaError.OffsetOutOfRange,
                PageState.Unavailable => KafkaError.KafkaStorageError,
                _ => KafkaError.None,
            };
        }
    }
}
