using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Client.Topics;

/// <summary>Prints the messages of a topic page by page. A consumer commits each page after it is flushed.</summary>
internal sealed class Subscription(TopicOperations topics, TopicClient topic)
{
    private readonly MessagePrinter _printer = new(topics);
    private long _printed;
    private bool _wasMissing;

    /// <summary>The first message; null for the default.</summary>
    public TopicPosition? From { get; init; }

    public long Count { get; init; } = long.MaxValue;

    public int? Partition { get; init; }

    public string? Consumer { get; init; }

    public bool StopsAtEnd { get; init; }

    public bool SkipsGaps { get; init; }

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
            OnMissing = () =>
            {
                _wasMissing = true;
                topics.Warn($"there is no topic {topic.Name} yet; waiting for it");
            },
        };

    private async Task ReadAsync()
    {
        if (From is null && !StopsAtEnd && topics.Terminal.IsOutputTerminal)
            topics.Warn("printing new messages; -from start also prints earlier ones");
        TopicPosition from = From ?? (StopsAtEnd ? TopicPosition.Beginning : TopicPosition.End);
        await foreach (List<StoredMessage> page in new TopicReading(
            topic.Requests, topic.Name, Options(new ReadOptions()))
            .ReadAsync(from, Partition, topics.Stop).ConfigureAwait(false))
        {
            if (!await PrintAsync(page).ConfigureAwait(false) || _printed == Count)
                return;
        }
    }

    private async Task ConsumeAsync(string consumer)
    {
        ConsumeOptions options = Options(new ConsumeOptions());
        if (From is not null)
            await CreateConsumerAsync(consumer, From, options).ConfigureAwait(false);
        await foreach ((List<StoredMessage> page, OwnedPartition owned) in
            new ConsumerMembership(topic, consumer, options).ReadAsync(topics.Stop).ConfigureAwait(false))
        {
            if (owned.IsLost)
                continue;
            if (!await PrintAsync(page).ConfigureAwait(false))
                return;
            if (page.Count > 0)
                await CommitAsync(page, owned).ConfigureAwait(false);
            if (_printed == Count)
                return;
        }
        if (await FindAsync(consumer).ConfigureAwait(false) is { Members: > 0, Lag: > 0 })
        {
            topics.Warn(
                $"note: other members of consumer {consumer} own partitions that were not read here. One that has "
                    + $"crashed keeps them for its lease, by default {options.Lease.TotalSeconds:0} s");
        }
    }

    private async Task<ConsumerDescription?> FindAsync(string consumer) =>
        (await topics.DescribeAsync(topic.Name).ConfigureAwait(false)).Consumers
            .FirstOrDefault(one => one.Name == consumer);

    // The same command line must continue where it stopped, so the position never moves a consumer that exists.
    private async Task CreateConsumerAsync(string consumer, TopicPosition from, ConsumeOptions options)
    {
        await new TopicReading(topic.Requests, topic.Name, options).FindAsync(!StopsAtEnd, topics.Stop)
            .ConfigureAwait(false);
        if (await FindAsync(consumer).ConfigureAwait(false) is not null)
        {
            topics.Warn($"note: consumer {consumer} exists, so -from is ignored; Client consumer reset moves it");
            return;
        }
        try
        {
            if (!_wasMissing || from != TopicPosition.End)
                await topic.ResetConsumerAsync(consumer, from, null, topics.Stop).ConfigureAwait(false);
        }
        catch (TopicException error) when (error.Error == TopicError.Fenced)
        {
            // Another process has created it meanwhile.
        }
    }

    // Cuts the page to what is still wanted. False if the output is closed.
    private Task<bool> PrintAsync(List<StoredMessage> page)
    {
        int wanted = (int)Math.Min(page.Count, Count - _printed);
        page.RemoveRange(wanted, page.Count - wanted);
        _printed += wanted;
        return _printer.PrintAsync(page);
    }

    // Not cancelled by Ctrl-C: the page has been printed.
    private async Task CommitAsync(List<StoredMessage> page, OwnedPartition owned)
    {
        string cause = "another member owns the partition now";
        try
        {
            if (await owned.CommitAsync((ulong)page[^1].Offset + 1, null, CancellationToken.None).ConfigureAwait(false)
                == CommitOutcome.Committed)
                return;
        }
        catch (ChorusClientException error) when (error is not TopicException && _printed < Count && !StopsAtEnd)
        {
            cause = error.Message;
        }
        topics.Warn(
            $"warning: the messages {page[0].Offset} to {page[^1].Offset} of partition {page[0].Partition} may be "
                + $"delivered again, because their commit failed: {cause}");
    }
}
