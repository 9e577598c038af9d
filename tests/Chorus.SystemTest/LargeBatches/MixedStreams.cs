using Chorus.Common.Client;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>A <see cref="NumberedStream"/> for each way in which a large batch gets into the log.</summary>
internal sealed class MixedStreams(Run run, Cluster cluster, KeyValueStore store) : IDisposable
{
    private const int RoundMessages = 4;

    private readonly NumberedStream _zstd = new(run, store, "dotnet-zstd");
    private readonly NumberedStream _kafka = new(run, store, "kafka");
    private readonly NumberedStream _kafkaZstd = new(run, store, "kafka-zstd");
    private readonly NumberedStream _transactions = new(run, store, "kafka-transactions");
    private readonly IProducer<Null, string> _producer = Connect(cluster, CompressionType.None);
    private readonly IProducer<Null, string> _zstdProducer = Connect(cluster, CompressionType.Zstd);
    private readonly TransactionalWriter _writer = new(run, ConfigOf(cluster), "large");

    /// <summary>The uncompressed stream of the .NET client.</summary>
    public NumberedStream Plain { get; } = new(run, store, "dotnet");

    public NumberedStream[] All => [Plain, _zstd, _kafka, _kafkaZstd, _transactions];

    public async Task CreateAsync()
    {
        await run.AllAsync(All.Select(stream => stream.CreateAsync()));
        await cluster.ClientAsync("topic", "set", _zstd.Topic, "-compression", "zstd");
    }

    /// <summary>Adds large and small messages to each stream, about 2 MB in all.</summary>
    public Task PublishAsync() => run.AllAsync(
        Plain.PublishAsync(RoundMessages), _zstd.PublishAsync(RoundMessages), ProduceAsync(_producer, _kafka),
        ProduceAsync(_zstdProducer, _kafkaZstd), Task.Run(AbortAndCommit));

    public Task VerifyAsync(Cluster at) => run.AllAsync(at.Nodes.Select(node => VerifyAsync(at, node)));

    public async Task VerifyAsync(Cluster at, Node node)
    {
        foreach (NumberedStream stream in All)
            await stream.VerifyAsync(at, node);
    }

    /// <summary>Kafka's consumer gets the same messages. The call blocks.</summary>
    public void VerifyByKafka()
    {
        var config = new ConsumerConfig(ConfigOf(cluster)) { GroupId = "large", EnableAutoCommit = false };
        using IConsumer<Ignore, string> consumer = new ConsumerBuilder<Ignore, string>(config).Build();
        foreach (NumberedStream stream in All)
        {
            consumer.Assign(new TopicPartitionOffset(stream.Topic, 0, 0));
            for (int offset = 0; offset < stream.Count; offset++)
            {
                Run.Expect(
                    consumer.Consume(Run.Deadline)?.Message.Value == stream.MessageAt(offset),
                    $"Kafka's consumer does not get message {offset} of {stream.Topic}");
            }
        }
    }

    public void Dispose()
    {
        _producer.Dispose();
        _zstdProducer.Dispose();
        _writer.Dispose();
    }

    private static ClientConfig ConfigOf(Cluster cluster) => new(new Dictionary<string, string> { ["log_level"] = "0" })
    {
        BootstrapServers = cluster.KafkaPorts,
        ReconnectBackoffMaxMs = 200,
        RetryBackoffMaxMs = 200,
    };

    private static IProducer<Null, string> Connect(Cluster cluster, CompressionType compression) =>
        new ProducerBuilder<Null, string>(
            new ProducerConfig(ConfigOf(cluster)) { EnableIdempotence = true, CompressionType = compression }).Build();

    private async Task ProduceAsync(IProducer<Null, string> producer, NumberedStream stream)
    {
        for (int i = 0; i < RoundMessages; i++)
        {
            await producer.ProduceAsync(stream.Topic, new() { Value = stream.MessageAt(stream.Count) }, run.Stop);
            stream.Count++;
        }
    }

    private void AbortAndCommit()
    {
        var partition = new TopicPartition(_transactions.Topic, 0);
        _writer.Begin();
        _writer.Publish(partition, $"aborted {_transactions.MessageAt(0)}");
        _writer.Flush();
        _writer.Abort();

        _writer.Begin();
        for (int i = 0; i < RoundMessages; i++)
            _writer.Publish(partition, _transactions.MessageAt(_transactions.Count + i));
        _writer.Commit();
        _transactions.Count += RoundMessages;
    }
}
