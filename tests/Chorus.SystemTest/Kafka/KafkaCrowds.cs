using Chorus.Common.Client;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// Clients of Kafka that are within their rights, but many or slow. Each crowd has topics of its own, and a
/// <see cref="KafkaBystander"/> must go on beside it.
/// </summary>
internal sealed class KafkaCrowds(Run run, KafkaLoad load, Cluster cluster)
{
    private const string Topic = Store.Prefix + "crowded";
    private const int PartitionsMax = 256;

    private readonly KafkaBystander _bystander = new(run, load, cluster);

    public Task StartAsync() => load.CreateTopicsAsync(cluster, partitions: 1, KafkaBystander.Topic);

    /// <summary>The responses that they ask for are larger than the buffer budget of a replica.</summary>
    public async Task LeaveResponsesUnreadAsync()
    {
        const int Partitions = 8;
        const int Consumers = 24;
        await load.CreateTopicsAsync(cluster, Partitions, Topic);
        using (IProducer<Null, string> producer = load.NewProducer(cluster, "backlog"))
            await PublishAsync(producer, Topic, Partitions, eachPartition: 16, new string('b', 50_000));
        byte[] request = KafkaFetcher.RequestFor([Topic], Partitions);
        await WithFetchersAsync(Consumers, async fetchers =>
        {
            foreach (KafkaFetcher fetcher in fetchers)
            {
                await fetcher.FetchAsync(request, run.Stop);
                await run.PauseAsync(40);
            }
            await _bystander.GoOnDuringAsync(run.PauseAsync(1_000));
        });
        await DeleteAsync(Topic);
    }

    /// <summary>They wait for longer than the replica's own reads of the partitions do.</summary>
    public async Task IdleOnManyPartitionsAsync()
    {
        const int Consumers = 30;
        string[] topics = [.. Enumerable.Range(0, 16).Select(i => $"{Topic}{i}")];
        await load.CreateTopicsAsync(cluster, PartitionsMax, topics);
        byte[] request = KafkaFetcher.RequestFor(topics, PartitionsMax);
        TimeSpan end = run.Now + TimeSpan.FromSeconds(35);
        await WithFetchersAsync(
            Consumers, fetchers => _bystander.GoOnDuringAsync(Task.WhenAll(fetchers.Select(IdleAsync))));
        await DeleteAsync(topics);

        async Task IdleAsync(KafkaFetcher fetcher)
        {
            while (run.Now < end)
            {
                await fetcher.FetchAsync(request, run.Stop);
                await fetcher.ReceiveAsync(run.Stop).WaitAsync(Run.Deadline);
            }
        }
    }

    /// <summary>
    /// More groups than a topic can have commit once. A member that was there before must keep its offset, and a new
    /// one must be able to commit.
    /// </summary>
    public async Task FloodWithGroupsAsync()
    {
        const int Groups = 1_100;
        var partition = new TopicPartition(Topic, 0);
        await load.CreateTopicsAsync(cluster, partitions: 1, Topic);
        using (IProducer<Null, string> producer = load.NewProducer(cluster, "prices"))
            await PublishAsync(producer, Topic, partitions: 1, eachPartition: 1, "price");
        using IConsumer<Null, string> earlier = await JoinAsync("earlier");
        earlier.Commit();

        // The full load saturates a busy machine. The flood would then take a quarter of an hour, and a session that
        // timed out meanwhile would be blamed on it.
        await load.LightenDuringAsync(_bystander.GoOnDuringAsync(FloodAsync()));

        using IConsumer<Null, string> later = await JoinAsync("later");
        await run.UntilClearAsync("a new group can commit", () => Task.FromResult(ObstacleToCommit(later)), Run.Wrong);
        foreach (IConsumer<Null, string> member in (IConsumer<Null, string>[])[earlier, later])
        {
            Offset offset = member.Committed([partition], Run.Deadline).Single().Offset;
            Run.Expect(offset == 1, $"after a flood of groups, {member.Name} has the offset {offset}");
            member.Close();
        }
        await DeleteAsync(Topic);

        async Task FloodAsync()
        {
            using IAdminClient admin = load.NewAdmin(cluster);
            await Parallel.ForAsync(0, Groups, run.Stop, async (_, _) =>
            {
                try
                {
                    await admin.AlterConsumerGroupOffsetsAsync(
                        [new($"{Store.Prefix}{Guid.NewGuid()}", [new TopicPartitionOffset(partition, 1)])]);
                }
                catch (KafkaException)
                {
                    run.Count("commits of short-lived groups that were refused");
                }
            });
        }
    }

