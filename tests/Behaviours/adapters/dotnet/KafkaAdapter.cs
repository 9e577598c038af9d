using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace Chorus.Behaviours;

/// <summary>Confluent's client for Kafka, which is librdkafka.</summary>
internal sealed class KafkaAdapter
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(100);

    private readonly ClientConfig _config;
    private readonly Lazy<IProducer<string?, string>> _producer;
    private readonly IAdminClient _admin;

    public KafkaAdapter(Access access)
    {
        _config = new ClientConfig { BootstrapServers = string.Join(',', access.Kafka) };
        if (access.Token is not null)
        {
            _config.SecurityProtocol = SecurityProtocol.SaslPlaintext;
            if (access.Certificate is { } file)
            {
                _config.SecurityProtocol = SecurityProtocol.SaslSsl;
                (_config.SslCaLocation, _config.SslCertificateLocation, _config.SslKeyLocation) = (file, file, file);
            }
            _config.SaslMechanism = SaslMechanism.Plain;
            _config.SaslUsername = access.Caller;
            _config.SaslPassword = access.Token;
            LogIn();
        }
        // A producer asks for its id at once, which is a write.
        _producer = new(() => NewProducer(transactionalId: null));
        _admin = new AdminClientBuilder(Settings().Append(new("allow.auto.create.topics", "false"))).Build();
    }

    public static Refusal? RefusalOf(Exception error) => error switch
    {
        ProduceException<string?, string> { DeliveryResult.Status: PersistenceStatus.PossiblyPersisted } =>
            new("outcome_unknown", error.Message),
        CreateTopicsException failed => RefusalOf(failed.Results.Select(one => one.Error)),
        DeleteRecordsException failed => RefusalOf(failed.Results.Select(one => one.Error)),
        AlterConsumerGroupOffsetsException failed =>
            RefusalOf(failed.Results.SelectMany(one => one.Partitions.Select(part => part.Error).Prepend(one.Error))),
        KafkaException failed => RefusalOf([failed.Error]),
        _ => null,
    };

    public async Task TransactionAsync(Dictionary<string, string> messages)
    {
        using IProducer<string?, string> producer = NewProducer(transactionalId: $"{messages.Keys.First()}.writer");
        producer.InitTransactions(Patience);
        producer.BeginTransaction();
        try
        {
            foreach ((string topic, string value) in messages)
                await producer.ProduceAsync(topic, new() { Value = value });
        }
        catch (KafkaException)
        {
            producer.AbortTransaction(Patience);
            throw;
        }
        producer.CommitTransaction(Patience);
    }

    public Task CreateTopicAsync(string topic, int partitions, bool compact) => _admin.CreateTopicsAsync(
    [
        new TopicSpecification
        {
            Name = topic,
            NumPartitions = partitions,
            Configs = new() { ["cleanup.policy"] = compact ? "compact" : "delete" },
        },
    ]);

    public Task PublishAsync(string topic, string[] values, string? key) =>
        Task.WhenAll(values.Select(one => _producer.Value.ProduceAsync(topic, new() { Key = key, Value = one })));

    public List<MessageResult> Read(string topic, string? from, string? to)
    {
        using IConsumer<string?, string?> consumer = NewConsumer($"{topic}.reader", AutoOffsetReset.Error);
        List<TopicPartitionOffset> starts = Find(consumer, topic, from ?? "start");
        // The protocol has no end of a range, so a reader looks its offsets up.
        Dictionary<Partition, Offset> ends =
            Find(consumer, topic, to ?? "end").ToDictionary(end => end.Partition, end => end.Offset);
        starts.RemoveAll(start => start.Offset == ends[start.Partition]);
        consumer.Assign(starts);
        List<MessageResult> messages = [];
        for (HashSet<Partition> open = [.. starts.Select(start => start.Partition)]; open.Count > 0;)
        {
            ConsumeResult<string?, string?> next = Next(consumer);
            if (next.IsPartitionEOF || next.Offset >= ends[next.Partition])
            {
                open.Remove(next.Partition);
                continue;
            }
            string time = Times.TextOf(next.Message.Timestamp.UtcDateTime);
            messages.Add(new MessageResult(next.Partition, next.Offset, next.Message.Key, next.Message.Value, time));
        }
        return messages;
    }

    public async Task TrimAsync(string topic, string before) => await _admin.DeleteRecordsAsync(Find(topic, before));

    public Task PurgeAsync(string topic, string before) => TrimAsync(topic, before);

    public async Task<List<string?>> ConsumeAsync(string topic, string consumer, int count, string? results)
    {
        using IProducer<string?, string>? producer = results is null ? null : NewProducer($"{consumer}.writer");
        producer?.InitTransactions(Patience);
        using IConsumer<string?, string?> member = NewConsumer(consumer, AutoOffsetReset.Earliest);
        member.Subscribe(topic);
        List<string?> values = [];
        try
        {
            while (values.Count < count)
            {
                ConsumeResult<string?, string?> next = Next(member);
                if (next.IsPartitionEOF)
                    continue;
                values.Add(next.Message.Value);
                if (producer is null)
                {
                    member.Commit(next);
                    continue;
                }
                producer.BeginTransaction();
                await producer.ProduceAsync(results, new() { Value = next.Message.Value! });
                producer.SendOffsetsToTransaction(
                    [new(next.TopicPartition, next.Offset + 1)], member.ConsumerGroupMetadata, Patience);
                producer.CommitTransaction(Patience);
            }
        }
        finally
        {
            member.Close();
        }
        return values;
    }

    public async Task ResetAsync(string topic, string consumer, string to) =>
        await _admin.AlterConsumerGroupOffsetsAsync([new(consumer, Find(topic, to))]);

    private static Refusal RefusalOf(IEnumerable<Error> errors)
    {
        Error first = errors.First(error => error.IsError);
        return new Refusal($"{first.Code}", first.Reason);
    }

    private static ConsumeResult<string?, string?> Next(IConsumer<string?, string?> consumer) =>
        consumer.Consume(Patience) ?? throw new TimeoutException("no message has come");

    private List<TopicPartitionOffset> Find(string topic, string place)
    {
        using IConsumer<string?, string?> consumer = NewConsumer($"{topic}.reader", AutoOffsetReset.Error);
        return Find(consumer, topic, place);
    }

    private List<TopicPartitionOffset> Find(IConsumer<string?, string?> consumer, string topic, string place)
    {
        TopicMetadata description = _admin.GetMetadata(topic, Patience).Topics[0];
        if (description.Error.IsError)
            throw new KafkaException(description.Error);
        return [.. description.Partitions.Select(one => new TopicPartition(topic, one.PartitionId)).Select(Find)];

        TopicPartitionOffset Find(TopicPartition partition)
        {
            if (long.TryParse(place, out long offset))
                return new(partition, offset);
            WatermarkOffsets bounds = consumer.QueryWatermarkOffsets(partition, Patience);
            if (place is "start" or "end")
                return new(partition, place == "start" ? bounds.Low : bounds.High);
            var time = new TopicPartitionTimestamp(partition, new Timestamp(Times.Parse(place)));
            Offset found = consumer.OffsetsForTimes([time], Patience)[0].Offset;
            return new(partition, found == Offset.End ? bounds.High : found);
        }
    }

    // librdkafka tells only its error handler of a refused token, and lets each call run into its timeout.
    private void LogIn()
    {
        var refusal = new TaskCompletionSource<Error>();
        using IAdminClient probe = new AdminClientBuilder(Settings()).SetErrorHandler((_, error) =>
        {
            if (error.Code == ErrorCode.Local_Authentication)
                refusal.TrySetResult(error);
        }).Build();
        if (Task.WaitAny(refusal.Task, probe.DescribeClusterAsync()) == 0)
            throw new KafkaException(refusal.Task.Result);
    }

    private Dictionary<string, string> Settings() => new(_config);

    private IProducer<string?, string> NewProducer(string? transactionalId) => new ProducerBuilder<string?, string>(
        new ProducerConfig(Settings())
        {
            EnableIdempotence = true,
            TransactionalId = transactionalId,
            Partitioner = Partitioner.Murmur2Random,
        }).Build();

    private IConsumer<string?, string?> NewConsumer(string group, AutoOffsetReset reset) =>
        new ConsumerBuilder<string?, string?>(
            new ConsumerConfig(Settings())
            {
                GroupId = group,
                AutoOffsetReset = reset,
                EnableAutoCommit = false,
                EnablePartitionEof = true,
                FetchWaitMaxMs = 50,
            }).Build();
}
