using System.Collections.Concurrent;
using Confluent.Kafka;

namespace Chorus.Tests.Kafka;

/// <summary>A consumer of librdkafka in the group that has its topic's name. It polls on its own thread.</summary>
internal sealed class GroupMember : IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _polling;
    private volatile int[] _partitions = [];
    private int _assignments;

    public GroupMember(KafkaClients clients, string topic, params (string, string)[] settings)
    {
        Dictionary<string, string> config =
            clients.ConsumerConfig([("group.id", topic), ("auto.offset.reset", "earliest"), .. settings]);
        if (config.GetValueOrDefault("group.protocol") != "consumer")
            config.TryAdd("heartbeat.interval.ms", "100");
        IConsumer<string?, string?> consumer = new ConsumerBuilder<string?, string?>(config)
            .SetPartitionsAssignedHandler((_, _) => { Interlocked.Increment(ref _assignments); })
            .Build();
        consumer.Subscribe(topic);
        _polling = Task.Factory.StartNew(() => Poll(consumer), TaskCreationOptions.LongRunning);
    }

    /// <summary>The values that it has read and committed.</summary>
    public ConcurrentQueue<string> Values { get; } = [];

    public ConcurrentQueue<ErrorCode> Errors { get; } = [];

    public int[] Partitions => _partitions;

    /// <summary>How often it was given partitions.</summary>
    public int Assignments => _assignments;

    /// <summary>Leaves the group, unless it is a static member.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _polling.Wait();
    }

    private void Poll(IConsumer<string?, string?> consumer)
    {
        using (consumer)
        {
            while (!_stop.IsCancellationRequested)
            {
                Try(() =>
                {
                    if (consumer.Consume(20) is { } result)
                    {
                        consumer.Commit(result);
                        Values.Enqueue(result.Message.Value!);
                    }
                    _partitions = [.. consumer.Assignment.Select(one => one.Partition.Value)];
                });
            }
            Try(consumer.Close);
        }
    }

    private void Try(Action action)
    {
        try
        {
            action();
        }
        catch (KafkaException error)
        {
            Errors.Enqueue(error.Error.Code);
        }
    }
}
