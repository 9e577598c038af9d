using System.Collections.Concurrent;
using System.Text;
using Chorus.Common.Client;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// Writers commit, abort and abandon Kafka's transactions over two topics, and a copier moves their messages to a third
/// with its offsets, while leaders are killed and paused. No fault may fail a transaction, and no topic may show an
/// <see cref="Anomaly"/>. A writer that lies about its transactions shows that each of those would be found.
/// </summary>
internal sealed class TransactionScenario(Run run, World world)
{
    private const string Copies = "copies";
    private const string Planted = "planted";
    private const int Writers = 2;
    private const int RequestTimeoutMs = 1_000;

    private static readonly string[] Topics = ["debits", "credits"];

    private static readonly TopicPartition[] Partitions =
        [.. Topics.SelectMany(topic => Enumerable.Range(0, 2), (topic, number) => new TopicPartition(topic, number))];

    private readonly Cluster _cluster = world.Kv;
    private readonly Random _random = run.RandomFor("faults");
    private readonly TransactionHistory _history = new();
    private readonly ConcurrentDictionary<string, long> _commits = [];
    private volatile bool _isWriting = true;
    private volatile bool _isCopying = true;

    private ClientConfig Config => new(new Dictionary<string, string> { ["log_level"] = "0" })
    {
        BootstrapServers = _cluster.KafkaPorts,
        SocketTimeoutMs = RequestTimeoutMs,
        SocketNagleDisable = true,
        ReconnectBackoffMaxMs = 200,
        RetryBackoffMs = 20,
        RetryBackoffMaxMs = 200,
    };

    public async Task PlayAsync()
    {
        await _cluster.StartAsync();
        await using var store = new KeyValueStore(_cluster.Options with { Timeout = Run.Deadline });
        foreach (string topic in Topics.Append(Copies).Append(Planted))
            await store.Topic(topic).CreateAsync(new TopicOptions { Partitions = 2 });
        Task[] writers = [.. Enumerable.Range(0, Writers).Select(number => Start($"writer{number}", Write))];
        Task copier = Start("copier", Copy);
        await run.AllAsync(CheckPlantedAnomaliesAsync(store), ProgressAsync());
        int faults = 0;
        foreach ((string name, Func<Task> play) in Schedule())
        {
            run.Say(name);
            await play();
            await run.AllAsync(_cluster.HealthyAsync(), ProgressAsync());
            run.Count(name);
            faults++;
        }
        long hangs = run.Counts.GetValueOrDefault(TransactionalWriter.Hangs);
        Run.Expect(hangs <= faults, $"{hangs} producers have hung, which {faults} faults do not explain");
        _isWriting = false;
        await run.AllAsync(writers);
        run.Say("verifying");
        List<string> written = await ReadAsync(store, Topics);
        ExpectNoAnomaly("the writers' topics", written);
        await run.UntilClearAsync(
            "all is copied", async () => written.Except(await ReadAsync(store, Copies)).FirstOrDefault(), Run.Wrong);
        _isCopying = false;
        await run.AllAsync(copier);
        ExpectNoAnomaly("the copies", await ReadAsync(store, Copies));
        await _cluster.EqualAsync();
    }

    private static async Task<List<string>> ReadAsync(KeyValueStore store, params string[] topics)
    {
        List<string> values = [];
        foreach (string topic in topics)
        {
            values.AddRange(await store.Topic(topic).ReadAsync<byte[]>(TopicPosition.At(0), new() { StopAtEnd = true })
                .Select(message => Encoding.UTF8.GetString(message.Value)).ToListAsync());
        }
        return values;
    }

    private void ExpectNoAnomaly(string where, List<string> values)
    {
        string[] found = [.. _history.Check(values).Take(5).Select(one => $"{one.Anomaly} in {one.Transaction}")];
        Run.Expect(found is [], $"{where} have anomalies: {string.Join(", ", found)}");
    }

    private Task Start(string name, Action<string> work) => run.Spawn(name, () => Task.Factory.StartNew(
        () => work(name), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default));

    private Task ProgressAsync()
    {
        Dictionary<string, long> before = new(_commits);
        return run.UntilAsync(
            "each producer commits",
            () => _commits.Count(one => one.Value > before.GetValueOrDefault(one.Key)) == Writers + 1);
    }

    private IEnumerable<(string Name, Func<Task> Play)> Schedule()
    {
        (string, Func<Task>)[] quick = [("pause the leader", PauseAsync), ("kill the leader", _cluster.FailOverAsync)];
        (string, Func<Task>)[] all =
        [
            .. quick,
            ("kill all replicas", KillAllAsync),
            ("replace a replica", () => _cluster.ReplaceAsync(_cluster.Nodes[_random.Next(_cluster.Nodes.Length)])),
        ];
        foreach ((string, Func<Task>) fault in quick)
            yield return fault;
        while (run.Now < run.Time)
            yield return all[_random.Next(all.Length)];
    }

    // It wakes with the requests of transactions that have ended elsewhere.
    private async Task PauseAsync()
    {
        Node leader = await _cluster.LeaderAsync();
        leader.Server.Freeze();
        await run.PauseAsync(RequestTimeoutMs);
        await (run.Time > TimeSpan.Zero ? ProgressAsync() : run.PauseAsync(2 * RequestTimeoutMs));
        leader.Server.Thaw();
    }

