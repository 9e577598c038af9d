namespace Chorus.SystemTest;

/// <summary>What each soak does to its servers. All must be healthy again before the next fault.</summary>
internal sealed class SoakFaults(Run run, Soak soak, Cluster[] clusters, LateLogger[] loggers)
{
    private readonly Random _random = run.RandomFor("faults");
    private readonly Cluster _first = clusters[0];

    public async Task PlayAsync()
    {
        // These are spread evenly over the time, with faults by chance between them.
        Func<Task>[] planned = soak.ChangesMembers
            ? [SucceedAsync, RestartAllAsync, SucceedAsync, LoseDiskAsync, SucceedAsync, RestartAllAsync]
            : [];
        (TimeSpan began, int done, int kills) = (run.Now, 0, soak.Number("kills"));
        for (int count = 1; count <= kills || run.Now < began + run.Time || done < planned.Length; count++)
        {
            bool isDue = done < planned.Length && run.Now >= began + (run.Time * done / planned.Length);
            await (isDue ? planned[done++]() : ByChanceAsync());
            await run.AllAsync(
                [.. clusters.Select(one => one.HealthyAsync()), .. loggers.Select(one => one.CaughtUpAsync())]);
            double leftMs = (began + TimeSpan.FromSeconds(count * soak.Number("period")) - run.Now).TotalMilliseconds;
            await run.PauseAsync(soak.ChangesMembers ? _random.Next(2000) : (int)Math.Max(0, leftMs));
        }
    }

    private Task ByChanceAsync() => (soak.Name, _random.Next(10)) switch
    {
        ("doors", _) => KillLeaderAsync(),
        ("membership", < 4) => TransferAsync(),
        ("membership", 4) => RestartAllAsync(),
        _ when loggers.Length > 0 && _random.Next(2) == 0 => KillAsync(Any(loggers)),
        _ => KillAsync(Any(Any(clusters).Nodes)),
    };

    private T Any<T>(T[] all) => all[_random.Next(all.Length)];

    private async Task KillLeaderAsync() => await KillAsync(await _first.LeaderAsync());

    private Task KillAsync(Node node) => KillAsync(node.Server, () => node.Start());

    private Task KillAsync(LateLogger logger) => KillAsync(logger.Server, logger.Start);

    private async Task KillAsync(Server server, Action start)
    {
        int awayMs = _random.Next(100, 1000);
        Tell("kills", $"{server.Name} is killed for {awayMs} ms");
        await server.KillAsync();
        await run.PauseAsync(awayMs);
        start();
    }

    private async Task TransferAsync()
    {
        Node node = Any(_first.Nodes);
        Tell("transfers", $"{node.Name} gets the leadership");
        await _first.ClientAsync("transfer-leader", node.Name);
    }

    private async Task RestartAllAsync()
    {
        Node leader = await _first.LeaderAsync();
        Tell("rolling restarts", $"all members restart, the leader {leader.Name} last");
        foreach (Node node in _first.Nodes.OrderBy(node => node == leader))
        {
            await node.Server.StopAsync();
            node.Start();
            await _first.HealthyAsync();
        }
    }

    private Task LoseDiskAsync()
    {
        Node node = Any(_first.Nodes);
        Tell("lost disks", $"{node.Name} loses its disk and is replaced under its name");
        return _first.ReplaceAsync(node);
    }

    // A new node takes the place of the oldest member. Sometimes a member is killed while it joins.
    private async Task SucceedAsync()
    {
        (Node oldest, Node victim) = (_first.Nodes[0], Any(_first.Nodes));
        Tell("successions", $"{_first.Add().Name} joins in place of {oldest.Name}");
        if (_random.Next(2) == 0)
        {
            await run.PauseAsync(_random.Next(500));
            await KillAsync(victim);
        }
        await _first.HealthyAsync();
        await _first.RemoveAsync(oldest);
    }

    private void Tell(string kind, string text)
    {
        run.Count(kind);
        run.Say(text);
    }
}
