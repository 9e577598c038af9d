using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace Chorus.Bench.Topics;

/// <summary>A topic of Chorus, through its Kafka ports and librdkafka.</summary>
/// <param name="servers">Kafka addresses, separated by commas.</param>
/// <param name="lingerMs">How long a producer collects messages.</param>
internal sealed class KafkaBroker(string servers, int lingerMs) : IBroker
{
    private const string Topic = "bench";

    private readonly List<IDisposable> _open = [];

    public async Task<IBroker> OpenAsync()
    {
        using IAdminClient admin = new AdminClientBuilder(new ClientConfig { BootstrapServers = servers }).Build();
        if (admin.GetMetadata(TimeSpan.FromSeconds(30)).Topics.Count == 0)
        {
            await admin.CreateTopicsAsync(
                [new TopicSpecification { Name = Topic, Configs = new() { ["retention.bytes"] = "-1" } }]);
        }
        return this;
    }

    public Func<byte[], Task> NewProducer()
    {
        IProducer<Null, byte[]> producer = new ProducerBuilder<Null, byte[]>(new ProducerConfig
        {
            BootstrapServers = servers,
            EnableIdempotence = true,
            LingerMs = lingerMs,
            SocketNagleDisable = true,
            DeliveryReportFields = "none",
        }).Build();
        _open.Add(producer);
        return value => producer.ProduceAsync(Topic, new() { Value = value });
    }

    public async IAsyncEnumerable<int> ReadAsync(bool fromStart)
    {
        IConsumer<Ignore, byte[]> consumer = NewConsumer();
        consumer.Assign(new TopicPartitionOffset(Topic, 0, fromStart ? Offset.Beginning : Offset.End));
        while (true)
            yield return (consumer.Consume(0) ?? await Task.Run(() => consumer.Consume())).Message.Value.Length;
    }

    /// <summary>Returns when that many consumers, each in its own group, wait for messages.</summary>
    public void AddIdleConsumers(int count)
    {
        List<IConsumer<Ignore, byte[]>> joining = [.. Enumerable.Range(0, count).Select(_ => NewConsumer())];
        joining.ForEach(consumer => consumer.Subscribe(Topic));
        while (joining.Count > 0)
            joining.RemoveAll(consumer => consumer.Consume(1) is null && consumer.Assignment.Count > 0);
    }

    public ValueTask DisposeAsync()
    {
        _open.ForEach(client => client.Dispose());
        return default;
    }

    private IConsumer<Ignore, byte[]> NewConsumer()
    {
        IConsumer<Ignore, byte[]> consumer = new ConsumerBuilder<Ignore, byte[]>(new ConsumerConfig
        {
            BootstrapServers = servers,
            GroupId = $"{Guid.NewGuid():N}",
            SocketNagleDisable = true,
            // By default it pauses for a second whenever its queue is full.
            FetchQueueBackoffMs = 10,
        }).Build();
        _open.Add(consumer);
        return consumer;
    }
}
