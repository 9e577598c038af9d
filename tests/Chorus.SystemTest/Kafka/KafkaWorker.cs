using System.Collections.Concurrent;
using System.Globalization;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// A consumer of librdkafka whose messages are numbers. It logs errors and goes on, as applications do. The test can
/// hold it in its handler.
/// </summary>
/// <param name="run">The run.</param>
/// <param name="load">Makes its client.</param>
/// <param name="cluster">The cluster that it connects to.</param>
/// <param name="topic">The topic.</param>
/// <param name="partition">
/// The partition that it assigns to itself. With null it is the only member of a group, and commits whenever it has
/// caught up.
/// </param>
internal sealed class KafkaWorker(Run run, KafkaLoad load, Cluster cluster, string topic, int? partition = null)
{
    private readonly ConcurrentDictionary<int, bool> _handled = [];
    private volatile bool _mustHold;
    private volatile bool _isHeld;
    private volatile bool _isStopping;
    private Task _polling = Task.CompletedTask;

    public GroupProtocol Protocol { get; init; } = GroupProtocol.Classic;

    public string Name => partition is null ? $"{Protocol.ToString().ToLowerInvariant()}-member" : "reader";

    public bool IsHeld => _isHeld;

    /// <summary>Whether a message is meant for it, and it has not got that.</summary>
    public bool Lacks(int messagePartition, int number) =>
        (partition ?? messagePartition) == messagePartition && !_handled.ContainsKey(number);

    public void Start() =>
        _polling = run.Spawn(Name, () => Task.Factory.StartNew(Poll, TaskCreationOptions.LongRunning));

    /// <summary>Holds it at its next message. With another one in its queue, it also stops fetching.</summary>
    public void Hold() => _mustHold = true;

    public void Release() => _mustHold = false;

    public Task StopAsync()
    {
        _isStopping = true;
        return _polling;
    }

    private void Poll()
    {
        using IConsumer<Null, string> consumer = load.NewConsumer(cluster, Name, config =>
        {
            config.QueuedMinMessages = 1;
            config.FetchQueueBackoffMs = 50;
            config.GroupProtocol = Protocol;
            if (Protocol == GroupProtocol.Classic)
                config.HeartbeatIntervalMs = 1_000;
            config.TopicMetadataRefreshIntervalMs = 1_000;
            // These save time when a replica is frozen. Java's timeout of requests is below its session, too.
            config.SocketTimeoutMs = 6_000;
            config.ApiVersionRequestTimeoutMs = 3_000;
            config.SocketConnectionSetupTimeoutMs = 5_000;
        });
        if (partition is { } assigned)
            consumer.Assign(new TopicPartitionOffset(topic, assigned, Offset.Beginning));
        else
            consumer.Subscribe(topic);
        bool mustCommit = false;
        while (!_isStopping && !run.Stop.IsCancellationRequested)
        {
            try
            {
                if (consumer.Consume(20) is { } result)
                {
                    Handle(int.Parse(result.Message.Value, CultureInfo.InvariantCulture));
                    mustCommit = partition is null;
                }
                else if (mustCommit)
                {
                    consumer.Commit();
                    mustCommit = false;
                }
            }
            catch (KafkaException error) when (!error.Error.IsFatal)
            {
                load.Log(Name, error.Error);
                mustCommit &= error.Error.Code != ErrorCode.Local_NoOffset;
            }
        }
        if (_isStopping)
            consumer.Close();
    }

    private void Handle(int number)
    {
        _handled[number] = true;
        while (_mustHold && !run.Stop.IsCancellationRequested)
        {
            _isHeld = true;
            Run.Block(5);
        }
        _isHeld = false;
    }
}
