using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Storage;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Answers one Fetch by the rules of <see cref="KafkaFetch"/>: reads the backlogs, and writes.</summary>
internal sealed class FetchResponder(
    FetchRequest request, FetchResponseWriter response, KafkaCall call, KafkaTopics finder, RecentTopics recent,
    SharedLookups lookups, TimeProvider time)
{
    // After this time a response takes no further partitions, so that a slow source does not make the client give up.
    private const int FillMs = 1_000;

    private readonly KafkaPort _port = call.Connection.Port;
    private readonly FetchHistory _history = call.Connection.State(() => new FetchHistory(recent));
    private readonly OffsetResets _resets = call.Connection.State<OffsetResets>();
    private readonly Queue<FetchSlot> _unread = [];
    private int _bytesMax;
    private int _bytesLeft;
    private int _bytesUnderWay;
    private bool _hasMessages;
    private long _fillUntilMs;

    public async Task AnswerAsync(SharedReads reads)
    {
        call.ReleaseBody();
        var fetch = new KafkaFetch(request, _history, reads, time);
        await finder.TryResolveAsync(call, fetch.Topics.Select(topic => topic.Uuid)).ConfigureAwait(false);
        await KafkaTopics.ForEachAsync(fetch.Topics, topic => fetch.FindAsync(topic, LookUpAsync))
            .ConfigureAwait(false);
        fetch.Open(_port.Store.MayLag);
        await fetch.WaitAsync(call.Closed).ConfigureAwait(false);
        foreach (FetchSlot slot in fetch.Topics.Where(topic => topic.IsStalled).SelectMany(topic => topic.Slots))
        {
            if (slot.IsAtEnd)
                slot.Error = call.Unreachable();
        }
        FetchSlot[] news = [.. fetch.Topics.SelectMany(topic => Array.FindAll(topic.Slots, slot => slot.HasNews))];
        // A page that waited for room would be outside the budget, so it is read again.
        if (_port.Responses.ResponseBytesMax == 0)
            Array.ForEach(news, slot => slot.Page = null);
        if (news.Length > 0)
        {
            long roomBytes = await _port.WaitForResponseRoomAsync(call.Closed).ConfigureAwait(false);
            _bytesMax = (int)Math.Clamp(request.MaxBytes, 1, Math.Min(KafkaFetch.ResponseBytesMost, roomBytes));
            _bytesLeft = _bytesMax;
        }
        foreach (FetchSlot slot in news.Where(slot => slot.Page is null))
            _unread.Enqueue(slot);
        long pageBytes = Math.Min(_bytesLeft, news.Sum(slot => (long)(slot.Page?.Bytes ?? slot.PageBytes)));
        MemoryBudget budget = _port.Responses.Budget;
        budget.Take(pageBytes);
        try
        {
            await WriteAsync(fetch.Topics).ConfigureAwait(false);
        }
        finally
        {
            budget.Release(pageBytes);
        }
    }

    private Task<FoundTopic> LookUpAsync(FetchTopic topic) => request.HasTopicIds
        ? finder.FindAsync(call, topic.Uuid, shared: lookups)
        : finder.FindAsync(call, topic.Name, shared: lookups);

    private Task<ReadResult> ReadAsync(FetchSlot slot, TopicFetch fetch) =>
        _port.Store.Open(slot.Topic.Name).ReadAsync(fetch, _port.Stop).AsTask();

    // The page if it has messages.
    private async ValueTask<FetchedPage?> ReceiveAsync(FetchSlot slot, Task<ReadResult> reading)
    {
        try
        {
            ReadResult read = await reading.ConfigureAwait(false);
            if (read.IsUnreachable)
            {
                slot.Error = call.Unreachable();
                return null;
            }
            slot.Note(read);
            if (read.Outcome == ReadOutcome.TopicGone)
                _history.Topics.Clear();
            if (read.Outcome == ReadOutcome.Gap)
                await CheckForGapAsync(slot, read.Next).ConfigureAwait(false);
            if (read.Page.HasMessages && read.Logger is not null)
                await CheckForPurgeAsync(slot).ConfigureAwait(false);
            return read.Page.HasMessages ? read.Page : null;
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            slot.Error = call.Unreachable();
            return null;
        }
    }

    // A consumer that is behind does not look its topic up again, and a Logger goes on to serve what was purged since.
    private async Task CheckForPurgeAsync(FetchSlot slot)
    {
        try
        {
            TopicInfo? topic = await lookups.FindAsync(slot.Topic.Name, call.Closed).ConfigureAwait(false);
            if (topic?.Files != slot.Topic.Files || topic.Partitions[slot.Partition].Purged <= (ulong)slot.Offset)
                return;
            slot.Range!.Purged = topic.Partitions[slot.Partition].Purged;
            slot.Error = KafkaError.OffsetOutOfRange;
            _history.Topics.Clear();
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            slot.Error = call.Unreachable();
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
        // A Logger has messages after the gap, so the gap may be a hole within its copy.
        if (until < first)
        {
            ReadResult start = await _port.Store.Open(topic.Name).FindFirstAsync(topic.Id, slot.Partition, call.Closed)
                .ConfigureAwait(false);
            first = topic.NotPurged(slot.Partition, start.GapEnd ?? throw start.ToException());
            if (first > (ulong)slot.Offset)
                _resets.Note(topic, slot.Partition, first);
        }
        if (first > (ulong)slot.Offset)
            return;
        slot.Error = KafkaError.CorruptMessage;
        call.Connection.LogRefusal(
            "Kafka Fetch",
            $"partition {slot.Partition} of {slot.Topic.Name} has a gap at {slot.Offset}; seek to offset {until}");
    }

    private async Task WriteAsync(FetchTopic[] topics)
    {
        _fillUntilMs = time.NowMs() + FillMs;
        response.Begin(topics.Length);
        foreach (FetchTopic topic in topics)
        {
            response.BeginTopic(topic.Name, topic.Uuid, topic.Slots.Length);
            foreach (FetchSlot slot in topic.Slots)
            {
                BeginReads();
                if (slot.Reading is { } reading)
                {
                    slot.Page = await ReceiveAsync(slot, reading).ConfigureAwait(false);
                    _bytesUnderWay -= slot.PageBytes;
                }
                if (slot.Page is not null && _port.Store.IsArchive)
                    await CheckForPurgeAsync(slot).ConfigureAwait(false);
                WritePartition(slot);
                // The page of a wait has other readers.
                if (slot.Reading is not null)
                    slot.Page?.Release?.Invoke();
                slot.Page = null;
                slot.Reading = null;
            }
            response.EndTopic();
        }
    }

    private void BeginReads()
    {
        if (_unread.Count == 0 || (_hasMessages && time.NowMs() >= _fillUntilMs))
            return;
        while (_unread.TryPeek(out FetchSlot? next) && HasRoomFor(next))
        {
            _unread.Dequeue();
            _bytesUnderWay += next.PageBytes;
            TopicFetch fetch = next.FetchOf(Math.Min(next.BytesMax, _bytesLeft));
            next.Reading = _history.TakeAhead(next.Topic.Name, fetch) ?? ReadAsync(next, fetch);
        }
    }

    // A page that was read ahead and fits only in part would be read again, so a response that is nearly full ends.
    private bool HasRoomFor(FetchSlot slot) =>
        _bytesLeft - _bytesUnderWay >= Math.Clamp(_bytesMax / 8, 1, slot.BytesMax);

    private void WritePartition(FetchSlot slot)
    {
        // The replicas may have trimmed records after the purge too, which the consumer must still get from a Logger.
        if (slot is { Error: KafkaError.OffsetOutOfRange, Range: { } range, Topic.Archived: true }
            && (ulong)slot.Offset < range.Purged)
            _resets.Note(slot.Topic, slot.Partition, range.Purged);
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
            next = WriteMessages(partition, slot, page);
        else
            response.WritePartition(partition);
        _history.Positions.Note(slot.Topic, slot.Partition, slot.Offset, next);
    }

    // A method of its own, so that only a partition with messages allocates the closure.
    private long WriteMessages(FetchResponseWriter.Partition partition, FetchSlot slot, FetchedPage page)
    {
        long next = 0;
        response.WritePartition(partition, page.Bytes, output => next = WriteRecords(output, slot, page));
        return next;
    }

    // Returns the offset after them.
    private long WriteRecords(PooledBuffer output, FetchSlot slot, FetchedPage page)
    {
        TopicSettings settings = slot.Topic.Settings;
        var labels = new BatchLabels(
            finder.EpochOf(slot.Topic), ProduceRules.UsesLogTime(settings), request.KnowsZstd,
            page.Head.Compacted ? StepCompression.CodecOf(settings) : BatchCodec.None);
        int firstBytesMax = _hasMessages ? _bytesLeft : int.MaxValue;
        int start = output.Length;
        // After two large pages the others are likely to be large, too. Growing in steps would copy them all.
        if (Math.Min(start, page.Bytes) >= FetchSlot.PageBytesLeast)
            output.GetSpan(Math.Min(_bytesLeft, page.Bytes + _bytesUnderWay));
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
            _ = _history.ReadAheadAsync(slot.Topic.Name, next, () => ReadAsync(slot, next), _port.Responses.Budget);
        return (long)end;
    }
}
