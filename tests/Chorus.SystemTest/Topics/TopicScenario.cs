using Chorus.Common.Client;
using Chorus.Examples.Orders;

namespace Chorus.SystemTest;

/// <summary>
/// The order pipeline under faults, beside a compacted topic and a small one whose history only the Logger keeps. Then
/// backup and restore. The orders and the small topic are compressed; the invoices are not.
/// </summary>
/// <remarks>
/// The processes of the pipeline are killed, all members are replaced, and message files are damaged or hang. Each
/// acknowledged order must be in its topic once and in order, and be billed once. The compacted topic also loses
/// its blocks, and meets slow disks. Its passes must go on, and every replica must serve the table of a model.
/// </remarks>
internal sealed class TopicScenario(Run run, World world)
{
    private const string Small = "readings";
    private const int ReadingBytes = 20_000;

    private readonly Cluster _cluster = world.Kv;
    private readonly TableLoad _table = new(run, world.Kv);
    private volatile bool _isEnding;

    public async Task PlayAsync()
    {
        var logger = new LateLogger(run, world.Programs, [_cluster]);
        var pipeline = new Pipeline(run, world.Programs, _cluster);
        await _cluster.StartAsync();
        logger.Start();
        await _table.CreateAsync();
        var tableFaults = new TableFaults(run, _cluster, _table, await TableFiles.FindAsync(run, _cluster));
        _table.Start();
        await using var store = new KeyValueStore(_cluster.Options);
        await _cluster.ClientAsync(
            "topic", "create", Shop.Orders, "-partitions", "4", "-size", "64M", "-compression", "zstd");
        await _cluster.ClientAsync("topic", "create", Small, "-size", "1M", "-compression", "zstd");
        Array.ForEach(pipeline.Billers, pipeline.Start);
        Task placing = run.Spawn("the producer", () => pipeline.PlaceAsync(store));
        Task<int> readings = PublishReadingsAsync(store);
        await CutLogAsync();
        run.Say("the log is cut");

        var faults = new TopicFaults(run, world.Programs, _cluster, pipeline, logger);
        foreach ((string name, Func<Task> play) in faults.Schedule(tableFaults.All))
        {
            run.Say(name);
            await play();
            await _cluster.HealthyAsync();
            await _table.VerifyAsync(_cluster);
            run.Count(name);
        }
        pipeline.EndPlacing();
        _isEnding = true;
        await run.AllAsync(placing, readings, _table.StopAsync());
        run.Say("verifying");
        await pipeline.VerifyAsync(store);
        await VerifyReadingsAsync(store, await readings, hasLogger: true);
        await _table.CompactedAsync();
        await _table.TombstoneExpiredAsync();
        await logger.VerifyAsync();
        await _cluster.ClientAsync("status", "-check");

        run.Say("backup and restore");
        await Task.WhenAll(pipeline.Billers.Select(biller => biller.KillAsync()).Append(logger.Server.StopAsync()));
        await RestoreAsync((await store.Topic(Shop.Orders).DescribeAsync())!.Id, pipeline, await readings);
        await run.AllAsync(_cluster.Nodes.Select(node => node.Server.StopAsync()));
    }

    // New members must then get the messages from files, since the log no longer has them.
    private async Task CutLogAsync()
    {
        await using var kv = new KvClient(_cluster.Options);
        byte[] value = new byte[32 << 10];
        await run.UntilAsync("all replicas have cut their logs", async () =>
        {
            await Task.WhenAll(Enumerable.Range(0, 32).Select(_ => kv.SetAsync("ballast", value, run.Stop).AsTask()));
            return !_cluster.Nodes.Any(node => File.Exists(Path.Combine(node.Data, "segment-0000000000000001.log")));
        });
    }

    // Slowly, so that the replicas keep each message for longer than the Logger is ever down.
    private async Task<int> PublishReadingsAsync(KeyValueStore store)
    {
        int count = 0;
        for (; !_isEnding || count * ReadingBytes < 2 << 20; await run.PauseAsync(_isEnding ? 10 : 1000))
        {
            try
            {
                var options = new PublishOptions { Producer = "sensor", Sequence = count + 1 };
                await store.Topic(Small).PublishAsync(Padding.Add($"{count}", ReadingBytes), options, run.Stop);
                count++;
            }
            catch (ChorusClientException)
            {
                run.Count("publishes that were repeated");
            }
        }
        return count;
    }

    private static async Task VerifyReadingsAsync(KeyValueStore store, int count, bool hasLogger)
    {
        PartitionDescription kept = (await store.Topic(Small).DescribeAsync())!.Partitions[0];
        Run.Expect(kept.First > 0, $"{Small} was never trimmed");
        Run.Expect(kept.Bytes < (kept.End - kept.First) * ReadingBytes, $"{Small} is not compressed");
        int from = hasLogger ? 0 : (int)kept.First;
        List<string> all = await store.Topic(Small)
            .ReadAsync<string>(TopicPosition.At(from), new() { StopAtEnd = true })
            .Select(message => Padding.Remove(message.Value)).ToListAsync();
        Run.Expect(
            all.SequenceEqual(Enumerable.Range(from, count - from).Select(number => $"{number}")),
            $"Logger and replicas serve {all.Count} readings instead of {count - from}, or others");
    }

    private async Task RestoreAsync(ulong idBefore, Pipeline pipeline, int readings)
    {
        string backup = Path.Combine(run.Folder, "backup");
        await _cluster.ClientAsync("backup", "-out", backup);
        await _cluster.RestoreAsync(backup);
        await using var store = new KeyValueStore(_cluster.Options);
        Run.Expect(
            (await store.Topic(Shop.Orders).DescribeAsync())!.Id != idBefore, "a restored topic has kept its id");
        await pipeline.VerifyAsync(store);
        await VerifyReadingsAsync(store, readings, hasLogger: false);
        await _table.VerifyAsync(_cluster);
        await _table.PublishAsync(["restored", "restored"], valueBytes: 100);
        await _table.CompactedAsync();
    }
}
