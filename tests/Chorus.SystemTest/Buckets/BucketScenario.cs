using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Fixtures;

namespace Chorus.SystemTest;

/// <summary>
/// A Logger and its bucket are killed and frozen under load, and then all data directories are deleted. The restored
/// cluster must have the old digest, and all messages, also for readers that meet a frozen bucket or no Logger.
/// A compacted topic goes through all of it.
/// </summary>
/// <remarks>
/// The history is read by each protocol. The compacted topic is also pruned, restored to the middle of a pass, and
/// erased.
/// </remarks>
internal sealed class BucketScenario(Run run, World world)
{
    public const string Topic = "history";

    private const string LiveTopic = "live";
    private const int KeepBytes = 1 << 20;
    private const int MessageBytes = 10_000;
    private const int OutageMs = 7_000;
    private const int MessagesMin = 10 * KeepBytes / MessageBytes;

    private readonly Server _logger = new(run, world.Programs, "logger", "Logger", Node.HeapBytes);
    private readonly string[] _ports = [.. Enumerable.Range(0, 5).Select(_ => world.Programs.NewAddress())];
    private readonly List<string> _published = [];
    private readonly TableLoad _table = new(run, world.Kv);
    private SeaweedServer _bucket = null!;
    private ulong _topicId;

    private Cluster Kv => world.Kv;

    private string LoggerFolder => Path.Combine(run.Folder, "logger");

    private BucketPrefix Prefix => new(run, world.Programs, _bucket, "system");

    private HistoryReaders Readers => new(run, Kv, _published);

    public async Task PlayAsync()
    {
        foreach ((string name, string value) in SeaweedServer.Variables)
            Environment.SetEnvironmentVariable(name, value);
        int[] ports = [.. Enumerable.Range(0, 8).Select(_ => int.Parse(world.Programs.NewAddress().Split(':')[1]))];
        using SeaweedServer bucket = _bucket = new SeaweedServer(run.Root, Path.Combine(run.Folder, "bucket"), ports);
        await run.AllAsync(StartBucketAsync(), Kv.StartAsync());
        StartLogger();
        await _table.CreateAsync();
        TableFiles tableFiles = await TableFiles.FindAsync(run, Kv);
        await CreateTopicAsync();
        await BreakUnderLoadAsync();
        await _table.RenewPassesAsync();
        // The restore goes back to here, so the new cluster uses offsets again that the bucket has other messages for.
        await TrimAsync();
        Status restored = await Kv.LeaderStatusAsync();
        (int kept, int keptRows) = (_published.Count, _table.Count);
        await PublishAsync("abandoned", () => _published.Count < kept + 700);
        await _table.CompactedAsync();
        await TrimAsync();
        _published.RemoveRange(kept, _published.Count - kept);
        _table.Rewind(keptRows);
        await RestoreAsync(restored);
        await _table.VerifyAsync(Kv);
        await ReadWithoutLoggerAsync("readers meet a restored cluster that has no Logger yet");
        await PublishAsync("new", () => _published.Count < kept + 700);
        await TrimAsync();
        await _logger.KillAsync();
        await ReadWithoutLoggerAsync("readers meet a dead Logger");
        await ReadThroughOutagesAsync();
        await CheckTableAsync(new TableInBucket(run, world.Programs, Kv, Prefix, _table, tableFiles));
        await run.AllAsync([_logger.KillAsync(), .. Kv.Nodes.Select(node => node.Server.KillAsync())]);
        using var sharded = new ShardedBucketScenario(run, world.Programs, new(run, world.Programs, bucket, "shards"));
        await sharded.PlayAsync();
    }

    private Task StartBucketAsync()
    {
        _bucket.Start();
        return run.UntilAsync("the bucket runs", _bucket.TryPrepareAsync);
    }

