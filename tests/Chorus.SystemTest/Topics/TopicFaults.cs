using Chorus.Common.Client;
using Chorus.Examples.Orders;
using static Chorus.SystemTest.MessageFileFaults;

namespace Chorus.SystemTest;

/// <summary>What goes wrong while the order pipeline runs.</summary>
internal sealed class TopicFaults(Run run, Programs programs, Cluster cluster, Pipeline pipeline, LateLogger logger)
{
    private readonly Random _random = run.RandomFor("faults");

    /// <summary>Rounds of all faults, each round in a new order; at least one.</summary>
    public IEnumerable<(string Name, Func<Task> Play)> Schedule(params (string, Func<Task>)[] more)
    {
        (string, Func<Task>)[] faults =
        [
            ("kill the producer", KillProducerAsync), ("kill a consumer", KillConsumerAsync),
            ("freeze a consumer", FreezeConsumerAsync), ("kill the leader", KillLeaderAsync),
            ("kill all servers", KillAllAsync), ("partition", PartitionAsync), ("replace all members", ReplaceAllAsync),
            ("damage the Logger's archive", DamageArchiveAsync), .. new MessageFileFaults(run, programs, cluster).All,
            .. more,
        ];
        for (int i = 0; i < faults.Length || run.Now < run.Time; i++)
        {
            if (i % faults.Length == 0)
                _random.Shuffle(faults);
            yield return faults[i % faults.Length];
        }
    }

    private async Task KillProducerAsync()
    {
        for (int i = 0; i < 4; i++)
        {
            await run.PauseAsync(_random.Next(200, 1200));
            pipeline.KillProducer();
        }
    }

    private async Task KillConsumerAsync()
    {
        Server biller = pipeline.Billers[_random.Next(2)];
        await biller.KillAsync();
        pipeline.Start(biller);
        await run.PauseAsync(2000);
    }

    // For longer than its lease, so it wakes up with partitions that it no longer owns.
    private async Task FreezeConsumerAsync()
    {
        Server biller = pipeline.Billers[_random.Next(2)];
        biller.Freeze();
        await run.PauseAsync(5000);
        biller.Thaw();
    }

    private async Task KillLeaderAsync()
    {
        Node leader = await cluster.LeaderAsync();
        await leader.Server.KillAsync();
        await cluster.LeaderAsync();
        leader.Start();
    }

    private async Task KillAllAsync()
    {
        await Task.WhenAll(cluster.Nodes.Select(node => node.Server.KillAsync()).Append(logger.Server.KillAsync()));
        foreach (Node node in cluster.Nodes)
            node.Start();
        logger.Start();
    }

    private async Task PartitionAsync()
    {
        await cluster.ClientAsync("chaos", "partition", "1");
        await run.PauseAsync(1500);
        await cluster.ClientAsync("chaos", "heal");
    }

    private async Task ReplaceAllAsync()
    {
        foreach (Node node in cluster.Nodes)
        {
            await cluster.ReplaceAsync(node);
            await cluster.HealthyAsync();
        }
    }

    // Nobody reads the file, so the Logger must notice by itself that it is missing or cut.
    private async Task DamageArchiveAsync()
    {
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        ulong id = (await store.Topic(Shop.Orders).DescribeAsync())!.Id;
        string[] Files() => Directory.GetFiles(logger.Folder, $"{id:x16}-*.messages", SearchOption.AllDirectories);
        await run.UntilAsync("the Logger has archived orders", () => Files().Any(one => Read(one).Length > 0));
        await logger.Server.StopAsync();
        string file = _random.GetItems(Files().Where(one => Read(one).Length > 0).Order().ToArray(), 1)[0];
        byte[] whole = Read(file);
        bool isRunning = _random.Next(2) == 0;
        if (isRunning)
        {
            logger.Start();
            await cluster.HealthyAsync();
        }
        if (_random.Next(2) == 0)
            File.Delete(file);
        else
        {
            using var cut = new FileStream(file, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            cut.SetLength(_random.Next(whole.Length));
        }
        if (!isRunning)
            logger.Start();
        await run.UntilAsync(
            $"the Logger has repaired {file}", () => File.Exists(file) && Read(file).AsSpan().StartsWith(whole));
    }
}
