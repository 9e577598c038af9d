using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>One topic, from <see cref="KeyValueStore.Topic"/>. Thread-safe.</summary>
/// <remarks>
/// Values are converted, and failures thrown, as by <see cref="IKeyValueStore"/>. What the topic itself refuses is a
/// <see cref="TopicException"/>.
/// </remarks>
public sealed class TopicClient
{
    private readonly TimerLane _timers;

    internal TopicClient(TopicRequests requests, string name, IStateSerializer serializer)
    {
        (Requests, Name, Serializer, Publisher) = (requests, name, serializer, new Publisher(requests, name));
        _timers = new TimerLane(requests);
    }

    /// <summary>The name of the topic.</summary>
    public string Name { get; }

    internal TopicRequests Requests { get; }

    internal IStateSerializer Serializer { get; }

    internal Publisher Publisher { get; }

    /// <summary>Publishes a message, and creates the topic with the default settings if it is missing.</summary>
    /// <param name="value">The value; null for none.</param>
    /// <param name="options">Key, headers and more.</param>
    /// <param name="cancellation">Ends the wait, not the publish.</param>
    /// <returns>Its place, once a majority has flushed it.</returns>
    /// <remarks>
    /// Messages enter a partition in the order of the calls, each once. There is no need to await one before the next:
    /// those that wait are sent together. If one fails, so do those that were waiting behind it for its partition.
    /// </remarks>
    public Task<PublishResult> PublishAsync<T>(
        T? value, PublishOptions? options = null, CancellationToken cancellation = default)
    {
        if (cancellation.IsCancellationRequested)
            return Task.FromCanceled<PublishResult>(cancellation);
        options ??= PublishOptions.None;
        byte[]? bytes = value is null ? null : ValueCodec.Encode(Serializer, value);
        Task<PublishResult> publish = Publisher.PublishAsync(options.ToMessage(bytes), options);
        // One that expects an offset is meant to fail at times.
        if (options.ExpectedOffset is null)
            HandlerCall.Note(publish);
        return publish.WaitAsync(cancellation);
    }

    /// <summary>Publishes a message with a key and no value, which deletes that key from a compacted topic.</summary>
    /// <param name="key">The key.</param>
    /// <param name="cancellation">Ends the wait, not the publish.</param>
    public Task<PublishResult> PublishTombstoneAsync(string key, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(key);
        return PublishAsync<byte[]>(null, new PublishOptions { Key = key }, cancellation);
    }

    /// <summary>Publishes a tombstone for a key that is not text, or that was published to a partition by number.
    /// </summary>
    /// <param name="options">The key, and whatever else chose the partition of its values.</param>
    /// <param name="cancellation">Ends the wait, not the publish.</param>
    /// <exception cref="ArgumentException">The options have no key.</exception>
    public Task<PublishResult> PublishTombstoneAsync(
        PublishOptions options, CancellationToken cancellation = default) =>
        PublishAsync<byte[]>(null, PublishOptions.OfTombstone(options), cancellation);

    /// <summary>Sets a timer that publishes a message later, and creates the topic if it is missing.</summary>
    /// <param name="value">The value; null for none. With key and headers it can have 64 KiB.</param>
    /// <param name="schedule">When.</param>
    /// <param name="name">Replaces the timer of this name. Null: a unique one, which a cron timer cannot have.</param>
    /// <param name="options">Key, headers and more, but neither a producer nor an expected offset.</param>
    /// <param name="cancellation">Ends the wait; the timer may still be set.</param>
    /// <returns>Its name and due time, once a majority has flushed it.</returns>
    /// <remarks>
    /// Calls of this and of <see cref="CancelTimerAsync"/> for one name keep their order, and
    /// <see cref="ITopics.FlushAsync"/> covers them, so there is no need to await one before the next.
    /// </remarks>
    public Task<ScheduleResult> ScheduleAsync<T>(
        T? value, TimerSchedule schedule, string? name = null, PublishOptions? options = null,
        CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(schedule);
        byte[]? bytes = value is null ? null : ValueCodec.Encode(Serializer, value);
        TopicStep step = schedule.ToStep(Name, bytes, name, options ?? PublishOptions.None);
        return ChangeTimerAsync(
            step,
            set => new ScheduleResult(step.Timer.Name, TimerRules.TimeOf(set.DueMicros), set.RemovedTimers > 0),
            cancellation);
    }

