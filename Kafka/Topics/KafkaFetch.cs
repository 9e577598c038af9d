using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Common.Store;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Chorus.Web;

namespace Chorus.Kafka.Topics;

/// <summary>Answers one Fetch.</summary>
internal sealed class KafkaFetch(
    FetchRequest request, FetchResponseWriter response, KafkaCall call, KafkaTopics finder, SharedFetches fetches)
{
    // Its first batch may exceed every limit.
    private const int ResponseBytesMost = 8 << 20;

    // How long new messages of a partition can go unnoticed while others of the same fetch are behind.
    private const int LookupMs = 100;

    // Where this replica knows the ends itself: how long other changes of a topic, or its own isolation, can.
    private const int LocalLookupMs = 1_000;

    // After this time a response takes no further partitions, so that a slow source does not make the client give up.
    private const int FillMs = 1_000;

    private readonly KafkaPort _port = call.Connection.Port;
    private readonly FetchHistory _history = call.Connection.State<FetchHistory>();
    private readonly FetchPositions _positions = call.Connection.State<FetchPositions>();
    private readonly bool _waits = request.MaxWaitMs > 0 && request.MinBytes > 0;
    private readonly Queue<FetchSlot> _unread = [];
    private int _bytesLeft;
    private int _bytesUnderWay;
    private bool _hasMessages;
    private long _fillUntilMs;

    public async Task AnswerAsync()
    {
        call.ReleaseBody();
        // Clients may list a topic in several pieces.
        FetchTopic[] topics =
        [
            .. request.Topics.GroupBy(
                topic => (topic.Topic, topic.TopicId),
                (id, pieces) => new FetchTopic(id.Topic, id.TopicId, pieces.SelectMany(piece => piece.Partitions))),
        ];
        await OpenAsync(topics).ConfigureAwait(false);
        FetchSlot[] slots = [.. topics.SelectMany(topic => topic.Slots)];
        if (_waits && slots.All(slot => slot.Error == KafkaError.None))
        {
            long untilMs = Environment.TickCount64 + Math.Min(request.MaxWaitMs, TopicLimits.WaitMsMax);
            await WaitLocallyAsync(topics, slots, untilMs).ConfigureAwait(false);
            long leftMs = untilMs - Environment.TickCount64;
            if (leftMs > 0 && slots.All(slot => slot.IsIdle))
            {
                Task wait = EndPolling.Suits(_port.Store, topics.Length, slots.Length)
                    ? EndPolling.WaitAsync(fetches, topics, _history, (int)leftMs, call.Closed)
                    : WaitAsync(slots, (int)leftMs);
                await wait.ConfigureAwait(false);
            }
        }
        if (slots.Any(slot => slot is { Error: KafkaError.None, HasNews: true }))
        {
            long roomBytes = await _port.WaitForResponseRoomAsync(call.Closed).ConfigureAwait(false);
            _bytesLeft = (int)Math.Clamp(request.MaxBytes, 1, Math.Min(ResponseBytesMost, roomBytes));
        }
        FetchSlot[] unread = Array.FindAll(slots, slot => slot.IsUnread);
        long pageBytes = Math.Min(_bytesLeft, unread.Sum(slot => (long)slot.PageBytes));
        MemoryBudget budget = _port.Responses.Budget;
        budget.Take(pageBytes);
        try
        {
            ReadLocally(unread, (int)pageBytes);
            await WriteAsync(topics).ConfigureAwait(false);
        }
        finally
        {
            budget.Release(pageBytes);
        }
    }

    private static void Rotate<T>(T[] items, uint turn)
    {
        int first = items.Length == 0 ? 0 : (int)(turn % items.Length);
        T[] rotated = [.. items.AsSpan(first), .. items.AsSpan(0, first)];
        rotated.CopyTo(items, 0);
    }

    private async Task OpenAsync(FetchTopic[] topics)
    {
        await finder.TryResolveAsync(call, topics.Select(topic => topic.Uuid)).ConfigureAwait(false);
        await KafkaTopics.ForEachAsync(topics, async topic => (topic.Found, topic.FoundAtMs) = await FindAsync(topic)
            .ConfigureAwait(false)).ConfigureAwait(false);
        _history.Topics.Clear();
        // The first partition may fill the response, so each gets its turn.
        Rotate(topics, ++_history.Turn);
        foreach (FetchTopic topic in topics)
        {
            if (topic.Found.Info is not null)
                _history.Topics[(topic.Name, topic.Uuid)] = (topic.Found, topic.FoundAtMs);
            bool mayLag = _port.Store.MayLag && topic.Found.Info is { } info && !_positions.IsReplaced(info);
            Rotate(topic.Slots, _history.Turn / (uint)topics.Length);
            foreach (FetchSlot slot in topic.Slots)
                Open(slot, mayLag);
        }
    }

    private void Open(FetchSlot slot, bool mayLag)
    {
        slot.Open(mayLag);
        if (slot.Range is null)
            return;
        // The epoch comes first: it leads to the right offset, whereas "out of range" may lead to the end.
        if (finder.HasEpochs && _positions.IsFenced(slot.Topic, slot.Epoch, Environment.TickCount64))
            slot.Error = KafkaError.FencedLeaderEpoch;
        else if (_positions.Check(slot.Topic, slot.Partition, slot.Offset) is not KafkaError.None and var error)
            slot.Error = error;
    }

    // A lookup costs a round among the voters. A client that is behind needs no newer end of its partitions, and one
    // that is at the end learns of new messages by waiting.
    private async Task<(FoundTopic, long)> FindAsync(FetchTopic topic)
    {
        long nowMs = Environment.TickCount64;
        if (_history.Topics.GetValueOrDefault((topic.Name, topic.Uuid)) is { Found.Info: { } known } last
            && Suffices(known, topic.Slots, nowMs - last.AtMs))
            return last;
        Task<FoundTopic> lookup =
            request.HasTopicIds ? finder.FindAsync(call, topic.Uuid) : finder.FindAsync(call, topic.Name);
        return (await lookup.ConfigureAwait(false), nowMs);
    }

    private bool Suffices(TopicInfo known, FetchSlot[] slots, long ageMs)
    {
        bool isFresh = (ageMs < LocalLookupMs && fetches.Tail?.TryRefresh(known) == true) || ageMs < LookupMs;
        return slots.All(slot => Suffices(known, slot, isFresh));
    }

    private bool Suffices(TopicInfo known, FetchSlot slot, bool isFresh)
    {
        if (known.Partitions.ElementAtOrDefault(slot.Partition) is not { } range || slot.Offset < (long)range.First)
            return false;
        return (ulong)slot.Offset < range.End || ((ulong)slot.Offset == range.End && _waits && isFresh);
    }

    // Ends early if this replica lags or lacks a topic, as one of another group.
    private async Task WaitLocallyAsync(FetchTopic[] topics, FetchSlot[] slots, long untilMs)
    {
        TailPlace[] places = Array.ConvertAll(slots, slot => slot.Place);
        long bytesMin = Math.Clamp(Math.Min(request.MinBytes, request.MaxBytes), 1, ResponseBytesMost);
        while (fetches.Tail is { } tail)
        {
            var appended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            Action wake = () => appended.TrySetResult();
            long waitMs = Math.Min(untilMs - Environment.TickCount64, LocalLookupMs);
            if (waitMs <= 0 || !tail.TryWatch(places, bytesMin, wake))
            {
                foreach (TopicInfo topic in topics.Select(one => one.Found.Info).OfType<TopicInfo>())
                    tail.TryRefresh(topic);
                return;
            }
            await appended.Task.WaitAsync(TimeSpan.FromMilliseconds(waitMs), call.Closed)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            tail.Unwatch(places, wake);
            call.Closed.ThrowIfCancellationRequested();
        }
    }

    // What the cache does not have is queued.
    private void ReadLocally(FetchSlot[] slots, int bytesMax)
    {
        byte[]?[]? pages = fetches.Tail?.Read(Array.ConvertAll(slots, slot => slot.Place), bytesMax);
        foreach ((int i, FetchSlot slot) in slots.Index())
        {
            if (pages?[i] is not { } page)
            {
                _unread.Enqueue(slot);
                continue;
            }
            TopicFetch fetch = slot.FetchOf(0);
            // A page that was read ahead would keep its share of the budget.
            _ = _history.TakeAhead(slot.Topic.Name, fetch);
            slot.Page = new FetchedPage(page);
            slot.Note(ReadResult.Of(fetch, slot.Page));
        }
    }

    // The shared waits outlast this one, so one of them ends only if the client should hear of it.
    private async Task WaitAsync(FetchSlot[] slots, int waitMs)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(call.Closed);
        Task<ReadResult?>[] waits =
            Array.ConvertAll(slots, slot => fetches.NextAsync(slot.Topic.Name, slot.FetchOf(0), waitMs));
        await Task.WhenAny([Task.Delay(waitMs, ended.Token), .. waits]).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        call.Closed.ThrowIfCancellationRequested();
        foreach ((FetchSlot slot, Task<ReadResult?> wait) in slots.Zip(waits).Where(one => one.Second.IsCompleted))
        {
            // It has one batch; if more have come, they are fetched together.
            if (await ReceiveAsync(slot, wait).ConfigureAwait(false) is { } page && page.Next >= page.End)
                slot.Page = page;
        }
    }

    // The page if it has messages.
    private async ValueTask<FetchedPage?> ReceiveAsync(FetchSlot slot, Task<ReadResult?> reading)
    {
        try
        {
            if (await reading.ConfigureAwait(false) is not { } read)
                return null;
            if (read.IsUnreachable)
            {
                slot.Error = call.Unreachable();
                return null;
            }
            slot.Note(read);
            if (slot.IsOutdated)
                _history.Topics.Clear();
            if (read.Outcome == ReadOutcome.Gap)
                await CheckForGapAsync(slot, read.Next).ConfigureAwait(false);
            return read.Page.HasMessages ? read.Page : null;
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            slot.Error = call.Unreachable();
            return null;
        }
    }

    // After "out of range", a consumer would read the messages before a gap again for ever, or skip all after it.
    private async Task CheckForGapAsync(FetchSlot slot, ulong until)
    {
        TopicInfo? topic = await _port.Store.FindAsync(slot.Topic.Name, call.Closed).ConfigureAwait(false);
        if (topic is null || topic.Id != slot.Topic.Id)
        {
            slot.Error = KafkaError.NotLeaderOrFollower;
            _history.Topics.Clear();
            return;
        }
        ulong first = await _port.Store.FirstOffsetAsync(topic, slot.Partition, call.Closed).ConfigureAwait(false);
        if (first > (ulong)slot.Offset)
            return;
        slot.Error = KafkaError.CorruptMessage;
        call.Connection.LogRefusal(
            "Kafka Fetch",
            $"partition {slot.Partition} of {slot.Topic.Name} has a gap at {slot.Offset}; seek to offset {until}");
    }

    private async Task WriteAsync(FetchTopic[] topics)
    {
        _fillUntilMs = Environment.TickCount64 + FillMs;
        response.Begin(topics.Length);
        foreach (FetchTopic topic in topics)
        {
            response.BeginTopic(topic.Name, topic.Uuid, topic.Slots.Length);
            foreach (FetchSlot slot in topic.Slots)
            {
                BeginReads();
                if (slot.Reading is { } reading)
                {
                    slot.Page = await ReceiveAsync(slot, reading!).ConfigureAwait(false);
                    _bytesUnderWay -= slot.PageBytes;
                }
                WritePartition(slot);
                slot.Page?.Release?.Invoke();
                slot.Page = null;
                slot.Reading = null;
            }
            response.EndTopic();
        }
    }

    private void BeginReads()
    {
        if (_hasMessages && Environment.TickCount64 >= _fillUntilMs)
            return;
        while (_bytesUnderWay < _bytesLeft && _unread.TryDequeue(out FetchSlot? next))
        {
            _bytesUnderWay += next.PageBytes;
            TopicFetch fetch = next.FetchOf(Math.Min(next.BytesMax, _bytesLeft));
            next.Reading = _history.TakeAhead(next.Topic.Name, fetch) ?? fetches.BorrowAsync(next.Topic.Name, fetch);
        }
    }

    private void WritePartition(FetchSlot slot)
    {
        if (slot.Error == KafkaError.KafkaStorageError && !request.KnowsStorageError)
            slot.Error = KafkaError.NotLeaderOrFollower;
        if (slot.Error != KafkaError.None)
        {
            response.WritePartition(new(slot.Partition, slot.Error));
            return;
        }
        // Without transactions, all messages are stable.
        long end = (long)slot.Range!.End;
        var partition = new FetchResponseWriter.Partition(slot.Partition, slot.Error, end, end, (long)slot.Range.First);
        long next = slot.Offset;
        if (slot.Page is { } page && _bytesLeft > 0)
            response.WritePartition(partition, page.Bytes, output => next = WriteRecords(output, slot, page));
        else
            response.WritePartition(partition);
        _positions.Note(slot.Topic, slot.Partition, slot.Offset, next);
    }

    // Returns the offset after them.
    private long WriteRecords(PooledBuffer output, FetchSlot slot, FetchedPage page)
    {
        TopicSettings settings = slot.Topic.Settings;
        var labels = new BatchLabels(
            finder.EpochOf(slot.Topic), ProduceRules.UsesLogTime(settings), request.KnowsZstd,
            page.IsCompacted ? StepCompression.CodecOf(settings) : BatchCodec.None);
        int firstBytesMax = _hasMessages ? _bytesLeft : int.MaxValue;
        int start = output.Length;
        ulong end = RecordBatchWriter.Write(
            output, page, (ulong)slot.Offset, Math.Min(slot.BytesMax, _bytesLeft), firstBytesMax, labels);
        int length = output.Length - start;
        _hasMessages |= length > 0;
        // Further pages would be read in vain once one does not fit.
        _bytesLeft = length > 0 ? _bytesLeft - length : 0;
        // A compressed batch is short, but takes its consumer as long as a plain one.
        if (length == 0 || page.Bytes < FetchSlot.PageBytesLeast)
            return (long)end;
        TopicFetch next = slot.FetchOf(slot.PageBytes);
        next.Offset = end;
        if (next.Offset < slot.Range!.End)
            _ = _history.ReadAheadAsync(fetches, slot.Topic.Name, next, _port.Responses.Budget);
        return (long)end;
    }
}
