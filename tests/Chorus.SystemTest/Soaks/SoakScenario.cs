using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// The course of a soak: one kind of fault again and again, under a load that may use the whole machine. In the end no
/// acknowledged write is lost, and the states and logs of all replicas and Loggers are equal.
/// </summary>
internal sealed class SoakScenario(Run run, Programs programs, Soak soak)
{
    private readonly Cluster[] _clusters =
    [
        .. from number in Enumerable.Range(0, soak.Number("clusters"))
           select new Cluster(run, programs, $"c{number}n", soak["program"]),
    ];

    private readonly Store _model = new(run, hasSlots: false);
    private readonly Counters _counters = new(run, count: 1);

    private Cluster First => _clusters[0];

    public static async Task PlayAsync(Run run, Programs programs, Soak soak)
    {
        // The servers get their addresses when the scenario is created.
        if (soak.HasPartitions)
        {
            programs.Network = await Network.CreateAsync(
                programs, ["c0n0", "c0n1", "c0n2", LateLogger.NameOf(0), .. PartitionFaults.Subscribers]);
        }
        await new SoakScenario(run, programs, soak).PlayAsync();
    }

    private async Task PlayAsync()
    {
        run.Say($"the {soak.Name} soak with seed {run.Seed}");
        LateLogger[] loggers =
            [.. Enumerable.Range(0, soak.Number("loggers")).Select(i => new LateLogger(run, programs, _clusters, i))];
        await run.AllAsync(_clusters.Select(cluster => cluster.StartAsync()));
        Array.ForEach(loggers, logger => logger.Start());
        await run.AllAsync(loggers.Select(logger => logger.CaughtUpAsync()));
        await using var store = new KeyValueStore(First.Options with { Timeout = Run.Deadline });
        NumberedStream? stream = soak.HasStream ? await CreateStreamAsync(store) : null;
        ClientLoad[] loads = [.. _clusters.Select(cluster => ClientLoad.Writes(run, programs, cluster, soak))];
        if (soak.ChangesMembers)
            loads = [.. loads, History("index"), History("lease")];
        await run.AllAsync(loads.Select(load => load.StartAsync()));
        await using (Callers callers = new(run))
        {
            // Client load uses all slots of a DiskStorage.
            if (soak["program"] == "Kvstore")
                callers.AddForEachProtocol(_model, First);
            if (stream is not null)
                callers.Repeat("the stream", pauseMs: 50, () => stream.PublishAsync());
            if (soak.Name == "doors")
                await new DoorCounting(run, First, _counters).StartAsync(callers);
            await (soak.HasPartitions
                ? new PartitionFaults(run, programs, soak, First, loggers[0]).PlayAsync()
                : new SoakFaults(run, soak, _clusters, loggers).PlayAsync());
            if (soak.Name == "doors")
                await run.UntilAsync("each door has counted", () => DoorCounting.Counts.All(run.Counts.ContainsKey));
        }
        await run.AllAsync(loads.Select(load => load.EndAsync(soak.AllowsErrors)));
        if (soak.ChangesMembers)
        {
            // A client that dies leaves sessions with unacknowledged answers, which must be the same everywhere.
            await History("index", "killed").AbandonAsync();
            Run.Expect(
                First.Nodes.Any(node => Directory.EnumerateFiles(node.Data, "snapshot-*").Any()),
                "no snapshot was taken", Run.Failed);
        }

        run.Say("verifying");
        await run.AllAsync(_clusters.Select(cluster => cluster.EqualAsync()));
        await run.AllAsync([.. loads.Select(load => load.VerifyAsync()), VerifyModelAsync()]);
        if (stream is not null)
            await VerifyStreamAsync(stream);
        await run.AllAsync(loggers.Select(logger => logger.CaughtUpAsync(Run.Wrong)));
        await run.AllAsync(loggers.Select(logger => logger.VerifyAsync()));
        await run.AllAsync(loggers.Select(logger => logger.Server.StopAsync()));
        await run.AllAsync(_clusters.Select(cluster => VerifyLogsAsync(cluster, loggers)));
        Array.ForEach(_clusters, cluster => cluster.Dispose());
    }

    private ClientLoad History(string reads, string? name = null) =>
        ClientLoad.History(run, programs, First, soak, reads, $"history-{name ?? reads}");

    private async Task<NumberedStream> CreateStreamAsync(KeyValueStore store)
    {
        var stream = new NumberedStream(run, store, "stream");
        await stream.CreateAsync();
        return stream;
    }

    private async Task VerifyStreamAsync(NumberedStream stream)
    {
        await stream.VerifyAsync(First);
        foreach (Node node in First.Nodes)
        {
            // A repair from the others would hide that a kill has lost messages.
            Run.Expect(!node.Server.WholeOutput.Contains(LinkFaults.DamageReport), $"{node.Name} needed a repair");
            int linked = LinkedBatch.At(node, stream).Length;
            Run.Expect(linked > 0 || !OperatingSystem.IsLinux(), $"{node.Name} left no batch in its log", Run.Failed);
            run.Say($"{node.Name} serves all {stream.Count} messages, {linked} of them from segments of its log");
        }
    }

    private async Task VerifyModelAsync()
    {
        await _model.ReadAllAsync(First);
        await using var kv = new KvClient(First.Options with { Timeout = Run.Deadline });
        if (soak.Name == "doors")
            run.Say($"the counter is {await _counters.VerifyAsync(kv)}");
    }

    private async Task VerifyLogsAsync(Cluster cluster, LateLogger[] loggers)
    {
        foreach (Node node in cluster.Nodes)
            await node.Server.StopAsync();
        string[] logs = [.. cluster.Nodes.Select(node => node.Data), .. loggers.Select(one => one.FolderOf(cluster))];
        await programs.RunAsync("Logger", ["verify", .. logs]);
        // Each pair, because a replica may have cut the part of its log in which two others differ.
        for (int i = 0; i < logs.Length; i++)
        {
            foreach (string other in logs[..i])
                await programs.RunAsync("Logger", "diff", logs[i], other);
        }
        run.Say($"{logs.Length} logs of {cluster.Name} are intact and equal");
    }
}