    /// <summary>Cancels a timer.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Ends the wait; the timer may still be cancelled.</param>
    /// <returns>True if it was waiting, and now never fires. False if it has fired already, or was never set.</returns>
    public Task<bool> CancelTimerAsync(string name, CancellationToken cancellation = default) =>
        ChangeTimerAsync(TimerRequests.CancelStep(Name, name), result => result.RemovedTimers > 0, cancellation);

    /// <summary>Lists the timers that wait, in the order of their names; none if the topic does not exist.</summary>
    /// <param name="prefix">How their names begin.</param>
    /// <param name="cancellation">Ends the listing.</param>
    /// <remarks>It reads page by page, so a timer that is set or fired meanwhile may be listed or not.</remarks>
    public async IAsyncEnumerable<TimerDescription> ListTimersAsync(
        string prefix = "", [EnumeratorCancellation] CancellationToken cancellation = default)
    {
        var query = new TimerQuery { Prefix = prefix };
        while (await Requests.ListTimersAsync(Name, query, cancellation).ConfigureAwait(false) is { } page)
        {
            foreach (TimerInfo timer in page.Timers)
                yield return new TimerDescription(timer);
            if (!page.HasMore)
                yield break;
            query.After = page.Timers[^1].Name;
        }
    }

    /// <summary>
    /// Reads messages, each partition in order, and waits for more; also for the topic to be created.
    /// </summary>
    /// <exception cref="TopicGapException">The next messages are no longer kept.</exception>
    /// <exception cref="ArgumentException">The keys or patterns of the options are not valid.</exception>
    public async IAsyncEnumerable<ReceivedMessage<T>> ReadAsync<T>(
        TopicPosition from, ReadOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellation = default)
    {
        options = (options ?? new ReadOptions()) with { WaitsForCluster = true };
        var reading = new TopicReading(Requests, Name, options) { Filter = options.ToFilter() };
        await foreach (List<StoredMessage> page in reading.ReadAsync(from, options.Partition, cancellation)
            .ConfigureAwait(false))
        {
            foreach (StoredMessage message in page)
            {
                cancellation.ThrowIfCancellationRequested();
                yield return new ReceivedMessage<T>(this, message);
            }
        }
    }

    /// <summary>Reads a page of the newest messages that fit the keys and patterns of the options.</summary>
    /// <typeparam name="T">The type of the values.</typeparam>
    /// <param name="count">How many, up to 10,000. A page has fewer if no more are kept, or if it has 64 MiB.</param>
    /// <param name="options">Use the same for all pages.</param>
    /// <param name="before">The <see cref="MessagePage{T}.Earlier"/> of the previous page; null for the newest.</param>
    /// <param name="cancellation">Cancels the read.</param>
    /// <exception cref="TopicException">There is no such topic, or it is not the one of the cursor.</exception>
    /// <exception cref="TopicGapException">A Logger's history has a hole.</exception>
    /// <exception cref="ArgumentException">The count, the cursor, the keys or the patterns are not valid.</exception>
    public ValueTask<MessagePage<T>> ReadLastAsync<T>(
        int count, ReadOptions? options = null, string? before = null, CancellationToken cancellation = default) =>
        new BackwardPaging(this, options ?? new ReadOptions()).ReadAsync<T>(count, before, cancellation);

    /// <summary>
    /// Joins a consumer, which is created if it is missing, and reads from its stored offsets. The partitions are
    /// divided among all loops that use the name. Commit within the loop: its end leaves the consumer.
    /// </summary>
    /// <exception cref="TopicGapException">The next messages are no longer kept.</exception>
    public async IAsyncEnumerable<ConsumedMessage<T>> ConsumeAsync<T>(
        string consumer, ConsumeOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellation = default)
    {
        options = (options ?? new ConsumeOptions()) with { WaitsForCluster = true };
        var loop = new ConsumerLoop(this, consumer, options);
        await foreach ((List<StoredMessage> page, OwnedPartition owned) in loop.ReadAsync(cancellation)
            .ConfigureAwait(false))
        {
            foreach (StoredMessage message in page)
            {
                cancellation.ThrowIfCancellationRequested();
                if (!owned.TryBegin((ulong)message.Offset + 1))
                    break;
                yield return new ConsumedMessage<T>(this, message, owned);
            }
        }
    }

