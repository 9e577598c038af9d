using System.Text;
using Chorus.Common.Client;
using Chorus.Examples.Orders;

namespace Chorus.SystemTest;

/// <summary>
/// The course of a run: start, a late Logger, rounds of faults under load, then backup and restore. Unless faults are
/// named, the order pipeline meets a fault of message files first, <see cref="StarvationScenario"/> follows, and a
/// store of two groups runs beside it all.
/// </summary>
internal sealed class Scenario(Run run, World world)
{
    // A run in which one of these never happened has proved nothing about it.
    private static readonly string[] Required =
    [
        "writes by Kvstore", "writes by DiskStorage", "writes by HTTP", "writes by memcached", "reads by Kvstore",
        "reads by DiskStorage", "reads by HTTP", "reads by memcached", "a listing by HTTP", "Client export",
        "KeyChangeLog", "KeyChangeLog of DiskStorage", "/watch", "Client watch -cursor", "Client watch",
        "a listing in pages", "writes by a relayed client", "reads by a relayed client",
    ];

    private readonly Pipeline? _pipeline =
        run.OnlyFaults is [] or ["all"] ? new(run, world.Programs, world.Kv) { LagMax = 50 } : null;

    public static async Task<int> RunAsync(Run run)
    {
        using (var world = new World(run))
        {
            await run.Spawn(
                "the scenario",
                run.Soak is { } soak ? () => SoakScenario.PlayAsync(run, world.Programs, soak)
                : run.HasStreamiz ? new StreamizScenario(run, world).PlayAsync
                : run.HasTransactions ? new TransactionScenario(run, world).PlayAsync
                : run.HasLargeBatches ? () => LargeBatchScenario.PlayAsync(run, world.Programs, world.Kv)
                : run.HasKafka ? new KafkaScenario(run, world).PlayAsync
                : run.IsUnattended ? () => UnattendedScenario.PlayAsync(run, world)
                : run.HasBucket ? new BucketScenario(run, world).PlayAsync
                : run.IsSharded ? new ShardedScenario(run, world).PlayAsync
                : run.HasMishaps ? new MishapScenario(run, world.Programs, world.Kv).PlayAsync
                : run.HasTopics ? new TopicScenario(run, world).PlayAsync
                : run.HasTimers ? new TimerScenario(run, world.Programs, world.Kv).PlayAsync
                : run.HasSubscriptions ? new SubscriptionScenario(run, world.Programs, world.Kv).PlayAsync
                : run.HasFarLoggers ? new DistanceScenario(run, world.Programs, world.Kv).PlayAsync
                : run.HasClients ? new ClientScenario(run, world.Programs, world.Kv).PlayAsync
                : run.HasQueues ? new QueueScenario(run, world.Programs, world.Kv).PlayAsync
                : run.HasFlood ? new FloodScenario(run, world.Programs, world.Kv).PlayAsync
                : run.IsIsolationOnly ? new IsolationScenario(run, world.Programs).PlayAsync
                : run.IsStarvationOnly ? new StarvationScenario(run, world.Programs, world.Kv).PlayAloneAsync
                : new Scenario(run, world).PlayAsync);
            run.End();
        }
        run.Say(string.Join(", ", run.Counts.OrderBy(count => count.Key).Select(c => $"{c.Value} {c.Key}")));
        run.Say($"seed {run.Seed} {(run.Violation is null ? "passed" : $"FAILED: {run.Violation.Message}")}");
        return run.Violation?.ExitCode ?? 0;
    }

    private Task PlayAsync() => _pipeline is null
        ? PlayKeysAsync()
        : run.AllAsync(PlayKeysAsync(), new IsolationScenario(run, world.Programs).PlayAsync());

    private async Task PlayKeysAsync()
    {
        await run.AllAsync(world.Clusters.Select(cluster => cluster.StartAsync()));
        run.Say(world.Programs.Keys is null ? "started, without encryption" : "started, with encryption");
        var watchers = new Watchers(run, world);
        await using (StartCallers())
        {
            await (_pipeline is null ? StartLoggerAsync() : PlayOrdersAsync(_pipeline));
            if (_pipeline is not null)
                await new StarvationScenario(run, world.Programs, world.Kv).PlayAsync();
            var faults = new Faults(run, world);
            foreach (string fault in faults.Schedule())
            {
                run.Say(fault);
                PortAccess.RenewCertificate();
                await faults.All[fault]();
                await run.AllAsync(world.Clusters.Select(cluster => cluster.HealthyAsync()));
                await run.AllAsync(
                    world.Clusters.Select(cluster => new HealthViews(run, world.Programs, cluster).ExpectGreenAsync()));
            }
        }
        run.Say("the past");
        var past = new PastCheck(run, world);
        await past.PlayAsync();
        run.Say("verifying");
        await run.AllAsync(
            VerifyAsync(watchers), world.Logger.VerifyAsync(),
            new Refusals(run, world.Programs, world.Kv).VerifyAsync());

        run.Say("backup and restore");
        await RestoreAsync(watchers);
        await past.VerifyRestoredAsync();
        await using (StartCallers())
            await run.PauseAsync(1500);
        await VerifyAsync(watchers);
        await run.AllAsync(world.Clusters.SelectMany(cluster => cluster.Nodes).Select(node => node.Server.StopAsync()));
        foreach (string what in Required)
            Run.Expect(run.Counts.ContainsKey(what), $"the run has no {what}");
    }