    private async Task CreateTopicAsync()
    {
        await Kv.ClientAsync("topic", "create", Topic, "-size", "64M", "-compression", "zstd");
        await using var store = new KeyValueStore(Kv.Options);
        _topicId = (await store.Topic(Topic).DescribeAsync())!.Id;
    }

    private void StartLogger(params string[] more) => _logger.Start(
    [
        "-id", "log", "-logfolder", LoggerFolder, "-join", Kv.Nodes[0].Join, "-raft", _ports[0], "-hrecov", _ports[1],
        "-feed", _ports[2], "-http", _ports[3], "-kafka", _ports[4], "-keep", $"{KeepBytes}", .. Prefix.LoggerFlags,
        "-bucket-cache", "16M", .. more,
    ]);

    private async Task RestartLoggerAsync(params string[] more)
    {
        await _logger.StopAsync();
        StartLogger(more);
        await run.UntilClearAsync("the Logger is ready", () => Web.ObstacleAsync($"http://{_ports[3]}/readyz"));
    }

    private async Task CheckTableAsync(TableInBucket table)
    {
        await table.PruneAsync(() => RestartLoggerAsync("-bucket-keep", "1s"));
        // That retention would soon delete the log that the restore needs.
        await RestartLoggerAsync();
        await table.VerifyLoggerAsync(http: _ports[3], kafka: _ports[4]);
        await table.RestoreWithinPassAsync(_logger);
        await table.EraseAsync(Path.Combine(LoggerFolder, "log"));
    }

    private async Task BreakUnderLoadAsync()
    {
        bool isBreaking = true;
        Task load = run.Spawn(
            "the load", () => PublishAsync("old", () => isBreaking || _published.Count < MessagesMin));
        Func<Task>[] faults = [KillLoggerAsync, FreezeLoggerAsync, KillBucketAsync, FreezeBucketAsync];
        do
        {
            run.RandomFor($"faults at {_published.Count}").Shuffle(faults);
            foreach (Func<Task> fault in faults)
            {
                await run.PauseAsync(1_000);
                await fault();
            }
        }
        while (run.Now < run.Time);
        isBreaking = false;
        await load;
    }

    private async Task KillLoggerAsync()
    {
        run.Say("the Logger is killed");
        await _logger.KillAsync();
        StartLogger();
        await UploadedAsync();
    }

    private async Task FreezeLoggerAsync()
    {
        run.Say("the Logger is frozen");
        _logger.Freeze();
        await run.PauseAsync(2_000);
        _logger.Thaw();
    }

    private async Task KillBucketAsync()
    {
        run.Say("the bucket is killed");
        _bucket.Kill();
        await StartBucketAsync();
    }

    private async Task FreezeBucketAsync()
    {
        run.Say("the bucket is frozen");
        Server.Freeze(_bucket.Id);
        int before = _published.Count;
        foreach (string[] check in (string[][])[["status", "-check"], ["doctor"]])
        {
            await run.UntilAsync($"{check[0]} reports the bucket", async () =>
                await world.Programs.TryAsync("Client", [.. check, "-servers", Kv.Servers]) is { ExitCode: 4 } output
                && (output.Text + output.Errors).Contains("trouble with its bucket"));
        }
        Run.Expect(_published.Count > before, "a frozen bucket has stopped the writes");
        Server.Thaw(_bucket.Id);
    }

    private async Task PublishAsync(string era, Func<bool> goesOn)
    {
        await using var client = new ChorusClient(Kv.Options with { Timeout = Run.Deadline });
        var store = new KeyValueStore(client);
        _table.Start();
        while (goesOn())
        {
            string[] values = [.. Enumerable.Range(_published.Count, 10).Select(number => $"{era} {number}")];
            await Task.WhenAll(values.Select(value => store.Topic(Topic).PublishAsync(Padded(value))));
            await store.SetAsync($"key {_published.Count % 70}", values[0]);
            _published.AddRange(values);
            await run.PauseAsync(era == "old" ? 100 : 1);
        }
        await _table.StopAsync();
    }

