using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>Prints the messages of a topic page by page. A consumer commits each page after it is flushed.</summary>
internal sealed class Subscription(TopicOperations topics, TopicClient topic, MessagePrinter printer)
{
    private const long WaitNoticePauseMs = 5_000;

    private bool _wasMissing;
    private long _nextWaitNoticeMs;

    /// <summary>The first message; null for the default.</summary>
    public TopicPosition? From { get; init; }

    /// <summary>See <see cref="ReadOptions.To"/>.</summary>
    public DateTimeOffset? To { get; init; }

    /// <summary>How many of the newest messages come first; replaces <see cref="From"/>.</summary>
    public int? Last { get; init; }

    public int? Partition { get; init; }

    public KeyFilter? Filter { get; init; }

    public string? Consumer { get; init; }

    public bool StopsAtEnd { get; init; }

    public bool SkipsGaps { get; init; }

    public bool IsHistoryOptional { get; init; }

    public async Task<int> RunAsync()
    {
        if (Consumer is not null && Partition is not null)
        {
            throw ChorusException.Usage(
                "-consumer and -partition cannot be used together", "The cluster assigns a consumer's partitions");
        }
        try
        {
            await (Consumer is null ? ReadAsync() : ConsumeAsync(Consumer)).ConfigureAwait(false);
        }
        catch (TopicGapException gap)
        {
            throw ChorusException.Failed(
                "gap", gap.Message,
                "Pass -skip-gaps, or " + (Consumer is not null
                    ? $"run Client consumer reset {topic.Name} {Consumer} -to start -partition {gap.Partition}"
                    : From is { Offset: not null } ? "begin with -from start"
                    : "start a Logger that has them"));
        }
        catch (OperationCanceledException) when (topics.Stop.IsCancellationRequested)
        {
            return ExitCodes.Interrupted;
        }
        return ExitCodes.Ok;
    }

    private T Options<T>(T options)
        where T : DeliveryOptions => options with
        {
            StopAtEnd = StopsAtEnd,
            OnGap = SkipsGaps ? gap => topics.Warn($"warning: {gap.Message}") : null,
            OnUnavailable = StopsAtEnd ? null : outage => topics.Warn($"warning: {outage.Message}; still trying"),
            OnSkipped = gap => topics.Warn($"warning: {gap.Message}"),
            OnWait = NoteWait,
            OnMissing = () =>
            {
                _wasMissing = true;
                topics.Warn($"there is no topic {topic.Name} yet; waiting for it");
            },
        };

    // All partitions usually wait for the same server.
    private void NoteWait(string cause)
    {
        long nowMs = Environment.TickCount64;
        long dueMs = Volatile.Read(ref _nextWaitNoticeMs);
        if (nowMs >= dueMs
            && Interlocked.CompareExchange(ref _nextWaitNoticeMs, nowMs + WaitNoticePauseMs, dueMs) == dueMs)
            topics.Warn($"waiting for topic {topic.Name}: {cause}");
    }

    private async Task ReadAsync()
    {
        if (From is null && Last is null && !StopsAtEnd && topics.Terminal.IsOutputTerminal)
            topics.Warn("printing new messages; -from start also prints earlier ones");
        TopicPosition from = From ?? (StopsAtEnd ? TopicPosition.Beginning : TopicPosition.End);
        // Without a filter, -last asks no Logger anyway.
        ReadOptions options =
            Options(new ReadOptions { IsHistoryOptional = IsHistoryOptional && Filter is not null, To = To });
        var reading = new TopicReading(topic.Requests, topic.Name, options) { Filter = Filter };
        if (Last is { } count)
            from = await FindLastAsync(reading, count).ConfigureAwait(false);
        await foreach (List<StoredMessage> page in
            reading.ReadAsync(from, Partition, topics.Stop).ConfigureAwait(false))
        {
            if (!await printer.PrintAsync(topic.Name, page).ConfigureAwait(false) || printer.IsDone)
                return;
        }
    }

