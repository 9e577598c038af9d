using System.Diagnostics;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>A message that waits for its offset.</summary>
/// <param name="Bytes">A serialized <see cref="TopicMessages"/> with this one message.</param>
/// <param name="Key">Its key, if it has one.</param>
/// <param name="Options">How it is published.</param>
internal sealed record Publication(byte[] Bytes, ByteString? Key, PublishOptions Options)
{
    private readonly TaskCompletionSource<PublishResult> _done =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private PendingPublishes? _pending;

    /// <summary>Its number among the messages of its producer.</summary>
    public ulong Sequence { get; set; } = (ulong)Options.Sequence;

    /// <summary>The span within which it was published.</summary>
    public Activity? Span { get; } = MessageTrace.IsOn ? Activity.Current : null;

    /// <summary>The result.</summary>
    public Task<PublishResult> Done => _done.Task;

    /// <summary>Makes a flush wait for it. This and what follows need the lock of the publisher.</summary>
    public void AddTo(PendingPublishes pending) => (_pending = pending).Add();

    /// <summary>It is published.</summary>
    public void Succeed(PublishResult result)
    {
        _done.SetResult(result);
        _pending!.Remove(null);
    }

    /// <summary>It is not published, or its outcome is unknown.</summary>
    public void Fail(Exception error)
    {
        _done.SetException(error);
        _pending!.Remove(error);
    }
}

/// <summary>Gives the messages for one topic to the lanes of their partitions, in the order of the calls.</summary>
internal sealed class Publisher(TopicRequests requests, string topic)
{
    private const int LanesMin = 1024;

    private readonly Lock _lock = new();
    private readonly SkippedMessages _skips = new(topic, requests.Context.Logger);
    private readonly Dictionary<(int Partition, string? Producer, bool IsDoomed), PublishLane> _lanes = [];

    // The unsettled lanes of named producers from before the topic got more partitions.
    private readonly Dictionary<string, List<PublishLane>> _retired = [];
    private (ulong Files, uint Partitions) _shape;
    private PendingPublishes _pending = new();
    private Task _flush = Task.CompletedTask;
    private List<Publication>? _unrouted;
    private TopicResult? _opened;
    private int _turn = Random.Shared.Next(TopicLimits.PartitionsMax);
    private int _sweepAt = LanesMin;

    /// <summary>Queues a message.</summary>
    public Task<PublishResult> PublishAsync(TopicMessage message, PublishOptions options)
    {
        if (options.Producer is null ? options.Sequence != 0 : options.Producer.Length == 0 || options.Sequence <= 0)
            throw new ArgumentException("a producer needs a name, and a sequence above 0", nameof(options));
        return MessageTrace.IsOn ? TraceAsync(message, options) : Enqueue(message, options);
    }

    /// <summary>Makes the next flush wait for another write to the topic, and report its failure.</summary>
    public async Task CoverAsync(Task write)
    {
        PendingPublishes pending;
        lock (_lock)
        {
            pending = _pending;
            pending.Add();
        }
        await write.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
            pending.Remove(write.Exception?.InnerException);
    }

    /// <summary>Waits for the messages that are queued, and throws if one has failed that is not reported.</summary>
    public Task FlushAsync()
    {
        lock (_lock)
        {
            (Task own, _pending) = (_pending.Close(), new PendingPublishes());
            return _flush = _flush.IsCompletedSuccessfully ? own : Task.WhenAll(_flush, own);
        }
    }

    /// <summary>A caller has got the outcome of this flush, so the next one need not throw it.</summary>
    public void MarkReported(Task flush)
    {
        lock (_lock)
        {
            if (_flush == flush)
                _flush = Task.CompletedTask;
        }
    }

    private async Task<PublishResult> TraceAsync(TopicMessage message, PublishOptions options)
    {
        using Activity? span = MessageTrace.StartSend(topic);
        try
        {
            PublishResult result = await Enqueue(MessageTrace.Inject(message), options).ConfigureAwait(false);
            MessageTrace.Locate(span, result.Partition, result.Offset);
            return result;
        }
        catch (Exception error)
        {
            TracedRequests.Fail(span, error.GetType().FullName);
            throw;
        }
    }