    private static string Padded(string value) => Padding.Add(value, MessageBytes);

    // Leaves the messages only to the Logger, and most of them only to the bucket.
    private async Task TrimAsync()
    {
        await run.UntilClearAsync("the Logger has all messages", async () =>
            await Web.ObstacleAsync($"http://{_ports[3]}/readyz")
            ?? ((await HistoryReaders.PageAsync(_ports[3], _published.Count - 1)).Count == 1 ? null : _logger.Tail()));
        await Kv.ClientAsync("topic", "trim", Topic, "-before", $"{_published.Count - 1}");
        await Kv.EqualAsync();
        await UploadedAsync();
        await run.UntilAsync(
            "the Logger has removed its old messages",
            () => Directory.GetFiles(Path.Combine(LoggerFolder, "log", "topics"), $"{_topicId:x16}-*").Length == 1);
    }

    private Task UploadedAsync() => Prefix.UploadedAsync(Kv, _logger);

    private async Task RestoreAsync(Status state)
    {
        run.Say("all data directories are deleted");
        await Task.WhenAll([_logger.KillAsync(), .. Kv.Nodes.Select(node => node.WipeAsync())]);
        Directory.Delete(LoggerFolder, recursive: true);
        await world.Programs.RunAsync("Logger", ["verify", .. Prefix.Arguments, "-deep"]);
        string text = await world.Programs.RunAsync(
            "Client",
            ["restore", .. Prefix.Arguments, "-to", $"{state.AppliedIndex}", "-inherit", .. Kv.Nodes[0].Identity]);
        Run.Expect(text.Contains($"digest {state.Digest}"), $"the digest was {state.Digest}, but now: {text}");
        await Kv.StartAsync();
    }

    private async Task ReadWithoutLoggerAsync(string what)
    {
        run.Say(what);
        Task reading = Readers.ReadAtReplicasAsync();
        await run.PauseAsync(OutageMs);
        StartLogger();
        await reading;
    }

    // The Logger starts without its bucket, and later loses it again while its cache is empty.
    private async Task ReadThroughOutagesAsync()
    {
        await Kv.ClientAsync("topic", "create", LiveTopic, "-size", "1M");
        foreach (bool isListed in (bool[])[false, true])
        {
            run.Say(isListed ? "readers meet a frozen bucket" : "readers meet a Logger that cannot list its bucket");
            await _logger.StopAsync();
            if (!isListed)
                Server.Freeze(_bucket.Id);
            StartLogger();
            await run.UntilClearAsync("the Logger is ready", () => Web.ObstacleAsync($"http://{_ports[3]}/readyz"));
            if (isListed)
            {
                await run.UntilAsync(
                    "the Logger has listed its bucket",
                    async () => (await HistoryReaders.PageAsync(_ports[3], _published.Count - 1)).Count == 1);
                Server.Freeze(_bucket.Id);
            }
            Task reading = run.AllAsync(Readers.ReadAtReplicasAsync(), Readers.ReadAtLoggerAsync(_ports[3], _ports[4]));
            await run.AllAsync(run.PauseAsync(OutageMs), ReadLiveAsync(offset: isListed ? 1 : 0));
            Server.Thaw(_bucket.Id);
            await reading;
        }
        run.Say($"every reader got {_published.Count * (long)MessageBytes / KeepBytes} times the Logger's -keep");
    }

    // Readers that wait for the bucket hold up neither the Logger's archive nor other topics.
    private async Task ReadLiveAsync(long offset)
    {
        await Kv.ClientAsync("publish", LiveTopic, "news");
        await Readers.ReadBesideHistoryAsync(LiveTopic, offset);
        await run.UntilAsync(
            "the Logger serves a new message",
            async () => (await HistoryReaders.PageAsync(_ports[3], offset, LiveTopic)).Count == 1);
    }
}
