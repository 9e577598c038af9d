using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// A transactional producer of librdkafka that handles errors as its manual says. It gives requests up early, so that a
/// paused replica passes on late ones. Its calls block.
/// </summary>
internal sealed class TransactionalWriter(Run run, ClientConfig common, string id) : IDisposable
{
    private IProducer<Null, string>? _producer;

    /// <summary>Begins a transaction, in a new producer if the last one has ended.</summary>
    public void Begin()
    {
        if (_producer is null)
        {
            _producer = new ProducerBuilder<Null, string>(new ProducerConfig(common.ToDictionary())
            {
                TransactionalId = id,
                TransactionTimeoutMs = 4 * (int)Run.Deadline.TotalMilliseconds,
                LingerMs = 0,
                EnableDeliveryReports = false,
            }).Build();
            Repeat(() => _producer.InitTransactions(Run.Deadline));
        }
        _producer.BeginTransaction();
    }

    public void Publish(TopicPartition partition, string value) =>
        _producer!.Produce(partition, new Message<Null, string> { Value = value });

    public void Flush() => _producer!.Flush(Run.Deadline);

    public void AddOffsets(TopicPartitionOffset[] offsets, IConsumerGroupMetadata group) =>
        Repeat(() => _producer!.SendOffsetsToTransaction(offsets, group, Run.Deadline));

    public void Commit() => Repeat(() => _producer!.CommitTransaction(Run.Deadline));

    public void Abort() => Repeat(() => _producer!.AbortTransaction(Run.Deadline));

    /// <summary>Ends the producer as a crash would, and leaves its transaction open.</summary>
    public void Dispose()
    {
        _producer?.Dispose();
        _producer = null;
    }

    private void Repeat(Action call)
    {
        while (true)
        {
            run.Stop.ThrowIfCancellationRequested();
            try
            {
                call();
                return;
            }
            catch (KafkaRetriableException)
            {
                run.Count("repeated calls");
            }
        }
    }
}