    private Task<PublishResult> Enqueue(TopicMessage message, PublishOptions options)
    {
        byte[] bytes = new TopicMessages { Messages = { message } }.ToByteArray();
        var publication = new Publication(bytes, message.HasKey ? message.Key : null, options);
        bool opens = false;
        lock (_lock)
        {
            publication.AddTo(_pending);
            if (_opened is not null)
                Route(publication);
            else
            {
                opens = _unrouted is null;
                (_unrouted ??= []).Add(publication);
            }
        }
        if (opens)
            _ = OpenAsync();
        return publication.Done;
    }

    private async Task OpenAsync()
    {
        Task<(TopicResult Topic, ulong Files)> opening = requests.OpenWithFilesAsync(topic).AsTask();
        await ((Task)opening).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            _opened = opening.IsCompletedSuccessfully ? opening.Result.Topic : null;
            if (_opened is not null)
            {
                // A topic that was deleted or restored owes nothing to the old one.
                if (opening.Result.Files != _shape.Files || _opened.Partitions <= _shape.Partitions)
                    _retired.Clear();
                _shape = (opening.Result.Files, _opened.Partitions);
            }
            Exception? error = opening.Exception?.InnerException;
            // Only the creation is in doubt.
            if (error is WriteOutcomeUnknownException or null)
                error = new TopicException(TopicError.Unavailable, $"topic {topic} could not be created; try again");
            foreach (Publication publication in _unrouted!)
            {
                if (_opened is null)
                    publication.Fail(error);
                else
                    Route(publication);
            }
            _unrouted = null;
        }
    }

    // Keys have moved, so in any partition a later message could make the repeat of a failed one a duplicate.
    private PublishLane? FindOvertaken(Publication publication)
    {
        if (publication.Options.Producer is not { } producer
            || !_retired.TryGetValue(producer, out List<PublishLane>? lanes))
            return null;
        if (lanes.Find(lane => lane.FirstUnsettled != 0 && lane.FirstUnsettled < publication.Sequence) is { } overtaken)
            return overtaken;
        lanes.RemoveAll(lane => lane.FirstUnsettled <= publication.Sequence);
        if (lanes.Count == 0)
            _retired.Remove(producer);
        return null;
    }

    private void Route(Publication publication)
    {
        if (FindOvertaken(publication) is { } overtaken)
        {
            publication.Fail(overtaken.Overtakes());
            return;
        }
        (TopicResult opened, PublishOptions options) = (_opened!, publication.Options);
        int count = (int)opened.Partitions;
        (ByteString? key, string producer) = (publication.Key, options.Producer ?? "");
        int partition = options.Partition
            ?? PartitionChoice.Of(
                count, key is not null, (key ?? ByteString.Empty).Span, producer, options.Sequence, opened.Partitioner)
            ?? (_turn = (_turn + 1) % count);
        // The topic will refuse this message, and with it all others of its lane.
        bool isDoomed = opened.Compact && key is null && options.Producer is null;
        if (!_lanes.TryGetValue((partition, options.Producer, isDoomed), out PublishLane? lane))
        {
            Sweep();
            var template = new TopicStep
            {
                Kind = TopicStep.Types.Kind.Publish,
                Topic = topic,
                TopicId = opened.TopicId,
                Partition = (uint)partition,
                KnowsPartitioner = opened.Partitioner != Partitioner.Slot,
                Producer = options.Producer ?? Convert.ToBase64String(Guid.NewGuid().ToByteArray(), 0, 12),
                Lasting = options is { Producer: not null, IsBrief: false },
            };
            lane = new PublishLane(
                requests, template, options.Producer is not null, _lock, () => Forget(opened), _skips);
            _lanes[(partition, options.Producer, isDoomed)] = lane;
        }
        lane.Add(publication);
    }

    // The topic was deleted or restored, or has got more partitions: the next message looks it up again.
    private void Forget(TopicResult opened)
    {
        if (!ReferenceEquals(opened, _opened))
            return;
        _opened = null;
        foreach (((_, string? producer, _), PublishLane lane) in _lanes)
        {
            if (producer is not null && !lane.IsIdle && !_retired.TryAdd(producer, [lane]))
                _retired[producer].Add(lane);
        }
        _lanes.Clear();
    }

    // A caller may use a new producer for each message.
    private void Sweep()
    {
        if (_lanes.Count < _sweepAt)
            return;
        foreach (var idle in _lanes.Where(lane => lane.Value.IsIdle).Select(lane => lane.Key).ToArray())
            _lanes.Remove(idle);
        _sweepAt = Math.Max(LanesMin, 2 * _lanes.Count);
    }
}
