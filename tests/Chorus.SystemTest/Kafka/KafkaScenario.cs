using System.Text.Json.Nodes;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// Kafka's producers and two groups while replicas and consumers fail. Every acknowledged message must be at the
/// replicas and the Logger once and in order, and no group may skip one.
/// </summary>
internal sealed class KafkaScenario(Run run, World world)
{
    // Those after them occur only in a run with a time.
    private const int QuickFaults = 4;

    private readonly Cluster[] _clusters = [.. world.Groups.Take(2)];
    private readonly KafkaLoad _load = new(run);
    private readonly Random _random = run.RandomFor("faults");
    private KafkaGroup[] _groups = [];

    public async Task PlayAsync()
    {
        await run.AllAsync(_clusters.Select(cluster => cluster.StartAsync()));
        if (run.IsSharded)
            await ShardAsync();
        string history = StartLogger();
        // In a sharded store, some clients reach the home and the others do not.
        string[] ports = [.. _clusters.Select(cluster => string.Join(',', cluster.Nodes.Select(node => node.Kafka)))];
        using (IAdminClient admin = new AdminClientBuilder(_load.ConfigOf(ports[0], "admin")).Build())
        {
            await admin.CreateTopicsAsync(KafkaLoad.Topics.Select(topic => new Confluent.Kafka.Admin.TopicSpecification
            {
                Name = topic,
                NumPartitions = KafkaLoad.PartitionsEach,
            }));
        }
        Task[] producers =
        [
            run.Spawn("a producer", () => _load.ProduceAsync(ports[0], "plain", CompressionType.None)),
            run.Spawn("a producer", () => _load.ProduceAsync(ports[^1], "zstd", CompressionType.Zstd)),
        ];
        _groups = [new(run, _load, ports[0], isCooperative: false), new(run, _load, ports[^1], isCooperative: true)];
        Array.ForEach(_groups, group => group.Start());
        await ProgressAsync();
        run.Say($"started, {(run.HasPlainPorts ? "without" : "with")} TLS");
        foreach ((string name, Func<Cluster, Task> play) in Schedule())
        {
            Cluster cluster = _clusters[_random.Next(_clusters.Length)];
            run.Say(run.IsSharded ? $"{name} ({cluster.Name})" : name);
            await play(cluster);
            await run.AllAsync(cluster.HealthyAsync(), ProgressAsync());
            run.Count(name);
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
        await run.AllAsync(_clusters.Select(cluster => cluster.EqualAsync()));
    }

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

    private string StartLogger()
    {
        string Ports() => world.Programs.NewAddresses(_clusters.Length);
        string kafka = world.Programs.NewAddress();
        new Server(run, world.Programs, "logger", "Logger", Node.HeapBytes).Start(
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

    private IEnumerable<(string Name, Func<Cluster, Task> Play)> Schedule()
    {
        (string, Func<Cluster, Task>)[] all =
        [
            ("kill the leader", KillLeaderAsync), ("isolate the leader", IsolateAsync),
            ("replace a replica", cluster => cluster.ReplaceAsync(cluster.Nodes[_random.Next(cluster.Nodes.Length)])),
            ("restart consumers", _ => RestartConsumersAsync(crashes: false)),
            ("crash consumers", _ => RestartConsumersAsync(crashes: true)), ("kill all replicas", KillAllAsync),
            ("freeze the leader", FreezeAsync), ("kill the leader in a rebalance", InterruptRebalanceAsync),
        ];
        (string, Func<Cluster, Task>)[] faults = run.Time > TimeSpan.Zero ? all : all[..QuickFaults];
        for (int i = 0; i < faults.Length || run.Now < run.Time; i++)
        {
            if (i % faults.Length == 0)
                _random.Shuffle(faults);
            yield return faults[i % faults.Length];
        }
    }

    private async Task KillLeaderAsync(Cluster cluster)
    {
        int before = _groups.Sum(group => group.Assignments);
        await cluster.FailOverAsync();
        await ProgressAsync();
        Run.Expect(_groups.Sum(group => group.Assignments) == before, "a fail-over has started a rebalance");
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
}