    private async Task StartLoggerAsync()
    {
        await run.AllAsync(CutLogAsync(world.Kv, "ballast/log"), CutLogAsync(world.Slots, $"{Store.ModelSlots}"));
        run.Say("both logs are cut; the Logger starts");
        world.Logger.Start();
    }

    // The orders then stay through the other faults and the restore, and are verified with the keys.
    private async Task PlayOrdersAsync(Pipeline pipeline)
    {
        await using var store = new KeyValueStore(world.Kv.Options);
        // A failure must be recorded before the store is disposed, or the producer's error would take its place.
        await run.AllAsync(PlayOrdersAsync(pipeline, store));
    }

    private async Task PlayOrdersAsync(Pipeline pipeline, KeyValueStore store)
    {
        await world.Kv.ClientAsync("topic", "create", Shop.Orders, "-partitions", "4", "-size", "64M");
        Array.ForEach(pipeline.Billers, pipeline.Start);
        Task placing = run.Spawn("the producer", () => pipeline.PlaceAsync(store));
        await run.UntilAsync("each partition has orders", async () =>
            (await store.Topic(Shop.Orders).DescribeAsync())!.Partitions.All(partition => partition.End > 0));
        await StartLoggerAsync();
        (string name, Func<Task> play) = new TopicFaults(run, world.Programs, world.Kv, pipeline, world.Logger)
            .Schedule().First(fault => fault.Name.Contains("message file"));
        run.Say(name);
        await play();
        await world.Kv.HealthyAsync();
        pipeline.EndPlacing();
        await run.AllAsync(placing);
        await pipeline.VerifyAsync(store);
        await Task.WhenAll(pipeline.Billers.Select(biller => biller.KillAsync()));
    }

    private async Task VerifyOrdersAsync()
    {
        if (_pipeline is null)
            return;
        await using var store = new KeyValueStore(world.Kv.Options with { Timeout = Run.Deadline });
        await _pipeline.VerifyAsync(store);
    }

    private Callers StartCallers()
    {
        var callers = new Callers(run);
        callers.AddForEachProtocol(world.KvModel, world.Kv, readFrom: world.Kv.Nodes[2]);
        callers.Add(world.KvModel, () => new Library(world.Kv, isKvstore: true, relay: world.Kv.Nodes[1]));
        callers.Add(world.SlotModel, () => new Library(world.Slots, isKvstore: false));
        var lister = new Http(world.Kv, run.RandomFor("listings"));
        callers.Repeat("a listing", 700, async () =>
        {
            await world.KvModel.CheckListingAsync("a listing by HTTP", isAtomic: true, lister.ListAsync);
            await world.KvModel.CheckListingAsync("a listing in pages", isAtomic: false, lister.ListPagesAsync);
        });
        return callers;
    }

    private async Task CutLogAsync(Cluster cluster, string key)
    {
        await using var kv = new KvClient(cluster.Options);
        byte[] value = new byte[World.SlotBytes - 64];
        await run.UntilAsync($"all replicas of {cluster.Name} have cut their logs", async () =>
        {
            await Task.WhenAll(Enumerable.Range(0, 32).Select(_ => kv.SetAsync(key, value, run.Stop).AsTask()));
            return !cluster.Nodes.Any(node => File.Exists(Path.Combine(node.Data, "segment-0000000000000001.log")));
        });
    }

    // With no writes under way, every replica, listing and watcher must agree with the model.
    private async Task VerifyAsync(Watchers watchers)
    {
        await run.UntilAsync("all values have expired", () => !world.KvModel.Registers.Any(one => one.MayExpire));
        await run.AllAsync(
            world.KvModel.ReadAllAsync(world.Kv), world.SlotModel.ReadAllAsync(world.Slots),
            VerifyOrdersAsync(), watchers.CaughtUpAsync(), world.KvModel.CheckListingAsync(
                "Client export", isAtomic: true, async () => (await Export.TakeAsync(world)).Entries));
    }

    private async Task RestoreAsync(Watchers watchers)
    {
        await world.Logger.Server.StopAsync();
        string BackupOf(Cluster cluster) => Path.Combine(run.Folder, $"backup-{cluster.Name}");
        await run.AllAsync(world.Clusters.Select(cluster => cluster.ClientAsync("backup", "-out", BackupOf(cluster))));
        // The restore takes this write back. Its version must never return, and watchers must not continue after it.
        ulong lost = await WriteVersionAsync();
        watchers.ExpectAnotherLog();
        await run.AllAsync(world.Clusters.Select(cluster => cluster.RestoreAsync(BackupOf(cluster))));
        ulong next = await WriteVersionAsync();
        Run.Expect(lost < next && next < 1UL << 53, $"version {next} follows version {lost} after a restore");
        await watchers.ToldOfAnotherLogAsync();
    }

    private async Task<ulong> WriteVersionAsync()
    {
        await using var kv = new KvClient(world.Kv.Options with { Timeout = Run.Deadline });
        byte[] key = Encoding.UTF8.GetBytes("version");
        (await kv.EditAsync(new KeyEdit(key))).EnsureAnswered();
        return KeyEntry.Of((await kv.ReadAsync(key)).EnsureAnswered())!.Version;
    }
}
