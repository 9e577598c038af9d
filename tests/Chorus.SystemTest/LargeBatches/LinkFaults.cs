using static Chorus.SystemTest.MessageFileFaults;

namespace Chorus.SystemTest;

/// <summary>What goes wrong with linked segments, and with the lists of the batches in them.</summary>
internal sealed class LinkFaults(Run run, Programs programs, Cluster cluster, MixedStreams streams)
{
    /// <summary>What a replica logs when it finds that it lacks messages.</summary>
    public const string DamageReport = "is damaged or missing";

    private const string RepairReport = "holds all messages again";

    private readonly Random _random = run.RandomFor("links");

    /// <summary>In this order, because a repair turns the batches into plain files.</summary>
    public (string Name, Func<Task> Play)[] All =>
    [
        ("damage a list of places", () => DamageAsync(ChangeList)),
        ("lose a list of places", () => LoseAsync(batch => batch.List)),
        ("damage a segment that the log has cut", () => DamageAsync(ChangeSegment)),
        ("lose a segment that the log has cut", () => LoseAsync(batch => batch.Segment)),
        ("damage the log before its snapshot", () => DamageLogAsync(node => node.StartKeepingLog())),
        ("damage the log after its snapshot", () => DamageLogAsync(node => node.StartWithoutSnapshots())),
    ];

    private void ChangeList(LinkedBatch batch) =>
        Change(batch.List, batch.ListPosition + _random.Next(LinkedBatch.EntryBytes));

    private void ChangeSegment(LinkedBatch batch) =>
        Change(batch.Segment, batch.SegmentPosition + _random.Next(batch.Bytes));

    private async Task DamageAsync(Action<LinkedBatch> damage)
    {
        Node node = cluster.Nodes[_random.Next(3)];
        await StopAndDamageAsync(node, await ChooseAsync(node, isInLog: false), damage);
        node.Start();
        await RepairedAsync(node);
    }

    // With the usual flags, a cut would remove the damaged record before any repair.
    private async Task DamageLogAsync(Action<Node> start)
    {
        Node node = cluster.Nodes[_random.Next(3)];
        await node.Server.StopAsync();
        start(node);
        await cluster.HealthyAsync();
        LinkedBatch batch = await ChooseAsync(node, isInLog: true, except: LinkedBatch.At(node));
        // Damage to the last records would look like a torn write.
        await streams.PublishAsync();
        await cluster.HealthyAsync();
        await StopAndDamageAsync(node, batch, ChangeSegment);
        start(node);
        await RepairedAsync(node);
        await node.Server.StopAsync();
        node.Start();
    }

    // After its next start, the node has the messages in no cache.
    private async Task StopAndDamageAsync(Node node, LinkedBatch batch, Action<LinkedBatch> damage)
    {
        await node.Server.StopAsync();
        damage(batch);
        Output found = await programs.TryAsync("Logger", "verify", node.Data);
        Run.Expect(found.ExitCode == 5, $"after damage to {batch}, Logger verify says {found}");
    }

    // Nothing reads the file, so the running node must notice by itself.
    private async Task LoseAsync(Func<LinkedBatch, string> fileOf)
    {
        Node node = cluster.Nodes[_random.Next(3)];
        string file = fileOf(await ChooseAsync(node, isInLog: false));
        int before = node.Server.Output.Length;
        File.Delete(file);
        await run.UntilAsync($"{node.Name} misses {file}", () => node.Server.Output[before..].Contains(DamageReport));
        await run.UntilAsync($"{node.Name} repairs {file}", () => node.Server.Output[before..].Contains(RepairReport));
        await RepairedAsync(node);
    }

    // Publishes until the node has such a batch. A segment has two names until the log cuts it.
    private async Task<LinkedBatch> ChooseAsync(Node node, bool isInLog, params LinkedBatch[] except)
    {
        LinkedBatch[] batches = [];
        await run.UntilAsync($"{node.Name} has a batch in such a segment", async () =>
        {
            await streams.PublishAsync();
            string segments = await programs.ToolAsync(
                "find", LinkedBatch.FolderOf(node), "-ignore_readdir_race", "-links", isInLog ? "2" : "1");
            batches = [.. LinkedBatch.At(node).Except(except).Where(batch => segments.Contains(batch.Segment))];
            return batches is not [];
        });
        return batches[_random.Next(batches.Length)];
    }

    // The node may serve from its cache, so its files are verified too.
    private async Task RepairedAsync(Node node)
    {
        await cluster.HealthyAsync();
        await streams.VerifyAsync(cluster, node);
        await programs.RepeatAsync("Logger", "verify", node.Data);
    }
}
