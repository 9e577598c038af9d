using System.Text.Json.Nodes;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>What a Logger and its bucket do with a compacted topic and its hidden companion.</summary>
internal sealed class TableInBucket(
    Run run, Programs programs, Cluster cluster, BucketPrefix prefix, TableLoad table, TableFiles files)
{
    // A block has room for one such value.
    private const int LargeBytes = 150_000;

    /// <summary>Under <c>-bucket-keep</c>, old blocks go.</summary>
    public async Task PruneAsync(Func<Task> startRetention)
    {
        run.Say("the bucket's retention deletes old blocks");
        table.Start();
        await run.UntilAsync("the bucket has blocks", async () => await ObjectsAsync(files.Blocks) is not []);
        string[] blocks = await ObjectsAsync(files.Blocks);
        await startRetention();
        await run.UntilClearAsync(
            "the bucket's old blocks are gone",
            async () => (await ObjectsAsync(files.Blocks)).Intersect(blocks).FirstOrDefault());
        await table.StopAsync();
        await table.CompactedAsync();
    }

    /// <summary>The Logger shows the topic with its history, but not the companion, and reports no loss.</summary>
    public async Task VerifyLoggerAsync(string http, string kafka)
    {
        await cluster.ClientAsync("status", "-check");
        using IAdminClient admin = new AdminClientBuilder(new AdminClientConfig { BootstrapServers = kafka })
            .SetLogHandler((_, _) => { }).Build();
        string[] lists =
        [
            string.Join(' ', admin.GetMetadata(Run.Deadline).Topics.Select(one => one.Topic)),
            (await cluster.ClientAsync("topic", "list")).Text,
        ];
        foreach (string list in lists)
            Run.Expect(list.Contains(table.Topic) && !list.Contains($"{table.Topic}#"), $"the topics are: {list}");
        await run.UntilAsync(
            "the Logger serves the first message, which compaction has removed",
            async () => (await Web.SendAsync(
                HttpMethod.Get, $"http://{http}/topic/{table.Topic}/messages?partition=0&from=0&limit=1"))
                .Body.Contains("\"offset\":0"));
    }

    /// <summary>A cluster that is restored to the middle of a pass has the whole table, and ends the pass.</summary>
    public async Task RestoreWithinPassAsync(Server logger)
    {
        ulong before = (await cluster.LeaderStatusAsync()).CommitIndex;
        await table.PublishAsync(["large0", "large1", "large2", "large3"], LargeBytes);
        // The last step removes the first of these, so only a resumed pass can.
        await table.PublishAsync(["twice", "twice"], valueBytes: 100);
        await table.CompactedAsync();
        await prefix.UploadedAsync(cluster, logger);
        ulong index = await FindStepWithinPassAsync(before);
        run.Say($"a restore to index {index}, in the middle of a pass");
        using var drill = new Cluster(run, programs, "drill", "Kvstore", replicas: 1);
        Node node = drill.Nodes[0];
        string[] point = ["-cluster", $"{await ClusterIdAsync()}", "-to", $"{index}"];
        await programs.RunAsync("Client", ["restore", .. prefix.Arguments, .. point, .. node.Identity]);
        await drill.StartAsync();
        await table.CompactedAsync(drill);
        await node.Server.StopAsync();
    }

    public async Task EraseAsync(string loggerFolder)
    {
        run.Say("the compacted topic is erased");
        async Task<string[]> CopiesAsync(string id) => [.. TableFiles.In(loggerFolder, id), .. await ObjectsAsync(id)];
        Run.Expect(
            TableFiles.In(loggerFolder, files.Blocks) is not [] && await ObjectsAsync(files.Blocks) is not [],
            "Logger and bucket do not both have blocks");
        await cluster.ClientAsync("topic", "delete", table.Topic);
        await programs.RunAsync("Client", "topic", "erase", table.Topic, "-servers", cluster.Servers);
        string[] left = [.. await CopiesAsync(files.Originals), .. await CopiesAsync(files.Blocks)];
        Run.Expect(left is [], $"topic erase has left {string.Join(", ", left)}");
        await cluster.ClientAsync("status", "-check");
    }

    // The last step but one of the last pass.
    private async Task<ulong> FindStepWithinPassAsync(ulong after)
    {
        string dump = await programs.RunAsync(
            "Logger", "dump", (await cluster.LeaderAsync()).Data, "-from", $"{after}", "-key", table.Topic);
        (ulong Index, long Until)[] steps =
        [
            .. from line in dump.Split('\n', StringSplitOptions.RemoveEmptyEntries)
               let record = JsonNode.Parse(line)!
               let step = record["topic_steps"]![0]!
               where (string?)step["step"] == "keep" && (int?)step["partition"] == 0
               select ((ulong)record["index"]!, (long)step["until"]!),
        ];
        Run.Expect(steps is [.., var one, var next] && one.Until < next.Until, "the last pass had only one step");
        return steps[^2].Index;
    }

    private async Task<Guid> ClusterIdAsync() => new((await cluster.LeaderStatusAsync()).ClusterId.Span);

    private async Task<string[]> ObjectsAsync(string beginning) =>
        [.. (await prefix.ListAsync($"{await ClusterIdAsync()}/topics")).Where(name => name.StartsWith(beginning))];
}
