using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// The course of a sharded run: a cluster becomes the home under load, groups join and leave while replicas fail, and
/// the whole store is backed up and restored.
/// </summary>
/// <remarks>
/// Each slot must be served once, counters must be exact, and watchers and the Logger must see every change.
/// </remarks>
internal sealed class ShardedScenario(Run run, World world)
{
    // Enough that a join or a leave takes some seconds.
    private const int BallastKeys = 6_000;

    private readonly Counters _counters = new(run);
    private readonly ShardFaults _faults = new(run, world);

    public async Task PlayAsync()
    {
        await world.Kv.StartAsync();
        await using var kv = new KvClient(world.Kv.Options with { Timeout = Run.Deadline });
        await AddBallastAsync(kv);
        var watchers = new Watchers(run, world);
        var logger = new StoreLogger(run, world);
        _faults.BeforeSwitchOff = group => run.AllAsync(watchers.CaughtUpAsync(), logger.CaughtUpAsync(group));
        await using (Callers callers = new(run))
        {
            AddCallers(callers, world.Kv, "the home");
            await run.PauseAsync(1000);
            run.Say("the cluster becomes the home of three groups");
            await world.Kv.ClientAsync("shards", "init", world.Kv.Name);
            logger.Start();
            foreach (Cluster group in world.Groups[1..])
                await _faults.JoinAsync(group);
            AddCallers(callers, world.Groups[1], "another group");
            await _faults.SettleAsync();
            await _faults.HangDisksAsync(world.Groups[1]);
            do
            {
                await _faults.RoundAsync();
                if (run.Counts.GetValueOrDefault("joins") % 2 == 1)
                    await logger.RestartAsync();
            }
            while (run.Now < run.Time || !_faults.IsComplete);
        }
        run.Say("verifying");
        await run.AllAsync(
            VerifyAsync(kv), watchers.CaughtUpAsync(),
            new Refusals(run, world.Programs, world.Groups[1]).VerifyAsync());
        await logger.VerifyAsync(await _counters.VerifyAsync(kv));

        run.Say("backup and restore");
        // The Logger has been stopped for its verification.
        _faults.BeforeSwitchOff = _ => watchers.CaughtUpAsync();
        await RestoreAsync(watchers);
        await using (Callers callers = new(run))
        {
            AddCallers(callers, world.Kv, "the restored store");
            await _faults.RoundAsync();
        }
        await using var restored = new KvClient(world.Kv.Options with { Timeout = Run.Deadline });
        await VerifyAsync(restored);
        foreach (string what in (string[])["increments", "writes by HTTP", "writes by memcached", "a listing in pages"])
            Run.Expect(run.Counts.ContainsKey(what), $"the run has no {what}");
    }

    private static async Task AddBallastAsync(KvClient kv)
    {
        byte[] value = new byte[2_000];
        foreach (int[] some in Enumerable.Range(0, BallastKeys).Chunk(200))
        {
            foreach (ClientResult result in await Task.WhenAll(some.Select(i => kv.SetAsync($"b/{i}", value).AsTask())))
                result.EnsureAnswered();
        }
    }

    private void AddCallers(Callers callers, Cluster group, string name)
    {
        Node? relay = group == world.Kv ? null : group.Nodes[1];
        callers.Add(world.KvModel, () => new Library(group, isKvstore: true, relay: relay));
        callers.Add(world.KvModel, () => new Http(group, run.RandomFor($"HTTP at {name}")));
        callers.Add(world.KvModel, () => new Memcached(group, run.RandomFor($"memcached at {name}")));
        var lister = new Http(group, run.RandomFor($"listings at {name}"));
        callers.Repeat("a listing", 2000, async () =>
        {
            await world.KvModel.CheckListingAsync("a listing by HTTP", isAtomic: false, lister.ListAsync);
            await world.KvModel.CheckListingAsync("a listing in pages", isAtomic: false, lister.ListPagesAsync);
        });
        KvClient kv = callers.Own(new KvClient(group.Options with { Timeout = Run.Deadline }));
        for (int i = 0; i < 2; i++)
        {
            Random random = run.RandomFor($"counters {i} at {name}");
            callers.Repeat("an increment", 20, () => _counters.IncrementAsync(kv, random));
        }
    }

    private async Task VerifyAsync(KvClient kv)
    {
        await run.UntilAsync("all values have expired", () => !world.KvModel.Registers.Any(one => one.MayExpire));
        await _counters.VerifyAsync(kv);
        using var reader = new Library(world.Groups[1], isKvstore: true);
        foreach (Register register in world.KvModel.Registers)
            await run.UntilAsync("the store answers a read", () => Callers.CheckAsync(register, reader));
        int ballast = await kv.ScanAsync("b/"u8.ToArray(), keysOnly: true).CountAsync();
        Run.Expect(ballast == BallastKeys, $"{ballast} of {BallastKeys} keys that nothing changed are left");
        await run.UntilClearAsync("no group keeps keys of another", async () =>
        {
            int listed = await kv.ScanAsync(default, keysOnly: true).CountAsync();
            Output status = await world.Kv.ClientAsync("shards", "status", "-o", "json");
            long held = JsonNode.Parse(status.Text)!["groups"]!.AsArray().Sum(group => (long?)group!["keys"] ?? 0);
            return held == listed ? null : $"the groups hold {held} keys, and the store has {listed}";
        });
    }

    private async Task RestoreAsync(Watchers watchers)
    {
        string backup = Path.Combine(run.Folder, "backup");
        await world.Kv.ClientAsync("backup", "-out", backup);
        watchers.ExpectAnotherLog();
        await run.AllAsync(world.Groups.SelectMany(group => group.Nodes).Select(node => node.Server.KillAsync()));
        await run.AllAsync(world.Groups.Select(group => group.RestoreAsync(Path.Combine(backup, group.Name))));
        await world.Kv.ClientAsync("shards", "rebind", "-no-other-groups");
        await watchers.ToldOfAnotherLogAsync();
    }
}