    // Partitions have no common offsets, so the newest messages of several are chosen by their times.
    private async Task<TopicPosition> FindLastAsync(TopicReading reading, int count)
    {
        if (Filter is not null)
            return TopicPosition.Last(count);
        // Without a filter the flag counts offsets, and asks no Logger.
        TopicInfo found = await reading.FindAsync(!StopsAtEnd, topics.Stop).ConfigureAwait(false);
        long[] ends = [.. found.Partitions.Select(partition => (long)partition.End)];
        long[] offsets = [.. found.Partitions.Select(one => Math.Max((long)one.First, (long)one.End - count))];
        TopicPosition candidates = TopicPosition.At(found.Id, offsets);
        if (Partition is not null || ends.Length == 1)
            return candidates;
        var newest = new PriorityQueue<int, (long Time, long Offset)>();
        await foreach (List<StoredMessage> page in
            new TopicReading(topic.Requests, topic.Name, new ReadOptions { StopAtEnd = true, OnGap = _ => { } })
                .ReadAsync(candidates, null, topics.Stop).ConfigureAwait(false))
        {
            foreach (StoredMessage message in page.Where(message => message.Offset < ends[message.Partition]))
            {
                newest.Enqueue(message.Partition, (message.TimeMicros, message.Offset));
                if (newest.Count > count)
                    newest.Dequeue();
            }
        }
        foreach ((int partition, (_, long offset)) in newest.UnorderedItems)
            ends[partition] = Math.Min(ends[partition], offset);
        return TopicPosition.At(found.Id, ends);
    }

    private async Task ConsumeAsync(string consumer)
    {
        ConsumeOptions options = Options(new ConsumeOptions());
        bool isNew = await PrepareConsumerAsync(consumer, options).ConfigureAwait(false);
        options = options with { IncludesHistory = isNew && From == TopicPosition.Beginning };
        var loop = new ConsumerLoop(topic, consumer, options)
        {
            OnOmitted = omitted => topics.NoteOmitted(topic.Name, consumer, omitted),
        };
        if (isNew)
            loop.OnJoined = () => topics.NoteNewConsumer(topic.Name, consumer);
        await foreach ((List<StoredMessage> page, OwnedPartition owned) in
            loop.ReadAsync(topics.Stop).ConfigureAwait(false))
        {
            if (page.Count > 0 && !owned.TryBegin((ulong)page[^1].Offset + 1))
                continue;
            if (!await printer.PrintAsync(topic.Name, page).ConfigureAwait(false))
                return;
            if (page.Count > 0)
                await CommitAsync(page, owned).ConfigureAwait(false);
            if (printer.IsDone)
                return;
        }
        if (await topics.FindConsumerAsync(topic.Name, consumer).ConfigureAwait(false) is { Members: > 0, Lag: > 0 })
        {
            throw ChorusException.Failed(
                "other_members", $"other members of consumer {consumer} own partitions that have unread messages",
                "Run this again when they have ended. One that has crashed keeps its partitions for its lease, by "
                    + $"default {options.Lease.TotalSeconds:0} s");
        }
    }

    // The same command line must continue where it stopped, so the position never moves a consumer that exists.
    // True if the consumer is new.
    private async Task<bool> PrepareConsumerAsync(string consumer, ConsumeOptions options)
    {
        await new TopicReading(topic.Requests, topic.Name, options).FindAsync(!StopsAtEnd, topics.Stop)
            .ConfigureAwait(false);
        if (await topics.FindConsumerAsync(topic.Name, consumer).ConfigureAwait(false) is not null)
        {
            if (From is not null)
                topics.Warn($"note: consumer {consumer} exists, so -from is ignored; Client consumer reset moves it");
            return false;
        }
        try
        {
            // Otherwise the loop that follows creates it, at the oldest message.
            if (From is not null && From != TopicPosition.Beginning && (!_wasMissing || From != TopicPosition.End))
                await topic.ResetConsumerAsync(consumer, From, null, topics.Stop).ConfigureAwait(false);
            return true;
        }
        catch (TopicException error) when (error.Error == TopicError.Fenced)
        {
            // Another process has created it meanwhile.
            return false;
        }
    }

    // Not cancelled by Ctrl-C: the page has been printed.
    private async Task CommitAsync(List<StoredMessage> page, OwnedPartition owned)
    {
        string cause = "another member owns the partition now";
        try
        {
            CommitOutcome outcome = await RunningMember
                .CommitAsync(owned, (ulong)page[^1].Offset + 1, CommitEffects.None, CancellationToken.None)
                .ConfigureAwait(false);
            if (outcome == CommitOutcome.Committed)
                return;
        }
        catch (ChorusClientException error) when (error is not TopicException && !printer.IsDone && !StopsAtEnd)
        {
            cause = error.Message;
        }
        topics.Warn(
            $"warning: the messages {page[0].Offset} to {page[^1].Offset} of partition {page[0].Partition} may be "
                + $"delivered again, because their commit failed: {cause}");
    }
}
