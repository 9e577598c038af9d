using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>The dispatchers of one port: one for each topic that has subscribers. Thread-safe.</summary>
internal sealed class TopicDispatchers(SharedReads reads, DispatchOptions options, CancellationToken stop)
{
    private readonly Dictionary<(string Name, ulong Id), TopicDispatcher> _running = [];

    public SharedReads Reads => reads;

    public DispatchOptions Options => options;

    /// <summary>For pages in memory. All topics share these turns, so nobody may wait while holding one.</summary>
    public ScanTurns Turns { get; } = new(options);

    /// <summary>Adds a subscriber, which the caller must dispose.</summary>
    /// <param name="name">The name of the topic.</param>
    /// <param name="topic">A recent description of it.</param>
    /// <param name="cursor">Where the subscriber begins.</param>
    /// <param name="filter">What it gets.</param>
    public Subscriber Subscribe(string name, TopicInfo topic, TopicCursor cursor, MessageFilter filter)
    {
        var seat = new SubscriberSeat(cursor, filter.NarrowestPatterns());
        lock (_running)
        {
            if (_running.TryGetValue((name, topic.Id), out TopicDispatcher? running) && running.TryAdd(seat, topic))
                return new Subscriber(this, running, seat, filter);
            var dispatcher = new TopicDispatcher(reads, name, topic, seat, options);
            _running[(name, topic.Id)] = dispatcher;
            options.Post(() => _ = RunAsync(dispatcher, topic.Id));
            return new Subscriber(this, dispatcher, seat, filter);
        }
    }

    private async Task RunAsync(TopicDispatcher dispatcher, ulong topicId)
    {
        await dispatcher.RunAsync(stop).ConfigureAwait(false);
        lock (_running)
        {
            // One that has failed may have a successor already.
            if (_running.GetValueOrDefault((dispatcher.Topic, topicId)) == dispatcher)
                _running.Remove((dispatcher.Topic, topicId));
        }
    }
}