    /// <summary>Creates the topic.</summary>
    /// <returns>False if it exists; its settings then stay as they are.</returns>
    public ValueTask<bool> CreateAsync(TopicOptions? options = null, CancellationToken cancellation = default)
    {
        TopicSettings? settings = options?.ToSettings();
        var create = new TopicStep { Kind = TopicCommand.KindToCreate(settings), Settings = settings };
        return TryAsync(create, Failure.Exists, cancellation);
    }

    /// <summary>Changes the settings that are not null. Lower limits remove messages at once.</summary>
    /// <remarks>
    /// The number of partitions can only be raised. That moves keys to other partitions and gives the topic a new id.
    /// Readers, publishers and stored positions go on, and get the older messages of a key first.
    /// </remarks>
    public async ValueTask ConfigureAsync(TopicOptions options, CancellationToken cancellation = default)
    {
        if (options.Partitions is { } partitions
            && (await Requests.FindAsync(Name, false, cancellation).ConfigureAwait(false))?.Partitions.Count
                != partitions)
        {
            var grow = new TopicStep { Kind = Kind.Grow, Settings = new() { Partitions = (uint)partitions } };
            await TryAsync(grow, null, cancellation).ConfigureAwait(false);
        }
        TopicStep set = TopicCommand.StepToSet((options with { Partitions = null }).ToSettings());
        await TryAsync(set, null, cancellation).ConfigureAwait(false);
    }

    /// <summary>Describes the topic and its consumers; null if it does not exist.</summary>
    public async ValueTask<TopicDescription?> DescribeAsync(CancellationToken cancellation = default) =>
        await Requests.DescribeAsync(Name, cancellation).ConfigureAwait(false) is { } info
            ? TopicDescription.Of(info)
            : null;

    /// <summary>Removes messages from the replicas, consumed or not. Loggers and backups keep their copies.</summary>
    /// <param name="before">The first message to keep; <see cref="TopicPosition.End"/> removes all.</param>
    /// <param name="partition">The only partition to trim; null for all.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public ValueTask TrimAsync(TopicPosition before, int? partition = null, CancellationToken cancellation = default) =>
        new(MoveAsync(new TopicStep { Kind = Kind.Trim }, before, partition, cancellation));

    /// <summary>Deletes the topic with its messages, consumers and timers.</summary>
    /// <returns>Whether it existed.</returns>
    public ValueTask<bool> DeleteAsync(CancellationToken cancellation = default) =>
        TryAsync(new TopicStep { Kind = Kind.Delete }, Failure.NoTopic, cancellation);

