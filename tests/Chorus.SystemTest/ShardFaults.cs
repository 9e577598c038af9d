using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>What happens to a sharded store: groups leave and join, and replicas fail while the slots move.</summary>
internal sealed class ShardFaults(Run run, World world)
{
    private static readonly string[] Kinds = ["kill-leader", "kill-leader", "kill-group", "freeze", "partition"];

    private readonly Random _random = run.RandomFor("faults");
    private Cluster? _absent;
    private int _round;

    /// <summary>The groups that are switched on.</summary>
    public IEnumerable<Cluster> Running => world.Groups.Where(group => group.Nodes[0].Server.IsRunning);

    /// <summary>Whether no group has left without coming back.</summary>
    public bool IsComplete => _absent is null;

    /// <summary>Waits until subscribers have read what a group wrote before it left.</summary>
    public Func<Cluster, Task> BeforeSwitchOff { get; set; } = _ => Task.CompletedTask;

    /// <summary>Starts the moves of a join or a leave, and breaks things until they have ended.</summary>
    public async Task RoundAsync()
    {
        Cluster? leaving = null;
        if (_absent is { } joining)
        {
            run.Say($"{joining.Name} joins");
            await JoinAsync(joining);
        }
        else
        {
            leaving = world.Groups[^(1 + (_round++ % world.Groups.Length))];
            run.Say($"{leaving.Name} leaves");
            await world.Kv.ClientAsync("shards", "leave", leaving.Name);
        }
        _absent = leaving;
        for (int faults = 0; faults < 4 && (faults == 0 || await IsMovingAsync()); faults++)
            await BreakAsync();
        await SettleAsync();
        run.Count(leaving is null ? "joins" : "leaves");
        // The last group comes back as another cluster at the same addresses. The others keep their data directories.
        if (leaving != world.Groups[^1])
            return;
        await BeforeSwitchOff(leaving);
        await run.AllAsync(leaving.Nodes.Select(node => node.Server.StopAsync()));
    }

    public async Task JoinAsync(Cluster group)
    {
        if (!Running.Contains(group))
        {
            foreach (Node node in group.Nodes.Where(node => Directory.Exists(node.Data)))
                await node.WipeAsync();
            await group.StartAsync();
        }
        await world.Kv.ClientAsync("shards", "join", group.Name, group.Servers);
    }

    public async Task SettleAsync()
    {
        await run.AllAsync(Running.Select(group => group.HealthyAsync()));
        await world.Kv.ClientAsync("shards", "wait", "-timeout", "50");
        await SlotCensus.VerifyAsync(Running);
    }

    /// <summary>A group whose followers' disks hang still serves reads, and must fail the store's check.</summary>
    public async Task HangDisksAsync(Cluster group)
    {
        run.Say($"the disks of the followers of {group.Name} hang");
        Node leader = await group.LeaderAsync();
        foreach (Node follower in group.Nodes.Where(node => node != leader))
            await group.ClientAsync("chaos", "slow-disk", "60000", follower.Name);
        await run.UntilClearAsync($"shards status -check names {group.Name}", async () =>
        {
            Output status =
                await world.Programs.TryAsync("Client", "shards", "status", "-check", "-servers", world.Kv.Servers);
            return status.ExitCode == 4 && status.Errors.Contains($"group {group.Name}")
                ? null
                : $"it says: {status.Text}{status.Errors}";
        });
        await group.ClientAsync("chaos", "heal");
        await group.HealthyAsync();
        await world.Kv.ClientAsync("shards", "status", "-check");
    }

    private async Task<bool> IsMovingAsync() =>
        JsonNode.Parse((await world.Kv.ClientAsync("shards", "status", "-o", "json")).Text)!["move"] is not null;

    private async Task BreakAsync()
    {
        await run.PauseAsync(_random.Next(400));
        Cluster[] running = [.. Running];
        Cluster group = running[_random.Next(running.Length)];
        Node leader = await group.LeaderAsync();
        string fault = Kinds[_random.Next(Kinds.Length)];
        run.Say($"  {fault} in {group.Name}");
        run.Count(fault);
        if (fault == "freeze")
        {
            leader.Server.Freeze();
            await run.PauseAsync(1500);
            leader.Server.Thaw();
        }
        else if (fault == "partition")
        {
            await group.ClientAsync("chaos", "partition", "1");
            await run.PauseAsync(1500);
            await group.ClientAsync("chaos", "heal");
        }
        else
        {
            Node[] victims = fault == "kill-group" ? group.Nodes : [leader];
            await Task.WhenAll(victims.Select(node => node.Server.KillAsync()));
            await run.PauseAsync(_random.Next(1500));
            foreach (Node node in victims)
                node.Start();
        }
        await group.HealthyAsync();
    }
}
