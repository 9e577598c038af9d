using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// A transactional producer of librdkafka that handles errors as its manual says. It gives requests up early, so that a
/// paused replica passes on late ones. Its calls block.
/// </summary>
internal sealed class TransactionalWriter(Run run, ClientConfig common, string id) : IDisposable
{
    public const string Hangs = "producers that hung in librdkafka";

    private static readonly TimeSpan HangTime = TimeSpan.FromSeconds(20);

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

    /// <summary>Returns false if it had to abandon the producer and its transaction.</summary>
    /// <remarks>
    /// librdkafka may wait for a coordinator that it has dropped from its brokers. It then sends nothing and ignores
    /// the timeout (its issues 5511 and 5456).
    /// </remarks>
    public bool TryAddOffsets(TopicPartitionOffset[] offsets, IConsumerGroupMetadata group)
    {
        IProducer<Null, string> producer = _producer!;
        bool hasReturned = false;
        Repeat(() => hasReturned = ReturnsWithin(
            HangTime, () => producer.SendOffsetsToTransaction(offsets, group, Run.Deadline)));
        if (!hasReturned)
        {
            run.Count(Hangs);
            // It cannot be disposed during a call.
            _producer = null;
        }
        return hasReturned;
    }

    public void Commit() => Repeat(() => _producer!.CommitTransaction(Run.Deadline));

    public void Abort() => Repeat(() => _producer!.AbortTransaction(Run.Deadline));

    /// <summary>Ends the producer as a crash would, and leaves its transaction open.</summary>
    public void Dispose()
    {
        _producer?.Dispose();
        _producer = null;
    }

    private static bool ReturnsWithin(TimeSpan limit, Action call)
    {
        Task calling = Task.Factory.StartNew(
            call, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        if (Task.WaitAny([calling], limit) < 0)
            return false;
        calling.GetAwaiter().GetResult();
        return true;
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
