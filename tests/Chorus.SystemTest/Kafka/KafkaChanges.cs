using System.Collections.Concurrent;
using System.Globalization;
using Chorus.Common.Client;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// An idempotent producer and consumers of librdkafka, of each group protocol and of none, keep running while their
/// topic and their cluster change. After each change, the topic must have what was reported as delivered, once and in
/// order, and the consumers must get all that the topic has.
/// </summary>
internal sealed class KafkaChanges : IAsyncDisposable
{
    private const string Topic = Store.Prefix + "changing";
    private const int PartitionsAtFirst = 2;

    private readonly Run _run;
    private readonly Programs _programs;
    private readonly KafkaLoad _load;
    private readonly Cluster _cluster;
    private readonly KeyValueStore _store;
    private readonly KafkaWorker[] _workers;
    private readonly IProducer<Null, string> _producer;

    // Without those that a deletion or a restore has taken back.
    private ConcurrentBag<int> _delivered = [];
    private int _partitions = PartitionsAtFirst;
    private int _next;

    public KafkaChanges(Run run, Programs programs, KafkaLoad load, Cluster cluster)
    {
        _run = run;
        _programs = programs;
        _load = load;
        _cluster = cluster;
        _store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        _workers =
        [
            new(run, load, cluster, Topic),
            new(run, load, cluster, Topic) { Protocol = GroupProtocol.Consumer },
            new(run, load, cluster, Topic, partition: 0),
        ];
        _producer = load.NewProducer(cluster, "steady", config =>
        {
            config.BatchNumMessages = 4;
            config.TopicMetadataRefreshIntervalMs = 1_000;
            config.RequestTimeoutMs = 10_000;
            config.SocketTimeoutMs = 6_000;
            config.ApiVersionRequestTimeoutMs = 3_000;
            config.SocketConnectionSetupTimeoutMs = 5_000;
        });
    }

    public async Task StartAsync()
    {
        await _load.CreateTopicsAsync(_cluster, _partitions, Topic);
        Array.ForEach(_workers, worker => worker.Start());
        await SendAsync(1);
        await VerifyAsync();
    }

    /// <summary>The consumers' next offsets lie within the new topic when they fetch again.</summary>
    public async Task CreateAgainAsync()
    {
        await HoldWorkersAsync(() => SendAsync(10));
        int end = (int)(await _store.Topic(Topic).DescribeAsync())!.Partitions.Max(partition => partition.End);
        await ReplaceTopicAsync();
        await SendAsync(end + 5);
        ReleaseWorkers();
        await VerifyAsync();
    }

    public async Task AddPartitionAsync()
    {
        await HoldWorkersAsync(() => SendAsync(10));
        _partitions++;
        using (IAdminClient admin = _load.NewAdmin(_cluster))
            await admin.CreatePartitionsAsync([new() { Topic = Topic, IncreaseTo = _partitions }]);
        await SendAsync(10);
        ReleaseWorkers();
        await VerifyAsync();
    }

    /// <summary>A commit waits in the socket of a frozen leader, which wakes when later ones are stored.</summary>
    public async Task WakeOldLeaderAsync()
    {
        await HoldWorkersAsync(() => SendToAsync(_producer, partition: 0));
        Node old = await _cluster.LeaderAsync();
        old.Server.Freeze();
        ReleaseWorkers();
        await VerifyAsync();
        await SendAsync(10);
        await VerifyAsync();
        old.Server.Thaw();
        await _cluster.HealthyAsync();
        for (TimeSpan end = _run.Now + TimeSpan.FromSeconds(3); _run.Now < end; await _run.PauseAsync(50))
        {
            long? lag = await LagAsync();
            Run.Expect(lag == 0, $"the committed offsets went back by {lag} when the old leader woke");
        }
    }

    /// <summary>
    /// The first batch of a partition times out and the second does not, in a cluster that has forgotten a producer.
    /// </summary>
    public async Task LoseMajorityAsync()
    {
        using IProducer<Null, string> producer = _load.NewProducer(_cluster, "young");
        await SendToAsync(producer, partition: 0);
        await VerifyAsync();
        await ReplaceTopicAsync();
        await SendToAsync(producer, partition: 0);
        Node leader = await _cluster.LeaderAsync();
        Node[] followers = [.. _cluster.Nodes.Where(node => node != leader)];
        Array.ForEach(followers, node => node.Server.Freeze());
        await _run.UntilAsync("the leader steps down", async () =>
            await _cluster.StatusAsync(leader) is { Role: not "leader" });
        Task first = SendToAsync(producer, partition: 1);
        await _run.PauseAsync(500);
        Task second = SendToAsync(producer, partition: 1);
        // A replica tries a write for five seconds.
        await _run.PauseAsync(5_500);
        Array.ForEach(followers, node => node.Server.Thaw());
        await Task.WhenAll(first, second);
        await VerifyAsync();
    }

