using System.Collections.Concurrent;
using Confluent.Kafka;

namespace Chorus.Tests.Kafka;

/// <summary>Makes clients of librdkafka with its defaults, but quiet and with short waits.</summary>
public sealed class KafkaClients(string servers, params (string Name, string Value)[] common)
{
    public string Servers => servers;

    public IProducer<string?, string?> Producer(params (string, string)[] settings) =>
        new ProducerBuilder<string?, string?>(
            Config([("message.timeout.ms", $"{Waiting.Patience.TotalMilliseconds}"), .. settings])).Build();

    /// <summary>Sends messages as exactly one batch, and returns the error of each.</summary>
    /// <remarks>
    /// It must not flush. That ends the lingering, and a producer that is just learning its partitions then sends the
    /// messages one by one.
    /// </remarks>
    public ErrorCode[] ProduceBatch(
        TopicPartition partition, IReadOnlyList<Message<string?, string?>> messages, params (string, string)[] settings)
    {
        ConcurrentQueue<ErrorCode> errors = [];
        using var producer = Producer(
        [
            ("linger.ms", $"{Waiting.Patience.TotalMilliseconds - 1}"), ("batch.num.messages", $"{messages.Count}"),
            .. settings,
        ]);
        foreach (Message<string?, string?> message in messages)
            producer.Produce(partition, message, report => errors.Enqueue(report.Error.Code));
        Waiting.Until(() => errors.Count == messages.Count, "the batch is answered");
        return [.. errors];
    }

    public IConsumer<string?, string?> Consumer(params (string, string)[] settings) =>
        new ConsumerBuilder<string?, string?>(ConsumerConfig(settings)).Build();

    public IAdminClient Admin(params (string, string)[] settings) => new AdminClientBuilder(Config(settings)).Build();

    public Dictionary<string, string> ConsumerConfig(params (string, string)[] settings) => Config(
    [
        ("group.id", KafkaServer.NewName()), ("enable.auto.commit", "false"), ("fetch.wait.max.ms", "100"),
        ("check.crcs", "true"), .. settings,
    ]);

    public Dictionary<string, string> Config(params (string, string)[] settings)
    {
        Dictionary<string, string> config = new() { ["bootstrap.servers"] = servers, ["log_level"] = "2" };
        foreach ((string name, string value) in common.Concat(settings))
            config[name] = value;
        return config;
    }

    /// <summary>The next messages of a consumer.</summary>
    public static ConsumeResult<string?, string?>[] Take(IConsumer<string?, string?> consumer, int count) =>
    [
        .. Enumerable.Range(0, count)
            .Select(i => consumer.Consume(Waiting.Patience) ?? throw new TimeoutException($"message {i} is missing")),
    ];

    /// <summary>Messages of one partition, read without a group.</summary>
    public ConsumeResult<string?, string?>[] Read(string topic, int count, int partition = 0, long offset = 0)
    {
        using IConsumer<string?, string?> consumer = Consumer();
        consumer.Assign(new TopicPartitionOffset(topic, partition, offset));
        return Take(consumer, count);
    }
}
