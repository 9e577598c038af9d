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

    /// <summary>Its number among the calls of its publisher.</summary>
    public long Arrival { get; set; }

    /// <summary>Whether it may be sent again after its topic has got more partitions.</summary>
    public bool MayMove => Options.ExpectedOffset is null || Options.Partition is not null;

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

    // The lanes of named producers that had failed when the topic got more partitions.
    private readonly Dictionary<string, List<PublishLane>> _retired = [];

    // While the topic remembers publishes from before a boundary, a named producer's messages wait for those.
    private readonly Dictionary<string, List<Publication>> _asking = [];
    private readonly Dictionary<string, FormerPublishes> _former = [];
    private (ulong Files, uint Partitions) _shape;
    private PendingPublishes _pending = new();
    private Task _flush = Task.CompletedTask;
    private List<Publication>? _unrouted;
    private TopicInfo? _opened;
    private long _arrivals;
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
            publication.Arrival = ++_arrivals;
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
        Task<TopicInfo> opening = requests.FindOrCreateAsync(topic).AsTask();
        await ((Task)opening).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            if (opening.IsCompletedSuccessfully)
            {
                Begin(opening.Result);
                return;
            }
            Exception? error = opening.Exception?.InnerException;
            // Only the creation is in doubt.
            if (error is WriteOutcomeUnknownException or null)
                error = new TopicException(TopicError.Unavailable, $"topic {topic} could not be created; try again");
            _unrouted!.ForEach(publication => publication.Fail(error));
            _unrouted = null;
        }
    }

    private void Begin(TopicInfo opened)
    {
        _opened = opened;
        // A topic that was deleted or restored owes nothing to the old one.
        if (opened.Files != _shape.Files || opened.Settings.Partitions <= _shape.Partitions)
            _retired.Clear();
        _shape = (opened.Files, opened.Settings.Partitions);
        foreach (Publication publication in _unrouted!.OrderBy(one => one.Arrival))
            Route(publication);
        _unrouted = null;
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
        (TopicInfo opened, PublishOptions options) = (_opened!, publication.Options);
        if (options.Producer is { } named && (opened.HasFormerPublishes || _asking.ContainsKey(named))
            && TrySettleAsFormer(publication))
            return;
        int count = (int)opened.Settings.Partitions;
        int partition = PartitionOf(publication, count) ?? (_turn = (_turn + 1) % count);
        // The topic will refuse this message, and with it all others of its lane.
        bool isDoomed = opened.Settings.Compact && publication.Key is null && options.Producer is null;
        if (!_lanes.TryGetValue((partition, options.Producer, isDoomed), out PublishLane? lane))
        {
            Sweep();
            var template = new TopicStep
            {
                Kind = TopicStep.Types.Kind.Publish,
                Topic = topic,
                TopicId = opened.Id,
                Partition = (uint)partition,
                KnowsPartitioner = opened.Settings.Partitioner != Partitioner.Slot,
                Producer = options.Producer ?? Convert.ToBase64String(Guid.NewGuid().ToByteArray(), 0, 12),
                Lasting = options is { Producer: not null, IsBrief: false },
            };
            lane = new PublishLane(requests, template, options.Producer is not null, _lock, Retire, _skips);
            _lanes[(partition, options.Producer, isDoomed)] = lane;
        }
        lane.Add(publication);
    }

    private int? PartitionOf(Publication publication, int partitions) => publication.Options.Partition
        ?? PartitionChoice.Of(
            partitions, publication.Key is not null, (publication.Key ?? ByteString.Empty).Span,
            publication.Options.Producer ?? "", publication.Options.Sequence, _opened!.Settings.Partitioner);

    // True if the message was published before a boundary, or waits to find that out.
    private bool TrySettleAsFormer(Publication publication)
    {
        string producer = publication.Options.Producer!;
        if (!_former.TryGetValue(producer, out FormerPublishes? former))
        {
            if (_asking.TryGetValue(producer, out List<Publication>? waiting))
                waiting.Add(publication);
            else
                _ = AskAsync(producer, _asking[producer] = [publication]);
            return true;
        }
        foreach ((uint boundary, int partitions) in former.Periods)
        {
            int partition = PartitionOf(publication, partitions)!.Value;
            if (former.Find(boundary, partition, publication.Sequence, count: 1) is not { } repeat)
                continue;
            if (!publication.Options.IsBrief)
                _skips.Note(producer, publication.Sequence, 1);
            publication.Succeed(new PublishResult(partition, repeat.HasOffset ? (long)repeat.Offset : -1, true));
            return true;
        }
        return false;
    }

    private async Task AskAsync(string producer, List<Publication> waiting)
    {
        Task<TopicInfo?> asking = requests.PollAsync(topic, new TopicQuery { Producer = producer }, default).AsTask();
        await ((Task)asking)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        lock (_lock)
        {
            // The topic has changed meanwhile, and the messages wait for its new description.
            if (_asking.GetValueOrDefault(producer) != waiting)
                return;
            _asking.Remove(producer);
            if (!asking.IsCompletedSuccessfully)
            {
                FailUnasked(producer, waiting, asking.Exception?.InnerException ?? new OperationCanceledException());
                return;
            }
            TopicInfo found = asking.Result?.Continues(_opened!.Id) == true ? asking.Result : new TopicInfo();
            _opened!.HasFormerPublishes = found.HasFormerPublishes;
            _former[producer] = new FormerPublishes(found);
            waiting.ForEach(Route);
        }
    }

    // As in a lane, no later message of the producer may pass those that have failed.
    private void FailUnasked(string producer, List<Publication> waiting, Exception error)
    {
        var lane = new PublishLane(requests, new TopicStep(), isNamed: true, _lock, Retire, _skips);
        lane.Fail(waiting, error);
        KeepIfFailed(producer, lane);
    }

    private void KeepIfFailed(string? producer, PublishLane lane)
    {
        if (producer is not null && !lane.IsIdle && !_retired.TryAdd(producer, [lane]))
            _retired[producer].Add(lane);
    }

    // The topic was deleted or restored, or has got more partitions. New messages wait until all lanes have their
    // responses, because a key's older messages may still come back from one of them.
    private void Retire(TopicException refusal)
    {
        (string? Producer, PublishLane Lane)[] lanes = [.. _lanes.Select(one => (one.Key.Producer, one.Value))];
        ulong formerId = _opened!.Id;
        _opened = null;
        _unrouted = [.. _asking.Values.SelectMany(waiting => waiting)];
        _lanes.Clear();
        _asking.Clear();
        _former.Clear();
        _ = ReopenAsync(lanes, formerId, refusal);
    }

    private async Task ReopenAsync((string? Producer, PublishLane Lane)[] lanes, ulong formerId, TopicException refusal)
    {
        await Task.WhenAll(lanes.Select(one => one.Lane.RetireAsync())).ConfigureAwait(false);
        Task<TopicInfo?> finding = requests.FindAsync(topic, false, default).AsTask();
        await ((Task)finding).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        TopicInfo? found = finding.IsCompletedSuccessfully ? finding.Result : null;
        lock (_lock)
        {
            foreach ((string? producer, PublishLane lane) in lanes)
            {
                if (found?.Continues(formerId) == true && lane.Unsent.All(one => one.MayMove))
                    _unrouted!.AddRange(lane.Unsent);
                else
                    lane.Fail([.. lane.Unsent], finding.Exception?.InnerException ?? refusal);
                lane.ForgetUnsent();
                KeepIfFailed(producer, lane);
            }
            if (found is not null)
                Begin(found);
            if (_unrouted is not [_, ..])
            {
                _unrouted = null;
                return;
            }
        }
        await OpenAsync().ConfigureAwait(false);
    }

    // A caller may use a new producer for each message.
    private void Sweep()
    {
        if (_lanes.Count < _sweepAt)
            return;
        foreach (var idle in _lanes.Where(lane => lane.Value.IsIdle).Select(lane => lane.Key).ToArray())
            _lanes.Remove(idle);
        _former.Clear();
        _sweepAt = Math.Max(LanesMin, 2 * _lanes.Count);
    }
}
