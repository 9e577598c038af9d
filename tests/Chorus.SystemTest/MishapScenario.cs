using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// Ordinary mishaps must lose no message: all machines sleep for a night, the first node starts without its volume,
/// and all clocks step too far to be followed.
/// </summary>
/// <remarks>
/// The first date after the sleep must be right, and the other two mishaps must be reported.
/// </remarks>
internal sealed class MishapScenario(Run run, Programs programs, Cluster cluster)
{
    private const string Topic = "events";

    private static readonly TimeSpan Night = TimeSpan.FromHours(10);

    private int _published;

    public async Task PlayAsync()
    {
        if (Programs.FakeTime is not null)
        {
            programs.ClockFile = Path.Combine(run.Folder, "clock");
            SetClocks(TimeSpan.Zero);
        }
        await cluster.StartAsync();
        await cluster.ClientAsync("topic", "create", Topic, "-age", "1h");
        await PublishAndReadAllAsync(cluster.Nodes);
        await LoseVolumeAsync();
        if (programs.ClockFile is null)
        {
            run.Say("the clocks are skipped, because libfaketime is missing");
        }
        else
        {
            await SleepAsync();
            await LagAsync();
        }
        await cluster.EqualAsync();
    }

    private async Task LoseVolumeAsync()
    {
        run.Say("the first node starts without its volume");
        Node first = cluster.Nodes[0];
        Node[] holders = cluster.Nodes[1..];
        string volume = $"{first.Data}.detached";
        await Task.WhenAll(cluster.Nodes.Select(node => node.Server.KillAsync()));
        Directory.Move(first.Data, volume);
        first.Start();
        await cluster.LeaderAsync();
        foreach (Node holder in holders)
            holder.Start("-join", first.Join);
        await run.UntilClearAsync("the empty node reports the others", async () =>
        {
            string text = (await programs.TryAsync("Client", "doctor", "-servers", first.Port, "-o", "json")).Text;
            return text.Contains("other_cluster_calls") ? null : text;
        });
        await first.WipeAsync();
        await PublishAndReadAllAsync(holders);

        Directory.Move(volume, first.Data);
        first.Start();
        await cluster.HealthyAsync();
    }

    private async Task SleepAsync()
    {
        run.Say("all machines sleep for a night");
        Array.ForEach(cluster.Nodes, node => node.Server.Freeze());
        SetClocks(Night);
        Array.ForEach(cluster.Nodes, node => node.Server.Thaw());

        DateTimeOffset written = await PublishAndReadAllAsync(cluster.Nodes);
        TimeSpan lag = DateTimeOffset.UtcNow + Night - written;
        Run.Expect(lag.Duration() < TimeSpan.FromMinutes(10), $"the first message after the sleep is {lag} old");
        Run.Expect(!await ReportsLagAsync(await cluster.LeaderAsync()), "HTTP reports a lag after the sleep");
    }

    private async Task LagAsync()
    {
        run.Say("all clocks step ahead by five days");
        SetClocks(TimeSpan.FromDays(5));
        await run.UntilAsync("HTTP reports the lag", () => ReportsLagAsync(cluster.Nodes[0]));
        await PublishAndReadAllAsync(cluster.Nodes);
    }

    private static async Task<bool> ReportsLagAsync(Node node)
    {
        string scheme = PortAccess.Token is null ? "http" : "https";
        using HttpResponseMessage response = await Web.Client.GetAsync($"{scheme}://{node.Http}/readyz");
        return response.Headers.Contains("X-Chorus-Log-Lag");
    }

    // By a rename, because the servers read the file at any time.
    private void SetClocks(TimeSpan ahead)
    {
        string next = $"{programs.ClockFile}.next";
        File.WriteAllText(next, $"+{(long)ahead.TotalSeconds}\n");
        File.Move(next, programs.ClockFile!, overwrite: true);
    }

    // Returns the time of the new message.
    private async Task<DateTimeOffset> PublishAndReadAllAsync(Node[] nodes)
    {
        await using var store = new KeyValueStore(
            cluster.Options with { Servers = [.. nodes.Select(node => node.Port)], Timeout = Run.Deadline });
        await store.Topic(Topic).PublishAsync(_published++);
        var messages = await store.Topic(Topic).ReadAsync<int>(TopicPosition.Beginning, new() { StopAtEnd = true })
            .ToListAsync(run.Stop);
        int[] values = [.. messages.Select(message => message.Value)];
        Run.Expect(
            values.SequenceEqual(Enumerable.Range(0, _published)),
            $"of {_published} messages, the topic has {string.Join(' ', values)}");
        return messages[^1].Published;
    }
}