    /// <summary>Sets the offsets of a consumer that has no running members, and creates it if it is missing.</summary>
    /// <param name="consumer">Its name.</param>
    /// <param name="to">
    /// The next message to consume. The beginning and times reach back to a Logger only if the replicas run with
    /// <c>-history</c>.
    /// </param>
    /// <param name="partition">The only partition to change; null for all.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public ValueTask ResetConsumerAsync(
        string consumer, TopicPosition to, int? partition = null, CancellationToken cancellation = default) =>
        new(MoveAsync(new TopicStep { Kind = Kind.Reset, Consumer = consumer }, to, partition, cancellation));

    /// <summary>Deletes a consumer that has no running members.</summary>
    /// <returns>Whether it existed.</returns>
    public ValueTask<bool> DeleteConsumerAsync(string consumer, CancellationToken cancellation = default) =>
        TryAsync(new TopicStep { Kind = Kind.DeleteConsumer, Consumer = consumer }, Failure.NoConsumer, cancellation);

    /// <summary>The operator's calls for one work queue of this topic.</summary>
    /// <param name="consumer">The name of the queue.</param>
    public WorkQueue Queue(string consumer)
    {
        ArgumentException.ThrowIfNullOrEmpty(consumer);
        return new WorkQueue(this, consumer);
    }

    /// <summary>Lists the jobs of a consumer, as <see cref="WorkQueue.ListJobsAsync"/> does.</summary>
    /// <param name="consumer">The name of the consumer.</param>
    /// <param name="cancellation">Ends the listing.</param>
    /// <returns>Up to 16,384 open jobs come in the order of <see cref="JobStatus"/>. New jobs are left out.</returns>
    public IAsyncEnumerable<JobDescription> ListJobsAsync(string consumer, CancellationToken cancellation = default) =>
        Queue(consumer).ListJobsAsync(status: null, cancellation);

    internal T Decode<T>(ReceivedMessage<T> message, bool isStrict)
    {
        try
        {
            if (message.Data is { } data)
                return ValueCodec.Decode<T>(Serializer, Name, data.Span, isStrict);
        }
        catch (ValueFormatException error)
        {
            throw Malformed($"has a value that is not of type {typeof(T).Name}", error.InnerException);
        }
        throw Malformed(message.IsTombstone ? "has no value; check IsTombstone first" : "has no value", null);

        ValueFormatException Malformed(string problem, Exception? inner) =>
            new(Name, inner, $"message {message.Offset} of partition {message.Partition} of topic {Name} {problem}");
    }

    private async Task<T> ChangeTimerAsync<T>(TopicStep step, Func<TopicResult, T> read, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        Task<TopicResult> change = _timers.SendAsync(step);
        _ = Publisher.CoverAsync(change);
        HandlerCall.Note(change);
        return read(await change.WaitAsync(cancellation).ConfigureAwait(false));
    }

    private async ValueTask<bool> TryAsync(TopicStep step, Failure? harmless, CancellationToken cancellation)
    {
        step.Topic = Name;
        TopicReply reply = await Requests.TryAsync(step, cancellation).ConfigureAwait(false);
        return reply.Failure == Failure.None || (reply.Failure == harmless ? false : throw TopicException.Of(reply));
    }

    /// <summary>Sends a TRIM or a RESET for each partition.</summary>
    /// <remarks>All offsets are found first, so a position that does not fit changes nothing.</remarks>
    internal async Task<TopicResult[]> MoveAsync(
        TopicStep step, TopicPosition to, int? partition, CancellationToken cancellation)
    {
        if (to.LastCount is not null)
            throw new ArgumentException("TopicPosition.Last is only for reading. Name an offset or a time");
        var reading = new TopicReading(Requests, Name, new ReadOptions { StopAtEnd = true });
        to = await reading.ResolveAsync(to, cancellation).ConfigureAwait(false);
        TopicInfo topic = await reading.FindAsync(mayWait: false, cancellation).ConfigureAwait(false);
        bool reachesLoggers = step.Kind == Kind.Reset && to.IsBeginning && !topic.Compacted
            && topic.Partitions.Any(range => range.First > 0)
            && await reading.HasHistoryAsync(cancellation).ConfigureAwait(false);
        List<TopicStep> steps = [];
        foreach (int number in partition is { } one ? [one] : Enumerable.Range(0, topic.Partitions.Count))
        {
            ulong offset = reading.OffsetOf(topic, number, to);
            if (to.IsBeginning)
            {
                PartitionInfo range = topic.Partitions[number];
                PartitionReader reader = reading.ReaderOf(topic, number, reachesLoggers ? 0 : range.First, to);
                ulong until = to.NotBeforeMicros > 0 ? range.End : range.First;
                offset = await reader.SeekAsync(until, cancellation).ConfigureAwait(false);
            }
            steps.Add(
                new TopicStep(step) { Topic = Name, TopicId = topic.Id, Partition = (uint)number, Offset = offset });
        }
        if (step.Kind == Kind.Reset && steps.Count > 1
            && steps.Exists(each => each.Offset < topic.Partitions[(int)each.Partition].First))
        {
            await new NewConsumer(Requests, Name, step.Consumer).TryCreateAsync(steps, cancellation)
                .ConfigureAwait(false);
        }
        return await Task.WhenAll(steps.Select(each => Requests.ApplyAsync(each, cancellation).AsTask()))
            .ConfigureAwait(false);
    }
}
