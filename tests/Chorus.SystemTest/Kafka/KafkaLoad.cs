using System.Collections.Concurrent;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace Chorus.SystemTest;

/// <summary>Idempotent producers of librdkafka, and the offsets at which their messages were acknowledged.</summary>
internal sealed class KafkaLoad(Run run)
{
    public const int PartitionsEach = 2;

    // Within the prefix of the token, and in both groups of a sharded store.
    public static readonly string[] Topics =
        Array.ConvertAll(["bills", "audit", "orders", "returns"], name => Store.Prefix + name);

    public static readonly TopicPartition[] Partitions =
        [.. Topics.SelectMany(topic => Enumerable.Range(0, PartitionsEach).Select(n => new TopicPartition(topic, n)))];

    private readonly Dictionary<TopicPartition, ConcurrentDictionary<long, string>> _acknowledged =
        Partitions.ToDictionary(partition => partition, _ => new ConcurrentDictionary<long, string>());

    // Includes those without an offset: a batch whose outcome was unknown is acknowledged by the next one.
    private readonly Dictionary<TopicPartition, ConcurrentQueue<string>> _sent =
        Partitions.ToDictionary(partition => partition, _ => new ConcurrentQueue<string>());

    private volatile bool _isEnding;
    private volatile bool _isLight;

    /// <summary>The offset after the highest acknowledged one of each partition.</summary>
    public Dictionary<TopicPartition, long> Ends =>
        _acknowledged.ToDictionary(one => one.Key, one => one.Value.Keys.DefaultIfEmpty(-1).Max() + 1);

    public ClientConfig ConfigOf(string servers, string name)
    {
        var config = new ClientConfig { BootstrapServers = servers, ClientId = name, ReconnectBackoffMaxMs = 500 };
        if (run.HasPlainPorts)
            return config;
        (config.SecurityProtocol, config.SslCaLocation) = (SecurityProtocol.Ssl, PortAccess.Pem);
        config.SslEndpointIdentificationAlgorithm = SslEndpointIdentificationAlgorithm.None;
        if (PortAccess.Token is { } token)
        {
            (config.SecurityProtocol, config.SaslMechanism) = (SecurityProtocol.SaslSsl, SaslMechanism.Plain);
            (config.SaslUsername, config.SaslPassword) = (name, token);
        }
        return config;
    }

    public IAdminClient NewAdmin(Cluster cluster) => new AdminClientBuilder(ConfigOf(cluster.KafkaPorts, "admin"))
        .SetLogHandler((_, line) => Log("admin", line.Message)).Build();

    /// <summary>An idempotent producer that never gives a message up, and creates no topic.</summary>
    public IProducer<Null, string> NewProducer(Cluster cluster, string name, Action<ProducerConfig>? adjust = null)
    {
        var config = new ProducerConfig(ConfigOf(cluster.KafkaPorts, name))
        {
            EnableIdempotence = true,
            MessageTimeoutMs = 0,
            AllowAutoCreateTopics = false,
        };
        adjust?.Invoke(config);
        return new ProducerBuilder<Null, string>(config).SetLogHandler((_, line) => Log(name, line.Message)).Build();
    }

    /// <summary>A consumer of the group with that name, which commits only when it is told to.</summary>
    public IConsumer<Null, string> NewConsumer(Cluster cluster, string name, Action<ConsumerConfig>? adjust = null)
    {
        var config = new ConsumerConfig(ConfigOf(cluster.KafkaPorts, name))
        {
            GroupId = Store.Prefix + name,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            EnableAutoCommit = false,
        };
        adjust?.Invoke(config);
        return new ConsumerBuilder<Null, string>(config).SetLogHandler((_, line) => Log(name, line.Message)).Build();
    }

    public async Task CreateTopicsAsync(Cluster cluster, int partitions, params string[] topics)
    {
        using IAdminClient admin = NewAdmin(cluster);
        await admin.CreateTopicsAsync(
            topics.Select(topic => new TopicSpecification { Name = topic, NumPartitions = partitions }));
    }

    public void Log(string name, object line)
    {
        lock (_acknowledged)
            File.AppendAllText(Path.Combine(run.Folder, "clients.out"), $"{run.Now.TotalSeconds:F1} {name}: {line}\n");
    }

