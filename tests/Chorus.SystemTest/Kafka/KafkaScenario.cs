using System.Text.Json.Nodes;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// Kafka's producers and four groups while replicas and consumers fail. Every acknowledged message must be at the
/// replicas and the Logger once and in order, and no group may skip one. <see cref="KafkaChanges"/> and
/// <see cref="KafkaCrowds"/> add faults with clients of their own. A run without a time or named faults has only the
/// quick ones.
/// </summary>
/// <remarks>
/// The groups use both protocols, and a changing mix of them. A fail-over must start no rebalance, and committed
/// offsets must never go back. Other clients keep running while their topic is created again or grows, an old
/// leader wakes, a backup is restored, and a producer is evicted. Crowds leave responses unread, idle on 4,096
/// partitions, flood a topic with groups, or commit each message.
/// </remarks>
internal sealed class KafkaScenario(Run run, World world)
{
    private readonly Cluster[] _clusters = [.. world.Groups.Take(2)];
    private readonly KafkaLoad _load = new(run);
    private readonly Random _random = run.RandomFor("faults");
    private KafkaGroup[] _groups = [];

    public async Task PlayAsync()
    {
        await run.AllAsync(_clusters.Select(cluster => cluster.StartAsync()));
        if (run.IsSharded)
            await ShardAsync();
        var logger = new Server(run, world.Programs, "logger", "Logger", Node.HeapBytes);
        string history = StartLogger(logger);
        // In a sharded store, some clients reach the home and the others do not.
        string[] ports = [.. _clusters.Select(cluster => cluster.KafkaPorts)];
        await _load.CreateTopicsAsync(world.Kv, KafkaLoad.PartitionsEach, KafkaLoad.Topics);
        // Only the first topic keeps the producers' compression. The others store the same batches uncompressed.
        foreach (string topic in KafkaLoad.Topics.Skip(1))
            await world.Kv.ClientAsync("topic", "set", topic, "-compression", "none");
        Task[] producers =
        [
            run.Spawn("a producer", () => _load.ProduceAsync(_clusters[0], "plain", CompressionType.None)),
            run.Spawn("a producer", () => _load.ProduceAsync(_clusters[^1], "zstd", CompressionType.Zstd)),
        ];
        _groups =
        [
            new(run, _load, ports[0], GroupKind.Eager), new(run, _load, ports[^1], GroupKind.Cooperative),
            new(run, _load, ports[0], GroupKind.Consumer), new(run, _load, ports[^1], GroupKind.Migrating),
        ];
        Array.ForEach(_groups, group => group.Start());
        await using var changes = new KafkaChanges(run, world.Programs, _load, world.Kv);
        var crowds = new KafkaCrowds(run, _load, world.Kv);
        await run.AllAsync(ProgressAsync(), changes.StartAsync(), crowds.StartAsync());
        run.Say($"started, {(run.HasPlainPorts ? "without" : "with")} TLS");
        Fault[] faults = ChooseFaults(changes, crowds);
        foreach (Fault fault in Schedule([.. faults.Where(fault => !fault.IsAfterLoad)]))
        {
            await PlayAsync(fault);
            await ProgressAsync();
        }
        _load.End();
        await run.AllAsync(producers);
        run.Say("verifying");
        await run.AllAsync(
        [
            .. _groups.Select(group => Task.Run(group.VerifyAsync)),
            Task.Run(() => _load.VerifyAsync("a replica", ports[^1])),
            Task.Run(() => _load.VerifyAsync("the Logger", history)),
        ]);
        await logger.KillAsync();
        foreach (Fault fault in faults.Where(fault => fault.IsAfterLoad))
            await PlayAsync(fault);
        await changes.StopAsync();
        await run.AllAsync(_clusters.Select(cluster => cluster.EqualAsync()));
    }

    private async Task<long> CountRecordsAsync() =>
        (await Task.WhenAll(_clusters.Select(cluster => cluster.LeaderStatusAsync()))).Sum(one => (long)one.LastIndex);

    private async Task ShardAsync()
    {
        await world.Kv.ClientAsync("shards", "init", world.Kv.Name);
        await world.Kv.ClientAsync("shards", "join", _clusters[1].Name, _clusters[1].Servers);
        await world.Kv.ClientAsync("shards", "wait", "-timeout", "50");
        Output[] places = await Task.WhenAll(
            KafkaLoad.Topics.Select(topic => world.Kv.ClientAsync("shards", "where", topic, "-o", "json")));
        Run.Expect(
            places.DistinctBy(place => $"{JsonNode.Parse(place.Text)!["group"]}").Count() > 1,
            "all topics are in one group", Run.Failed);
    }

    private string StartLogger(Server logger)
    {
        string Ports() => world.Programs.NewAddresses(_clusters.Length);
        string kafka = world.Programs.NewAddress();
        logger.Start(
        [
            "-id", "log", "-raft", Ports(), "-hrecov", Ports(), "-feed", Ports(), "-join", world.Kv.Nodes[0].Join,
            "-logfolder", Path.Combine(run.Folder, "logger"), "-chaos", $"-shards={run.IsSharded}", "-kafka", kafka,
            .. run.HasPlainPorts ? [] : PortAccess.Flags,
        ]);
        return kafka;
    }

    private async Task ProgressAsync()
    {
        Dictionary<TopicPartition, long> before = _load.Ends;
        await run.UntilAsync("each partition takes messages", () => _load.Ends.All(end => end.Value > before[end.Key]));
        await Task.WhenAll(_groups.Select(group => group.ReachAsync(_load.Ends)));
    }

