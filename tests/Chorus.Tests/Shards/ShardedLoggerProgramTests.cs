using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.Cluster;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Shards;

/// <summary>Loggers of a sharded store, and a store restored from one, each started from its command line.</summary>
public sealed class ShardedLoggerProgramTests : IDisposable
{
    // The home keeps the first half of the slots, and has no topic.
    private static readonly string Topic = Enumerable.Range(0, 100).Select(number => $"orders{number}")
        .First(name => ShardSlots.Of(Encoding.UTF8.GetBytes(name)) >= ShardSlots.Count / 2);

    private readonly ProgramRun _client = new() { Connect = ClusterAccess.Connect };
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly List<ProgramProcess> _processes = [];

    public void Dispose()
    {
        _processes.ForEach(process => process.Dispose());
        _http.Dispose();
        _client.Dispose();
    }

    [Fact]
    public async Task A_logger_follows_its_upstream_in_every_shard()
    {
        using RunningStore store = StartStore();
        Server near = StartLogger("near", store.Home.JoinAddress);
        await AwaitSourcesAsync(near, "near follows a, near-2 follows a");

        Server far = StartLogger("far", store.Home.JoinAddress, "-upstream", "near");
        await PublishAsync(store, "one");

        await AwaitSourcesAsync(far, "far follows near, far-2 follows near-2");
        await AwaitReplayAsync(far, "one");
    }

    [Fact]
    public async Task A_restored_shard_without_topics_serves_the_inherited_history_of_another()
    {
        using (RunningStore store = StartStore())
        {
            Server old = StartLogger("log", store.Home.JoinAddress);
            await AwaitSourcesAsync(old, "log follows a, log-2 follows a");
            await PublishAsync(store, "trimmed");
            store.Run("topic", "trim", Topic, "-before", "end");
            await PublishAsync(store, "kept");
            // By now the log has the trim too, because it lies before the second message.
            await AwaitReplayAsync(old, "trimmed", "kept");
            old.Process.Signal("TERM");
            Assert.Equal(ExitCodes.Ok, old.Process.AwaitExit());
        }
        Directory.Move(Folder("loggers"), Folder("old"));

        int[] home = FreePorts.Take(6);
        int[] other = FreePorts.Take(6);
        Server restored = await RestoreAsync("log", "n0", home);
        await RestoreAsync("log-2", "n1", other);
        Run("shards", "rebind", "b", $":{other[0]}", "-servers", $":{home[0]}", "-no-other-groups", "-timeout", "60");
        Server heir = StartLogger("log", $":{home[4]}");

        await AwaitReplayAsync(heir, "trimmed", "kept");
        await AwaitReplayAsync(restored, "trimmed", "kept");
    }

    private static RunningStore StartStore()
    {
        var store = new RunningStore();
        store.Init();
        store.Join("b");
        store.Wait();
        Assert.Contains("group b", store.Run("shards", "where", Topic));
        return store;
    }

    private static async Task PublishAsync(RunningStore store, string value)
    {
        await using var client = new KeyValueStore(Waiting.PatientOptions(store.Home.ClientAddress));
        await client.Topic(Topic).PublishAsync(value);
    }

    private Server StartLogger(string id, string join, params string[] flags) => Start(
        "Logger", FreePorts.Take(1)[0],
        [
            "-id", id, "-shards", "-join", join, "-logfolder", Folder("loggers"), "-raft", $":{FreePorts.TakeRow(2)}",
            "-hrecov", $":{FreePorts.TakeRow(2)}", "-feed", $":{FreePorts.TakeRow(2)}", .. flags,
        ]);

    // Starts the node with the line that the restore prints. Only the port for joins must be another.
    private async Task<Server> RestoreAsync(string recording, string id, int[] ports)
    {
        Run(
            "restore", $"old/{recording}", "-inherit", "-logfolder", "loggers", "-data", id, "-id", id,
            "-port", $":{ports[0]}", "-raft", $":{ports[1]}", "-hrecov", $":{ports[2]}", "-feed", $":{ports[3]}");
        const string Prefix = "start it: Kvstore ";
        string line = _client.Out.Split('\n').Single(one => one.StartsWith(Prefix, StringComparison.Ordinal));
        string flags = line[Prefix.Length..].Replace("-hjoin :13000", $"-hjoin :{ports[4]}");
        Server node = Start("Kvstore", ports[5], [.. ShellWords.Split(flags)[0]]);
        await Waiting.UntilAsync(async () => await GetAsync(node, "status") is not null, $"{id} runs");
        return node;
    }

    private Server Start(string program, int httpPort, string[] flags)
    {
        var process = new ProgramProcess(program);
        _processes.Add(process);
        process.Launch([.. flags, "-quiet", "-http", $":{httpPort}"]);
        return new Server(process, httpPort);
    }

    private Task AwaitSourcesAsync(Server logger, string expected) => Waiting.UntilAsync(
        async () =>
        {
            JsonArray recordings = (await GetAsync(logger, "status"))?["loggers"]?.AsArray() ?? [];
            return string.Join(", ", recordings.Select(one => $"{one!["id"]} follows {one["follows"]}")) == expected;
        },
        expected);

    private Task AwaitReplayAsync(Server server, params string[] values) => Waiting.UntilAsync(
        async () => await GetAsync(server, $"topic/{Topic}/messages?from=start") is { } page
            && page["messages"]!.AsArray().Select(message => (string?)message!["value"]).SequenceEqual(values),
        $"a replay from the start has {string.Join(" and ", values)}");

    private async Task<JsonNode?> GetAsync(Server server, string path)
    {
        try
        {
            return JsonNode.Parse(await _http.GetStringAsync($"http://127.0.0.1:{server.HttpPort}/{path}"));
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }

    private void Run(params string[] words) => Assert.True(_client.Run(words) == ExitCodes.Ok, _client.Error);

    private string Folder(string name) => Path.Combine(_client.Folder, name);

    private sealed record Server(ProgramProcess Process, int HttpPort);
}
