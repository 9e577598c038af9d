using static Chorus.SystemTest.MessageFileFaults;

namespace Chorus.SystemTest;

/// <summary>What goes wrong with the blocks of a compacted topic, which hold the only copies of most keys.</summary>
internal sealed class TableFaults(Run run, Cluster cluster, TableLoad table, TableFiles files)
{
    private readonly Random _random = run.RandomFor("blocks");

    public (string Name, Func<Task> Play)[] All =>
    [
        ("damage a block that a reader needs", () => DamageAsync(node => table.VerifyAsync(cluster, node))),
        ("damage a block that a pass needs", () => DamageAsync(CompactAtAsync)),
        ("lose all blocks", LoseAsync),
        ("compact on slow disks", new SlowFaults(run, cluster) { Meanwhile = CompactAsync }.SlowDisksAsync),
    ];

    private async Task CompactAsync()
    {
        await table.RenewPassesAsync();
        await table.CompactedAsync();
    }

    // The load stops, or the next pass would replace the file. The node is down, so that no cache has the block.
    private async Task DamageAsync(Func<Node, Task> meet)
    {
        await table.StopAsync();
        await CompactAsync();
        Node node = cluster.Nodes[_random.Next(3)];
        string file = await SameBlocksAsync(node);
        await node.Server.StopAsync();
        Change(file, _random.Next(Read(file).Length));
        node.Start();
        await cluster.HealthyAsync();
        await meet(node);
        await SameBlocksAsync(node);
        table.Start();
    }

    // A new leader looks at every partition. Nobody reads until it has repaired the file.
    private async Task CompactAtAsync(Node node)
    {
        await cluster.ClientAsync("transfer-leader", node.Name);
        await table.PublishAsync(["twice", "twice"], valueBytes: 100);
        await SameBlocksAsync(node);
        await table.CompactedAsync();
    }

    private async Task LoseAsync()
    {
        Node node = await (_random.Next(2) == 0 ? cluster.LeaderAsync() : cluster.FollowerAsync(_random));
        Array.ForEach(TableFiles.In(node.Data, files.Blocks), File.Delete);
        await table.VerifyAsync(cluster, node);
        await CompactAsync();
        await SameBlocksAsync(node);
    }

    // Waits until a node has the same newest blocks of the first partition as the others, and returns their file.
    private async Task<string> SameBlocksAsync(Node node)
    {
        string? NewestAt(Node one) => TableFiles.In(one.Data, $"{files.Blocks}-00-").LastOrDefault();
        string? file = null;
        await run.UntilAsync($"{node.Name} has the same blocks as the others", () =>
            (file = NewestAt(node)) is not null && Read(file) is [_, ..] content
            && cluster.Nodes.All(other => NewestAt(other) is { } same && Read(same).SequenceEqual(content)));
        return file!;
    }
}