    private IEnumerable<Fault> Schedule(Fault[] faults)
    {
        for (int i = 0; i < faults.Length || (faults is not [] && run.Now < run.Time); i++)
        {
            if (i % faults.Length == 0)
                _random.Shuffle(faults);
            yield return faults[i % faults.Length];
        }
    }

    private Fault[] ChooseFaults(KafkaChanges changes, KafkaCrowds crowds)
    {
        Fault[] quick =
        [
            new("kill the leader", KillLeaderAsync),
            new("isolate the leader", IsolateAsync),
            new("replace a replica", ReplaceAsync),
            new("restart consumers", _ => RestartConsumersAsync(crashes: false)),
            new("create a topic again", _ => changes.CreateAgainAsync()),
            new("leave responses unread", _ => WithoutRebalanceAsync(crowds.LeaveResponsesUnreadAsync)),
        ];
        Fault[] all =
        [
            .. quick,
            new("crash consumers", _ => RestartConsumersAsync(crashes: true)),
            new("kill all replicas", KillAllAsync),
            new("freeze the leader", FreezeAsync),
            new("kill the leader in a rebalance", InterruptRebalanceAsync),
            new("slow the disks in a rebalance", SlowRebalanceAsync),
            new("add a partition", _ => changes.AddPartitionAsync()),
            new("wake an old leader", _ => changes.WakeOldLeaderAsync()),
            new("lose the majority", _ => changes.LoseMajorityAsync()),
            new("idle on many partitions", _ => WithoutRebalanceAsync(crowds.IdleOnManyPartitionsAsync)),
            new("flood with groups", _ => WithoutRebalanceAsync(crowds.FloodWithGroupsAsync)),
            new("produce at once", _ => WithoutRebalanceAsync(crowds.ProduceAtOnceAsync)),
            new("commit each message", _ => crowds.CommitEachMessageAsync(CountRecordsAsync), IsAfterLoad: true),
        ];
        if (!run.IsSharded)
        {
            all =
            [
                .. all,
                new("restore a backup", _ => changes.RestoreAsync(), IsAfterLoad: true),
                new("evict a producer", _ => changes.EvictAsync(crowds.FillProducerTableAsync), IsAfterLoad: true),
            ];
        }
        if (run.OnlyFaults is [] or ["all"])
            return run.OnlyFaults is [] && run.Time == TimeSpan.Zero ? quick : all;
        string[] known = [.. all.Select(fault => fault.Flag)];
        foreach (string flag in run.OnlyFaults)
            Run.Expect(known.Contains(flag), $"unknown fault {flag}; known: {string.Join(", ", known)}", Run.Failed);
        return [.. all.Where(fault => run.OnlyFaults.Contains(fault.Flag))];
    }

    private async Task PlayAsync(Fault fault)
    {
        Cluster cluster = _clusters[_random.Next(_clusters.Length)];
        run.Say(run.IsSharded ? $"{fault.Name} ({cluster.Name})" : fault.Name);
        await fault.Play(cluster);
        await run.AllAsync(_clusters.Select(one => one.HealthyAsync()));
        run.Count(fault.Name);
    }

    private Task KillLeaderAsync(Cluster cluster) => WithoutRebalanceAsync(cluster.FailOverAsync);

    private Task ReplaceAsync(Cluster cluster) =>
        cluster.ReplaceAsync(cluster.Nodes[_random.Next(cluster.Nodes.Length)]);

    private async Task WithoutRebalanceAsync(Func<Task> play)
    {
        int before = _groups.Sum(group => group.Assignments);
        await play();
        await ProgressAsync();
        Run.Expect(_groups.Sum(group => group.Assignments) == before, "the fault has started a rebalance");
    }

    // Its clients still reach it, and must find out that it cannot serve them.
    private async Task IsolateAsync(Cluster cluster)
    {
        await cluster.ClientAsync("chaos", "partition", "1");
        await (run.Time > TimeSpan.Zero ? ProgressAsync() : run.PauseAsync(1500));
        await cluster.ClientAsync("chaos", "heal");
    }

    private Task FreezeAsync(Cluster cluster) => cluster.FreezeLeaderAsync(_random.Next(1500, 4000));

    private static async Task KillAllAsync(Cluster cluster)
    {
        await Task.WhenAll(cluster.Nodes.Select(node => node.Server.KillAsync()));
        Array.ForEach(cluster.Nodes, node => node.Start());
    }

    private async Task RestartConsumersAsync(bool crashes)
    {
        await Task.WhenAll(_groups.Select(group => group.StopAsync(_random.Next(2), crashes)));
        Array.ForEach(_groups, group => group.Start());
    }

    private async Task InterruptRebalanceAsync(Cluster cluster)
    {
        await RestartConsumersAsync(crashes: false);
        await run.PauseAsync(_random.Next(500));
        await cluster.FailOverAsync();
    }

    // Two such flushes take longer than librdkafka waits for a heartbeat that was asked for early.
    private async Task SlowRebalanceAsync(Cluster cluster)
    {
        await cluster.ClientAsync("chaos", "slow-disk", "600");
        await RestartConsumersAsync(crashes: false);
        await ProgressAsync();
        await cluster.ClientAsync("chaos", "heal");
    }

    /// <param name="Name">What happens.</param>
    /// <param name="Play">Gets the cluster that the seed has chosen. Changes and crowds use the home instead.</param>
    /// <param name="IsAfterLoad">Whether it occurs once, after the load has ended and was verified.</param>
    private sealed record Fault(string Name, Func<Cluster, Task> Play, bool IsAfterLoad = false)
    {
        /// <summary>Its name in <c>--faults</c>.</summary>
        public string Flag => Name.Replace(' ', '-');
    }
}