    /// <summary>Publishes until <see cref="End"/>. It never gives a message up, so all must be acknowledged.</summary>
    public async Task ProduceAsync(Cluster cluster, string name, CompressionType compression)
    {
        using IProducer<Null, string> producer = NewProducer(cluster, name, config =>
        {
            config.CompressionType = compression;
            // After a fault, several batches of a partition are then under way.
            config.BatchNumMessages = 8;
        });
        Random random = run.RandomFor(name);
        Dictionary<TopicPartition, long> last = [];
        for (int number = 0; !_isEnding; number++)
        {
            var message = new Message<Null, string> { Value = $"{name} {number}".PadRight(random.Next(500)) };
            TopicPartition partition = Partitions[random.Next(Partitions.Length)];
            _sent[partition].Enqueue(message.Value);
            producer.Produce(partition, message, report =>
            {
                long offset = report.Offset;
                string? fault = report.Error.IsError ? $"failed: {report.Error}"
                    : offset == Offset.Unset ? null
                    : offset <= last.GetValueOrDefault(partition, -1) ? "has overtaken an earlier message"
                    : !_acknowledged[partition].TryAdd(offset, message.Value) ? "shares its offset with another" : null;
                if (fault is not null)
                    run.Fail(new ViolationException($"{message.Value.TrimEnd()} at {partition} @{offset} {fault}"));
                last[partition] = Math.Max(offset, last.GetValueOrDefault(partition, -1));
                run.Count(offset == Offset.Unset ? "messages acknowledged by a later one" : "acknowledged messages");
            });
            if (number % 4 == 0)
                await run.PauseAsync(_isLight ? 1_000 : 40);
        }
        await run.UntilAsync("all messages are acknowledged", () => producer.Flush(TimeSpan.Zero) == 0);
    }

    /// <summary>Lets the producers send only a few messages a second, until a task has ended.</summary>
    public async Task LightenDuringAsync(Task work)
    {
        _isLight = true;
        await work;
        _isLight = false;
    }

    public void End() => _isEnding = true;

    /// <summary>After the producers have ended: a reader has seen just the acknowledged messages.</summary>
    public void Verify(string reader, TopicPartition partition, List<string> values)
    {
        ConcurrentQueue<string> sent = _sent[partition];
        Run.Expect(values.Count == sent.Count, $"{reader} has {values.Count} of {sent.Count} in {partition}");
        foreach ((long offset, string value) in _acknowledged[partition])
        {
            string? found = values.ElementAtOrDefault((int)offset);
            Run.Expect(found == value, $"{reader} has {found} at {partition} @{offset}");
        }
        Run.Expect(
            values.OrderBy(ProducerOf).SequenceEqual(sent.OrderBy(ProducerOf)),
            $"{reader} does not have each producer's messages in order in {partition}");

        static string ProducerOf(string value) => value[..value.IndexOf(' ')];
    }

    /// <summary>Reads all partitions at a replica or a Logger, and verifies them.</summary>
    public async Task VerifyAsync(string reader, string servers)
    {
        var config = new ConsumerConfig(ConfigOf(servers, "verifier"))
        {
            GroupId = Store.Prefix + "verifier",
            EnableAutoCommit = false,
            AutoOffsetReset = AutoOffsetReset.Error,
            CheckCrcs = true,
        };
        using IConsumer<Null, string> consumer = new ConsumerBuilder<Null, string>(config)
            .SetLogHandler((_, line) => Log(reader, line.Message)).Build();
        consumer.Assign(Partitions.Select(partition => new TopicPartitionOffset(partition, 0)));
        Dictionary<TopicPartition, List<string>> read = Partitions.ToDictionary(one => one, _ => new List<string>());
        await run.UntilAsync($"{reader} has served all messages", () =>
        {
            while (consumer.Consume(100) is { } result)
                read[result.TopicPartition].Add(result.Message.Value);
            return read.All(one => one.Value.Count >= _sent[one.Key].Count);
        });
        foreach ((TopicPartition partition, List<string> values) in read)
        {
            Verify(reader, partition, values);
            long end = consumer.QueryWatermarkOffsets(partition, Run.Deadline).High;
            Run.Expect(end == values.Count, $"{reader} has {end - values.Count} further messages in {partition}");
        }
    }
}