    /// <summary>Its heartbeats wait behind its commits, so these must share records of the log.</summary>
    /// <param name="countRecords">The length of the logs that may store the commits, and have no other load.</param>
    public async Task CommitEachMessageAsync(Func<Task<long>> countRecords)
    {
        const int Messages = 2_000;
        // Confluent's library has no asynchronous commit, so each commit under way needs a thread.
        const int Threads = 64;
        await load.CreateTopicsAsync(cluster, partitions: 1, Topic);
        using (IProducer<Null, string> producer = load.NewProducer(cluster, "backlog"))
            await PublishAsync(producer, Topic, partitions: 1, eachPartition: Messages, "order");
        using IConsumer<Null, string> member = await JoinAsync("eager-committer");
        string memberId = member.MemberId;
        int taken = 1;
        long before = await countRecords();

        await _bystander.GoOnDuringAsync(OnThreadsAsync(Threads, _ => Work()));

        long records = await countRecords() - before;
        Run.Expect(member.MemberId == memberId, "a member that commits each message has lost its session");
        Run.Expect(records < Messages / 2, $"{Messages} commits of one connection took {records} records");
        member.Close();
        await DeleteAsync(Topic);

        void Work()
        {
            while (Interlocked.Increment(ref taken) <= Messages)
                member.Commit(member.Consume(run.Stop));
        }
    }

    /// <summary>Their requests together are larger than the buffer budget of a replica.</summary>
    public async Task ProduceAtOnceAsync()
    {
        const int Producers = 64;
        await load.CreateTopicsAsync(cluster, partitions: 1, Topic);
        IProducer<Null, string>[] producers =
            [.. Enumerable.Range(0, Producers).Select(i => load.NewProducer(cluster, $"large{i}"))];
        try
        {
            // They connect first. On a busy machine, the TLS handshakes of their many threads would leave the servers
            // no processor for the bystander, and would spread the large requests over many seconds.
            await PublishFromAllAsync("small");
            await _bystander.GoOnDuringAsync(PublishFromAllAsync(new string('p', 900_000)));
        }
        finally
        {
            await OnThreadsAsync(Producers, i => producers[i].Dispose());
        }
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        long end = (await store.Topic(Topic).DescribeAsync())!.Partitions[0].End;
        Run.Expect(end == 2 * Producers, $"{Producers} producers have sent two messages each, and the topic has {end}");
        await DeleteAsync(Topic);

        Task PublishFromAllAsync(string value) =>
            Task.WhenAll(producers.Select(one => PublishAsync(one, Topic, partitions: 1, eachPartition: 1, value)));
    }

    /// <summary>Short-lived idempotent producers take every entry of the table of producers and partitions.</summary>
    public async Task FillProducerTableAsync(string topic)
    {
        const int Entries = 65_536;
        await load.CreateTopicsAsync(cluster, PartitionsMax, topic);
        var options = new ParallelOptions { MaxDegreeOfParallelism = 4, CancellationToken = run.Stop };
        await Parallel.ForAsync(0, Entries / PartitionsMax, options, async (i, _) =>
        {
            using IProducer<Null, string> producer = load.NewProducer(cluster, $"short-lived{i}");
            await PublishAsync(producer, topic, PartitionsMax, eachPartition: 1, "event");
        });
    }

    // librdkafka's calls block. On the thread pool they would delay the bystander.
    private static Task OnThreadsAsync(int count, Action<int> work) => Task.WhenAll(
        Enumerable.Range(0, count).Select(i => Task.Factory.StartNew(() => work(i), TaskCreationOptions.LongRunning)));

    private static string? ObstacleToCommit(IConsumer<Null, string> member)
    {
        try
        {
            member.Commit();
            return null;
        }
        catch (KafkaException error)
        {
            return error.Message;
        }
    }

    private Task<DeliveryResult<Null, string>[]> PublishAsync(
        IProducer<Null, string> producer, string topic, int partitions, int eachPartition, string value) =>
        Task.WhenAll(Enumerable.Range(0, partitions * eachPartition)
            .Select(i => producer.ProduceAsync(new TopicPartition(topic, i % partitions), new() { Value = value })))
            .WaitAsync(Run.Deadline, run.Stop);

    // Returns a member that has read the topic's first message.
    private async Task<IConsumer<Null, string>> JoinAsync(string group)
    {
        // It does not poll during a flood, and would leave its group after librdkafka's five minutes.
        IConsumer<Null, string> member =
            load.NewConsumer(cluster, group, config => config.MaxPollIntervalMs = 30 * 60_000);
        member.Subscribe(Topic);
        await run.UntilAsync($"group {group} gets a message", () => member.Consume(100) is not null);
        return member;
    }

    private async Task WithFetchersAsync(int count, Func<KafkaFetcher[], Task> use)
    {
        Node leader = await cluster.LeaderAsync();
        KafkaFetcher[] fetchers = [.. Enumerable.Range(0, count).Select(_ => new KafkaFetcher())];
        try
        {
            await Task.WhenAll(fetchers.Select(fetcher => fetcher.ConnectAsync(run, leader.Kafka)));
            await use(fetchers);
        }
        finally
        {
            Array.ForEach(fetchers, fetcher => fetcher.Dispose());
        }
    }

    private async Task DeleteAsync(params string[] topics)
    {
        using IAdminClient admin = load.NewAdmin(cluster);
        await admin.DeleteTopicsAsync(topics);
    }
}
