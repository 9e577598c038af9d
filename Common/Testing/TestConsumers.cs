using Chorus.Common.Client;
using Chorus.Common.KeyValue;

namespace Chorus.Testing;

/// <summary>The hosted consumers that run on a test cluster, and whether they have work. Thread-safe.</summary>
internal sealed class TestConsumers(TestClock clock)
{
    // A member loses its lease while the machines sleep, and then counts its attempts anew. So the cluster stays awake
    // for delays up to this long, which include all of the default tries.
    private static readonly TimeSpan AwakeDelayMax = TimeSpan.FromSeconds(10);

    private readonly Lock _gate = new();
    private readonly List<Hosted> _running = [];
    private long _endedCalls;

    /// <summary>How many calls of handlers have ended.</summary>
    public long EndedCalls => Interlocked.Read(ref _endedCalls);

    /// <summary>Whether a handler runs that is worth waiting for.</summary>
    public bool IsHandlerRunning
    {
        get
        {
            lock (_gate)
                return _running.Exists(hosted => hosted is { Calls: > 0, IsStuck: false });
        }
    }

    private long NowMicros => clock.MonotonicMicros;

    public IConsumerActivity Add(string topic, string name)
    {
        var hosted = new Hosted(this, topic, name);
        lock (_gate)
            _running.Add(hosted);
        return hosted;
    }

    /// <summary>Whether any has a message that it could handle or commit now.</summary>
    public bool HaveWork(TopicState state)
    {
        lock (_gate)
            return _running.Exists(hosted => HasWork(hosted, state));
    }

    /// <summary>Those that have work no longer count, until a call of their handler ends.</summary>
    public void MarkStuck(TopicState state)
    {
        lock (_gate)
            _running.FindAll(hosted => HasWork(hosted, state)).ForEach(hosted => hosted.IsStuck = true);
    }

    /// <summary>When the first of their jobs is retried; <see cref="long.MaxValue"/> if none is delayed.</summary>
    public long NextRetryMicros(TopicState state)
    {
        lock (_gate)
            return _running.Min(hosted => hosted.FindIn(state)?.Queue?.DueMicros(sparesLeases: true)) ?? long.MaxValue;
    }

    private bool HasWork(Hosted hosted, TopicState state)
    {
        if (hosted.IsStuck || state.Find(hosted.Topic) is not { } topic)
            return false;
        if (hosted.Calls > 0 || hosted.FindIn(state) is not { } consumer)
            return true;
        if (consumer.Queue is { } queue)
            return queue.HasLeases || queue.CountAvailable(withSuspects: true) > 0;
        IEnumerable<int> resting = _running.Where(one => one.FindIn(state) == consumer).SelectMany(one => one.Resting);
        return !consumer.Info.Paused && topic.Partitions.Any(
            partition => consumer.LagOf(partition, isArchived: false) > 0 && !resting.Contains(partition.Number));
    }

    private sealed class Hosted(TestConsumers owner, string topic, string name) : IConsumerActivity
    {
        private readonly List<(int Partition, long EndMicros)> _longDelays = [];

        public string Topic => topic;

        public int Calls { get; private set; }

        public bool IsStuck { get; set; }

        /// <summary>The partitions that wait for a retry while the machines may sleep.</summary>
        public IEnumerable<int> Resting =>
            _longDelays.Where(delay => delay.EndMicros > owner.NowMicros).Select(delay => delay.Partition);

        public Consumer? FindIn(TopicState state) => state.Find(topic)?.Consumers.GetValueOrDefault(name);

        public IDisposable BeginCall()
        {
            lock (owner._gate)
                Calls++;
            return new Ending(owner._gate, () =>
            {
                Calls--;
                IsStuck = false;
                owner._endedCalls++;
            });
        }

        public IDisposable BeginRetryDelay(int partition, TimeSpan delay)
        {
            (int, long) entry = (partition, owner.NowMicros + (long)delay.TotalMicroseconds);
            lock (owner._gate)
            {
                if (delay > AwakeDelayMax)
                    _longDelays.Add(entry);
            }
            return new Ending(owner._gate, () => _longDelays.Remove(entry));
        }

        public void Dispose()
        {
            lock (owner._gate)
                owner._running.Remove(this);
        }
    }

    private sealed class Ending(Lock gate, Action end) : IDisposable
    {
        public void Dispose()
        {
            lock (gate)
                end();
        }
    }
}
