using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>Disks and links that stay slow. The cluster must commit, name the cause, and survive a fail-over.</summary>
internal sealed class SlowFaults(Run run, Cluster cluster)
{
    /// <summary>Further work that must succeed, before and after the fail-over.</summary>
    public Func<Task> Meanwhile { get; init; } = () => Task.CompletedTask;

    public async Task SlowDisksAsync()
    {
        // The followers first: a leader whose disk alone is slow may leave.
        Node leader = await cluster.LeaderAsync();
        foreach (Node node in cluster.Nodes.OrderBy(node => node == leader))
            await cluster.ClientAsync("chaos", "slow-disk", "400", node.Name);
        await EndureAsync("its disk is slow", status => status.SlowFlushMicros > 0);
    }

    public async Task SlowLinksAsync()
    {
        string losses = Path.Combine(run.Folder, $"{cluster.Name}-losses");
        string delays = Path.Combine(run.Folder, $"{cluster.Name}-delays");
        await File.WriteAllLinesAsync(losses, Enumerable.Repeat("0 0 0", 3));
        await File.WriteAllLinesAsync(delays, Enumerable.Repeat("300 300 300", 3));
        await cluster.ClientAsync("chaos", "upload", losses, "-delay", delays);
        await EndureAsync("is slow: round trips", status => status.Members.Any(one => one.SlowRoundTripMicros > 0));
    }

    private async Task EndureAsync(string warning, Func<Status, bool> isShown)
    {
        await run.UntilAsync($"the leader of {cluster.Name} says '{warning}'", async () =>
            isShown(await cluster.LeaderStatusAsync())
            && (await cluster.LeaderAsync()).Server.Output.Contains(warning));
        await CommitsAsync();
        await cluster.FailOverAsync();
        await CommitsAsync();
        await cluster.ClientAsync("chaos", "heal");
    }

    private async Task CommitsAsync()
    {
        for (int i = 0; i < 3; i++)
        {
            ulong last = (await cluster.LeaderStatusAsync()).LastIndex;
            await run.UntilAsync(
                $"{cluster.Name} commits although it is slow",
                async () => (await cluster.LeaderStatusAsync()).CommitIndex > last);
        }
        await Meanwhile();
    }
}