    /// <summary>The producer's sequences and the consumers' offsets are ahead of the backup.</summary>
    public async Task RestoreAsync()
    {
        string backup = Path.Combine(_run.Folder, "backup");
        await _cluster.ClientAsync("backup", "-out", backup);
        int[] saved = [.. _delivered];
        await HoldWorkersAsync(() => SendAsync(10));
        await _cluster.RestoreAsync(backup);
        _delivered = [.. saved];
        await SendAsync(15);
        ReleaseWorkers();
        await VerifyAsync();
    }

    /// <summary>Others displace the quiet producer from the table, which is then too full for its return.</summary>
    /// <param name="fillTable">Fills the table with entries for a topic of the given name.</param>
    public async Task EvictAsync(Func<string, Task> fillTable)
    {
        const string Wide = Store.Prefix + "wide";
        if (Programs.FakeTime is null)
        {
            _run.Say("  skipped, because libfaketime is missing");
            return;
        }
        await SendAsync(1);
        await VerifyAsync();
        // Only an entry that was not used for ten minutes is displaced.
        await Task.WhenAll(_cluster.Nodes.Select(node => node.Server.KillAsync()));
        _programs.ClockAhead = TimeSpan.FromMinutes(11);
        Array.ForEach(_cluster.Nodes, node => node.Start());
        await _cluster.HealthyAsync();
        await fillTable(Wide);

        Task refused = SendAsync(5);
        await _run.PauseAsync(1_000);
        await _store.Topic(Wide).DeleteAsync();
        await Task.WhenAll(refused, SendAsync(5));
        await VerifyAsync();
    }

    public Task StopAsync() => Task.WhenAll(_workers.Select(worker => worker.StopAsync()));

    public async ValueTask DisposeAsync()
    {
        _producer.Dispose();
        await _store.DisposeAsync();
    }

    private async Task HoldWorkersAsync(Func<Task> send)
    {
        Array.ForEach(_workers, worker => worker.Hold());
        await send();
        await _run.UntilAsync("each consumer has a message in hand", () => _workers.All(worker => worker.IsHeld));
    }

    private void ReleaseWorkers() => Array.ForEach(_workers, worker => worker.Release());

    private async Task ReplaceTopicAsync()
    {
        using (IAdminClient admin = _load.NewAdmin(_cluster))
            await admin.DeleteTopicsAsync([Topic]);
        _delivered = [];
        await _load.CreateTopicsAsync(_cluster, _partitions, Topic);
    }

    private Task SendAsync(int eachPartition) => Task.WhenAll(
        Enumerable.Range(0, eachPartition * _partitions).Select(i => SendToAsync(_producer, i % _partitions)));

    // The client refuses a message itself while its metadata lack the topic or the partition.
    private async Task SendToAsync(IProducer<Null, string> producer, int partition)
    {
        await _run.UntilClearAsync("a message is delivered", async () =>
        {
            int number;
            Task delivery;
            // A returning producer is judged by the times of its messages, so its clock moves with the servers'.
            var time = new Timestamp(DateTime.UtcNow + _programs.ClockAhead);
            lock (producer)
            {
                number = _next++;
                delivery = producer.ProduceAsync(
                    new TopicPartition(Topic, partition), new() { Value = $"{number}", Timestamp = time });
            }
            try
            {
                await delivery.WaitAsync(Run.Deadline, _run.Stop);
            }
            catch (KafkaException error)
            {
                Run.Expect(
                    error.Error.Code is ErrorCode.Local_UnknownPartition or ErrorCode.Local_UnknownTopic
                        or ErrorCode.UnknownTopicOrPart,
                    $"the producer fails: {error.Error.Reason}");
                return error.Message;
            }
            _delivered.Add(number);
            return null;
        });
    }

    private async Task<long?> LagAsync() =>
        (await _store.Topic(Topic).DescribeAsync())!.Consumers is [var one, var other] ? one.Lag + other.Lag : null;

    private async Task VerifyAsync()
    {
        var stored = await _store.Topic(Topic).ReadAsync<string>(TopicPosition.Beginning, new() { StopAtEnd = true })
            .Select(message => (message.Partition, Number: int.Parse(message.Value, CultureInfo.InvariantCulture)))
            .ToListAsync();
        int[] numbers = [.. stored.Select(message => message.Number)];
        int[] missing = [.. _delivered.Except(numbers).Order()];
        Run.Expect(missing is [], $"these were reported as delivered, and are missing: {string.Join(' ', missing)}");
        foreach (IGrouping<int, int> partition in stored.GroupBy(one => one.Partition, one => one.Number))
        {
            Run.Expect(
                partition.SequenceEqual(partition.Distinct().Order()),
                $"partition {partition.Key} has repeated or reordered messages: {string.Join(' ', partition)}");
        }
        await _run.UntilClearAsync(
            "the consumers have handled all, and the groups have committed it",
            async () =>
            {
                foreach (KafkaWorker worker in _workers)
                {
                    int skipped = stored.Count(message => worker.Lacks(message.Partition, message.Number));
                    if (skipped > 0)
                        return $"the {worker.Name} has not got {skipped} of the topic's {stored.Count} messages";
                }
                long? lag = await LagAsync();
                return lag == 0 ? null : $"the lag is {lag?.ToString(CultureInfo.InvariantCulture) ?? "unknown"}";
            },
            Run.Wrong);
    }
}
