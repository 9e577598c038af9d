using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// The uploads of two groups end at different moments, around the move of a slot. The store must refuse to serve
/// without that slot, and a restore of both groups to an earlier time must have every key and a compacted topic.
/// </summary>
internal sealed class ShardedBucketScenario(Run run, Programs programs, BucketPrefix bucket) : IDisposable
{
    private const int Keys = 50;

    private readonly Cluster _home = new(run, programs, "ga", "Kvstore", replicas: 1);
    private readonly Cluster _other = new(run, programs, "gb", "Kvstore", replicas: 1);
    private readonly Server _logger = new(run, programs, "store-logger", "Logger", Node.HeapBytes);

    public async Task PlayAsync()
    {
        run.Say("a sharded store uploads its groups");
        await run.AllAsync(_home.StartAsync(), _other.StartAsync());
        await _home.ClientAsync("shards", "init", _home.Name);
        await _home.ClientAsync("shards", "join", _other.Name, _other.Servers);
        await _home.ClientAsync("shards", "wait", "-timeout", "50");
        _logger.Start(
        [
            "-shards", "-id", "log", "-logfolder", Path.Combine(run.Folder, "store-logger"),
            "-raft", programs.NewAddresses(2), "-hrecov", programs.NewAddresses(2), "-feed", programs.NewAddresses(2),
            "-join", _home.Nodes[0].Join, .. bucket.LoggerFlags,
        ]);
        await using (var store = new KeyValueStore(_home.Options with { Timeout = Run.Deadline }))
        {
            await Task.WhenAll(Enumerable.Range(0, Keys).Select(i => store.SetAsync($"key{i}", $"{i}").AsTask()));
            await ReadHistoryOfOtherGroupAsync(store);
        }
        var table = new TableLoad(run, _home, (await FindNameAsync("table", _other)).Name);
        await table.CreateAsync();
        (string key, int slot) = await FindNameAsync("key", _home);
        string beforeMove = $"{DateTimeOffset.UtcNow:O}";
        await _home.ClientAsync("shards", "move", $"{slot}", _other.Name);
        await _home.ClientAsync("shards", "wait", "-timeout", "50");
        await UploadedAsync();
        await _logger.KillAsync();

        run.Say($"the upload of {_other.Name} ends before it got the slot of {key}");
        await run.AllAsync(RestoreAsync(_home), RestoreAsync(_other, "-to", beforeMove));
        Output refusal =
            await programs.TryAsync("Client", "shards", "rebind", "-no-other-groups", "-servers", _home.Servers);
        Run.Expect(
            refusal.ExitCode != 0 && refusal.Errors.Contains("data would be lost") && refusal.Errors.Contains("-to"),
            $"the loss of slot {slot} is not refused with its cure: {refusal}");

        run.Say("both groups are restored to before the move");
        await run.AllAsync(RestoreAsync(_home, "-to", beforeMove), RestoreAsync(_other, "-to", beforeMove));
        await _home.ClientAsync("shards", "rebind", "-no-other-groups");
        await using var restored = new KeyValueStore(_home.Options with { Timeout = Run.Deadline });
        for (int i = 0; i < Keys; i++)
            Run.Expect(await restored.GetAsync<string>($"key{i}") == $"{i}", $"key{i} is lost");
        await table.PublishAsync(["restored", "restored"], valueBytes: 100);
        await table.CompactedAsync();
    }

    public void Dispose()
    {
        _home.Dispose();
        _other.Dispose();
    }

    private async Task ReadHistoryOfOtherGroupAsync(KeyValueStore store)
    {
        (string name, _) = await FindNameAsync("topic", _other);
        await store.Topic(name).PublishAsync("trimmed");
        await store.Topic(name).TrimAsync(TopicPosition.End);
        await run.UntilAsync(
            $"{_home.Name} serves the history of a topic of {_other.Name}",
            async () => await HistoryReaders.PageAsync(_home.Nodes[0].Http, 0, name) is [(0, "trimmed")]);
    }

    // A name that a group serves.
    private async Task<(string Name, int Slot)> FindNameAsync(string stem, Cluster group)
    {
        for (int i = 0; ; i++)
        {
            Output output = await _home.ClientAsync("shards", "where", $"{stem}{i}", "-o", "json");
            JsonNode place = JsonNode.Parse(output.Text)!;
            if ((string?)place["group"] == group.Name)
                return ($"{stem}{i}", (int)place["slot"]!);
        }
    }

    private async Task UploadedAsync()
    {
        foreach (Cluster group in (Cluster[])[_home, _other])
            await bucket.UploadedAsync(group, _logger);
    }

    private async Task RestoreAsync(Cluster group, params string[] flags)
    {
        await group.Nodes[0].WipeAsync();
        await programs.RunAsync(
            "Client", ["restore", .. bucket.Arguments, "-group", group.Name, .. flags, .. group.Nodes[0].Identity]);
        await group.StartAsync();
    }
}
