using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>A message that waits for its offset.</summary>
/// <param name="Publisher">Its publisher.</param>
/// <param name="Bytes">A serialized <see cref="TopicMessages"/> with this one message.</param>
/// <param name="Key">Its key, if it has one.</param>
/// <param name="Options">How it is published.</param>
internal sealed record Publication(Publisher Publisher, byte[] Bytes, ByteString? Key, PublishOptions Options)
{
    /// <summary>Its number among the messages of its producer.</summary>
    public ulong Sequence { get; set; } = (ulong)Options.Sequence;

    /// <summary>The result.</summary>
    public TaskCompletionSource<PublishResult> Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
}

/// <summary>Gives the messages for one topic to the lanes of their partitions, in the order of the calls.</summary>
/// <remarks>
/// The publishers of one client share the lanes of messages without a named producer, and so their records.
/// </remarks>
internal sealed class Publisher(TopicRequests requests, string topic)
{
    private const int LanesMin = 1024;

    private static readonly ConditionalWeakTable<ICommandClient, SharedLanes> LanesOfClients = [];

    private readonly Lock _lock = new();
    private readonly Dictionary<(int Partition, string? Producer), PublishLane> _lanes = [];
    private List<Publication>? _unrouted;
    private TopicResult? _opened;
    private int _turn = Random.Shared.Next(TopicLimits.PartitionsMax);
    private int _sweepAt = LanesMin;

    /// <summary>Queues a message.</summary>
    public Task<PublishResult> PublishAsync(TopicMessage message, PublishOptions options)
    {
        if (options.Producer is null ? options.Sequence != 0 : options.Producer.Length == 0 || options.Sequence <= 0)
            throw new ArgumentException("a producer needs a name, and a sequence above 0", nameof(options));
        byte[] bytes = new TopicMessages { Messages = { message } }.ToByteArray();
        var publication = new Publication(this, bytes, message.HasKey ? message.Key : null, options);
        bool opens = false;
        lock (_lock)
        {
            if (Volatile.Read(ref _opened) is { } opened)
                Route(publication, opened);
            else
            {
                opens = _unrouted is null;
                (_unrouted ??= []).Add(publication);
            }
        }
        if (opens)
            _ = OpenAsync();
        return publication.Done.Task;
    }

    /// <summary>The topic with an id was deleted or restored: the next message looks it up again.</summary>
    /// <remarks>It takes no lock, because a lane calls it with its own.</remarks>
    public void Forget(ulong topicId)
    {
        if (Volatile.Read(ref _opened) is { } opened && opened.TopicId == topicId)
            Interlocked.CompareExchange(ref _opened, null, opened);
    }

    private async Task OpenAsync()
    {
        Task<TopicResult> opening = requests.OpenAsync(topic).AsTask();
        await ((Task)opening).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            TopicResult? opened = _opened = opening.IsCompletedSuccessfully ? opening.Result : null;
            _lanes.Clear();
            Exception? error = opening.Exception?.InnerException;
            // Only the creation is in doubt.
            if (error is WriteOutcomeUnknownException or null)
                error = new TopicException(TopicError.Unavailable, $"topic {topic} could not be created; try again");
            foreach (Publication publication in _unrouted!)
            {
                if (opened is null)
                    publication.Done.SetException(error);
                else
                    Route(publication, opened);
            }
            _unrouted = null;
        }
    }

    private void Route(Publication publication, TopicResult opened)
    {
        PublishOptions options = publication.Options;
        int count = (int)opened.Partitions;
        (ByteString? key, string producer) = (publication.Key, options.Producer ?? "");
        int partition = options.Partition
            ?? PartitionChoice.Of(count, key is not null, (key ?? ByteString.Empty).Span, producer, options.Sequence)
            ?? (_turn = (_turn + 1) % count);
        if (!_lanes.TryGetValue((partition, options.Producer), out PublishLane? lane))
        {
            Sweep();
            lane = _lanes[(partition, options.Producer)] = LaneOf(opened.TopicId, partition, options);
        }
        lane.Add(publication);
    }

    private PublishLane LaneOf(ulong topicId, int partition, PublishOptions options)
    {
        var template = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = topic,
            TopicId = topicId,
            Partition = (uint)partition,
            Producer = options.Producer ?? Convert.ToBase64String(Guid.NewGuid().ToByteArray(), 0, 12),
            Lasting = options is { Producer: not null, IsBrief: false },
        };
        var lane = new PublishLane(requests, template, isNamed: options.Producer is not null);
        return options.Producer is null
            ? LanesOfClients.GetOrAdd(requests.Client, static _ => new()).GetOrAdd((topic, topicId, partition), lane)
            : lane;
    }

    // A caller may use a new producer for each message.
    private void Sweep()
    {
        if (_lanes.Count < _sweepAt)
            return;
        foreach ((int, string?) idle in _lanes.Where(lane => lane.Value.IsIdle).Select(lane => lane.Key).ToArray())
            _lanes.Remove(idle);
        _sweepAt = Math.Max(LanesMin, 2 * _lanes.Count);
    }

    private sealed class SharedLanes
    {
        // At this number all are forgotten. Publishers keep those that they use, so only some sharing is lost.
        private const int CountMax = 4096;

        private readonly Lock _lock = new();
        private readonly Dictionary<(string Topic, ulong TopicId, int Partition), PublishLane> _lanes = [];

        public PublishLane GetOrAdd((string, ulong, int) place, PublishLane lane)
        {
            lock (_lock)
            {
                if (_lanes.Count == CountMax)
                    _lanes.Clear();
                return _lanes.TryAdd(place, lane) ? lane : _lanes[place];
            }
        }
    }
}
