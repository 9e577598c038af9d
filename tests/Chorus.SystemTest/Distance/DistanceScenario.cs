using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// A Logger behind a slow link feeds a second one, and both have subscribers. The link is cut, the first Logger stalls
/// and is killed, and so are its sources. Publishes must go on, and both archives must end with the replicas' messages.
/// </summary>
/// <remarks>
/// With an earlier release, the replicas are mixed, and so is a chain of three Loggers. The seed decides which release
/// begins the chain, and the kills move the first Logger between the replicas.
/// </remarks>
internal sealed class DistanceScenario(Run run, Programs programs, Cluster cluster)
{
    private readonly List<InboxReader> _readers = [];
    private readonly List<FarLogger> _loggers = [];

    private FarLogger First => _loggers[0];

    public async Task PlayAsync()
    {
        FarRegion region = await FarRegion.CreateAsync(run, programs);
        await cluster.StartAsync();
        foreach (string address in cluster.Nodes.SelectMany(node => (string[])[node.Join, node.Transfer, node.Feed]))
            region.Import(address);
        await using var store = new KeyValueStore(cluster.Options with { Timeout = 3 * Run.Deadline });
        await store.Topic(Inbox.Topic).CreateAsync(new TopicOptions { Partitions = 64 });
        AddLogger(region, "far0");
        AddLogger(region, "far1", "-upstream", "far0");
        if (run.OldPrograms is not null)
            AddLogger(region, "far2", "-upstream", "far1");
        await run.AllAsync(PlayFaultsAsync(region, new Inbox(run, store)));
        List<string> expected = await ReadAllAsync(cluster.Nodes[0].Http);
        foreach (FarLogger logger in _loggers)
        {
            List<string> archived = await ReadAllAsync(logger.Http);
            Run.Expect(archived.SequenceEqual(expected), $"the archive of {logger.Server.Name} differs");
            await programs.RunAsync("Logger", "verify", Path.Combine(run.Folder, logger.Server.Name));
        }
        run.Say($"all archives have the {expected.Count} messages of the replicas");
    }

    private void AddLogger(FarRegion region, string name, params string[] flags)
    {
        string http = programs.NewAddress();
        bool isOld = (_loggers.Count + run.Seed) % 2 == 0;
        string program = isOld ? programs.OldPathOf("Logger") : programs.PathOf("Logger");
        var logger = new FarLogger(new Server(run, programs, name, "/usr/bin/env", Node.HeapBytes), http,
        [
            .. region.Enter, program, "-id", name, "-raft", programs.NewAddress(),
            "-hrecov", programs.NewAddress(), "-feed", programs.NewAddress(), "-join", cluster.Nodes[0].Join,
            "-logfolder", run.Folder, "-http", http, .. PortAccess.Flags, .. flags,
            .. programs.Keys is null ? [] : (string[])["-as", "log"],
        ]);
        region.Expose(http);
        logger.Server.Start(logger.Arguments);
        _loggers.Add(logger);
        _readers.Add(new InboxReader(run, user: _readers.Count, [http], ticket: null));
        _ = run.Spawn($"the subscriber at {name}", _readers[^1].ReadAsync);
    }

    private async Task PlayFaultsAsync(FarRegion region, Inbox inbox)
    {
        Task publishing = run.Spawn("the publisher", inbox.PublishAsync);
        await ReachAsync(10);
        (string Name, Func<Task> Strike)[] faults =
        [
            ("the link is cut", () => CutAsync(region, inbox)),
            ("the first Logger stalls", () => StallAsync(inbox)),
            ("the first Logger is killed", RestartLoggerAsync),
            ("each replica is killed in turn", () => RestartReplicasAsync(inbox)),
        ];
        Random random = run.RandomFor("faults");
        do
        {
            random.Shuffle(faults);
            foreach ((string name, Func<Task> strike) in faults)
            {
                run.Say(name);
                await strike();
                await ReachAsync(inbox.Rounds + 10);
            }
        }
        while (run.Now < run.Time);
        inbox.Finish();
        await publishing;
        await ReachAsync(inbox.Rounds);
        await cluster.HealthyAsync();
    }

    private async Task CutAsync(FarRegion region, Inbox inbox)
    {
        int[] outages = [.. _readers.Select(reader => reader.Outages)];
        region.IsCut = true;
        await PublishBacklogAsync(inbox);
        await run.UntilAsync(
            "all Loggers tell their subscribers that they are cut off",
            () => _readers.Zip(outages).All(one => one.First.Outages > one.Second));
        region.IsCut = false;
    }

    private async Task StallAsync(Inbox inbox)
    {
        First.Server.Freeze();
        await PublishBacklogAsync(inbox);
        First.Server.Thaw();
    }

    // More than a stream may have in flight, in batches that stay in the replicas' log.
    private async Task PublishBacklogAsync(Inbox inbox)
    {
        int rounds = inbox.Rounds + 25;
        inbox.PaddingBytes = 200_000;
        await run.UntilAsync("publishes go on without the Logger", () => inbox.Rounds >= rounds);
        inbox.PaddingBytes = 0;
    }

    private async Task RestartLoggerAsync()
    {
        await First.Server.KillAsync();
        First.Server.Start(First.Arguments);
    }

    private async Task RestartReplicasAsync(Inbox inbox)
    {
        foreach (Node node in cluster.Nodes)
        {
            await node.Server.KillAsync();
            await ReachAsync(inbox.Rounds + 3);
            node.Start();
            await cluster.HealthyAsync();
        }
    }

    private async Task ReachAsync(int rounds)
    {
        await run.UntilAsync($"the subscribers have {rounds} rounds", () => _readers.All(one => one.Rounds >= rounds));
        foreach (FarLogger logger in _loggers)
        {
            await run.UntilAsync($"{logger.Server.Name} has a stream", async () =>
                (await Web.SendAsync(HttpMethod.Get, $"https://{logger.Http}/metrics")).Body.Split('\n')
                .Any(line => line.StartsWith("chorus_archive_streaming") && line.EndsWith(" 1")));
        }
    }

    // Each with its partition, offset, time, key and value.
    private async Task<List<string>> ReadAllAsync(string server)
    {
        List<string> messages = [];
        string url = $"https://{server}/topic/{Uri.EscapeDataString(Inbox.Topic)}/messages";
        JsonNode? page = null;
        do
        {
            string from = (string?)page?["cursor"] ?? "start";
            await run.UntilClearAsync($"{server} serves a page", async () =>
            {
                var response = await Web.SendAsync(HttpMethod.Get, $"{url}?from={from}");
                page = (int)response.Status == 200 ? JsonNode.Parse(response.Body) : null;
                return page is null ? response.Body : null;
            });
            messages.AddRange(page!["messages"]!.AsArray().Select(message => message!.ToJsonString()));
        }
        while ((bool)page["more"]!);
        return [.. messages.Order(StringComparer.Ordinal)];
    }

    private sealed record FarLogger(Server Server, string Http, string[] Arguments);
}