    private async Task KillAllAsync()
    {
        await Task.WhenAll(_cluster.Nodes.Select(node => node.Server.KillAsync()));
        Array.ForEach(_cluster.Nodes, node => node.Start());
    }

    private void NoteCommit(string name)
    {
        _commits.AddOrUpdate(name, 1, (_, count) => count + 1);
        run.Count("commits");
    }

    private void Write(string name)
    {
        Random random = run.RandomFor(name);
        using var writer = new TransactionalWriter(run, Config, name);
        while (_isWriting)
        {
            string[] values = _history.Begin(random.Next(2, 9));
            writer.Begin();
            foreach (string value in values)
            {
                writer.Publish(Partitions[random.Next(Partitions.Length)], value);
                Run.Block(random.Next(8));
            }
            if (GivesUp(writer, random))
                continue;
            _history.Note(values, TransactionOutcome.InDoubt);
            writer.Commit();
            _history.Note(values, TransactionOutcome.Committed);
            NoteCommit(name);
        }
    }

    private bool GivesUp(TransactionalWriter writer, Random random)
    {
        double choice = random.NextDouble();
        if (choice >= 0.15)
            return false;
        // As in Kafka, an abort fails if the request that was to open its transaction has been lost.
        writer.Flush();
        bool crashes = choice < 0.02;
        run.Count(crashes ? "crashed producers" : "aborts");
        if (crashes)
            writer.Dispose();
        else
            writer.Abort();
        return true;
    }

    // It reads uncommitted, which must make no difference. After each abort or crash it relies on the stored offsets.
    private void Copy(string name)
    {
        Random random = run.RandomFor(name);
        using var writer = new TransactionalWriter(run, Config, name);
        using IConsumer<Ignore, string> consumer = new ConsumerBuilder<Ignore, string>(new ConsumerConfig(Config)
        {
            GroupId = name,
            EnableAutoCommit = false,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            IsolationLevel = IsolationLevel.ReadUncommitted,
            FetchWaitMaxMs = 100,
        }).Build();
        consumer.Assign(Partitions);
        while (_isCopying && !run.Stop.IsCancellationRequested)
        {
            if (Poll(consumer) is not [_, ..] read)
                continue;
            writer.Begin();
            foreach (ConsumeResult<Ignore, string> one in read)
                writer.Publish(new TopicPartition(Copies, one.Partition), one.Message.Value);
            IEnumerable<TopicPartitionOffset> ends = read.GroupBy(one => one.TopicPartition)
                .Select(partition => new TopicPartitionOffset(partition.Key, partition.Last().Offset + 1));
            if (!writer.TryAddOffsets([.. ends], consumer.ConsumerGroupMetadata) || GivesUp(writer, random))
            {
                consumer.Assign(Partitions);
                continue;
            }
            writer.Commit();
            NoteCommit(name);
        }
    }

    private List<ConsumeResult<Ignore, string>> Poll(IConsumer<Ignore, string> consumer)
    {
        List<ConsumeResult<Ignore, string>> read = [];
        try
        {
            while (consumer.Consume(read.Count == 0 ? 100 : 0) is { } one)
            {
                Run.Expect(_history.MayBeRead(one.Message.Value), $"{Anomaly.AbortedRead}: {one.Message.Value}");
                read.Add(one);
            }
            return read;
        }
        // librdkafka asks for the stored offsets only a few times.
        catch (ConsumeException error)
            when (error.Error is { IsLocalError: true } or { Code: ErrorCode.NotCoordinatorForGroup })
        {
            consumer.Assign(Partitions);
            return [];
        }
    }

    private async Task CheckPlantedAnomaliesAsync(KeyValueStore store)
    {
        var lies = new TransactionHistory();
        Anomaly[] all = Enum.GetValues<Anomaly>();
        await run.AllAsync(Start("liar", name =>
        {
            using var writer = new TransactionalWriter(run, Config, name);
            Array.ForEach(all, anomaly => Plant(writer, lies, anomaly));
        }));
        Anomaly[] found = [.. lies.Check(await ReadAsync(store, Planted)).Select(one => one.Anomaly).Order()];
        Run.Expect(found.SequenceEqual(all), $"of the planted anomalies it finds {string.Join(", ", found)}");
        run.Say($"the check finds what a lying writer plants: {string.Join(", ", found)}");
    }

    private static void Plant(TransactionalWriter writer, TransactionHistory history, Anomaly anomaly)
    {
        string[] values = history.Begin(count: 2);
        string[] sent = anomaly switch
        {
            Anomaly.TornTransaction => values[..1],
            Anomaly.Duplicate => [.. values, values[0]],
            _ => values,
        };
        writer.Begin();
        foreach (string value in sent)
            writer.Publish(new TopicPartition(Planted, 0), value);
        writer.Flush();
        if (anomaly == Anomaly.LostWrite)
            writer.Abort();
        else
            writer.Commit();
        if (anomaly != Anomaly.AbortedRead)
            history.Note(values, TransactionOutcome.Committed);
    }
}
