using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Tests.Fixtures;

namespace Chorus.SystemTest;

/// <summary>
/// Nobody changes a Logger's flags while it is away past the replicas' log, its disk fills, the replicas are replaced,
/// and its bucket is slow and loses objects. At random moments a copy of the bucket is restored, and must have all that
/// the Logger has claimed before.
/// </summary>
internal sealed class UnattendedScenario(Run run, World world) : IDisposable
{
    private const string Topic = "history";
    private const int MessageBytes = 500;

    private readonly MemoryS3 _bucket = new(run, world.Programs.NewAddress());
    private readonly Server _logger = new(run, world.Programs, "logger", "Logger", Node.HeapBytes);
    private readonly string[] _ports = [.. Enumerable.Range(0, 8).Select(_ => world.Programs.NewAddress())];

    // By each of these indexes, so many messages were acknowledged.
    private readonly ConcurrentQueue<(ulong Index, int Count)> _marks = new();

    // No claim can hold between a loss and the next audit.
    private readonly SemaphoreSlim _noUnseenLoss = new(1);
    private volatile bool _isBreaking = true;
    private volatile int _fillerBytes = 50_000;

    private Cluster Kv => world.Kv;

    private string Disk => Path.Combine(run.Folder, "logger");

    public static async Task PlayAsync(Run run, World world)
    {
        using var scenario = new UnattendedScenario(run, world);
        await scenario.PlayAsync();
    }

    public void Dispose()
    {
        _bucket.Dispose();
        _noUnseenLoss.Dispose();
    }

    private async Task PlayAsync()
    {
        foreach ((string name, string value) in SeaweedServer.Variables)
            Environment.SetEnvironmentVariable(name, value);
        _bucket.Start();
        await Kv.StartAsync();
        StartLogger();
        await RecoveredAsync();
        await Kv.ClientAsync("topic", "create", Topic, "-size", "1M");
        Task others = run.AllAsync(run.Spawn("the load", LoadAsync), run.Spawn("the drills", DrillAsync));
        Func<Task>[] faults = [StayAwayAsync, FillDiskAsync, ReplaceReplicasAsync, SlowBucketAsync, LoseObjectsAsync];
        Random random = run.RandomFor("faults");
        do
        {
            random.Shuffle(faults);
            foreach (Func<Task> fault in faults)
            {
                await fault();
                await RecoveredAsync();
            }
        }
        while (run.Now < run.Time);
        _isBreaking = false;
        await others;
        await RecoveredAsync();
        await RestoreCopyAsync();
        await run.UntilAsync("an idle cluster causes no puts", async () =>
        {
            long puts = _bucket.Puts;
            await AuditedAsync();
            return _bucket.Puts == puts;
        });
    }

    private void StartLogger() => _logger.Start(
        [.. LoggerFlags(Disk, Kv.Nodes[0], _ports[..4], "live"), "-bucket-base", "30s", "-bucket-keep", "30s"]);

    private string[] LoggerFlags(string folder, Node contact, string[] ports, string bucket) =>
    [
        "-id", "log", "-logfolder", folder, "-join", contact.Join, "-raft", ports[0], "-hrecov", ports[1],
        "-feed", ports[2], "-http", ports[3], "-bucket", $"s3://{bucket}", "-bucket-endpoint", _bucket.Endpoint,
        "-bucket-every", "200ms",
    ];

    private async Task LoadAsync()
    {
        await using var client = new ChorusClient(Kv.Options with { Timeout = Run.Deadline });
        var store = new KeyValueStore(client);
        for (int count = 0; _isBreaking;)
        {
            await Task.WhenAll(Enumerable.Range(count, 20)
                .Select(number => store.Topic(Topic).PublishAsync($"{number}".PadLeft(MessageBytes))));
            count += 20;
            await store.SetAsync("filler", new string('x', _fillerBytes));
            _marks.Enqueue(((await Kv.LeaderStatusAsync()).LastIndex, count));
            await run.PauseAsync(100);
        }
    }

    private async Task<ulong> ClaimAsync()
    {
        try
        {
            string metrics = await Web.Client.GetStringAsync($"http://{_ports[3]}/metrics");
            return metrics.Split('\n')
                .Where(line => line.StartsWith("chorus_bucket_restorable", StringComparison.Ordinal))
                .Select(line => ulong.Parse(line.Split(' ')[^1])).FirstOrDefault();
        }
        catch (Exception error) when (Web.IsConnectionFailure(error))
        {
            return 0;
        }
    }

    private async Task RecoveredAsync()
    {
        ulong commit = (await Kv.LeaderStatusAsync()).CommitIndex;
        await run.UntilClearAsync(
            $"the Logger claims index {commit}", async () => await ClaimAsync() >= commit ? null : _logger.Tail());
        await run.UntilClearAsync("status -check passes", CheckStatusAsync);
    }

    // Null if the check passes.
    private async Task<string?> CheckStatusAsync()
    {
        Output output = await world.Programs.TryAsync("Client", "status", "-check", "-servers", Kv.Servers);
        return output.ExitCode == 0 ? null : output.Errors;
    }

    private Task AuditedAsync()
    {
        long audits = _bucket.Audits;
        return run.UntilAsync("the Logger has audited its bucket", () => _bucket.Audits >= audits + 2);
    }

    private async Task StayAwayAsync()
    {
        run.Say("the Logger is away until the replicas have cut their logs, and they restart meanwhile");
        await _logger.KillAsync();
        string[] segments = [.. Kv.Nodes.SelectMany(node => Directory.GetFiles(node.Data, "segment-*.log"))];
        int usualBytes = _fillerBytes;
        _fillerBytes = 900_000;
        // Longer than the grace of a trimmed file.
        await run.PauseAsync(35_000);
        await run.UntilAsync("the logs are cut", () => !segments.Any(File.Exists));
        _fillerBytes = usualBytes;
        foreach (Node node in Kv.Nodes)
        {
            await node.Server.StopAsync();
            node.Start();
        }
        StartLogger();
        await run.UntilAsync(
            "status -check reports the gap", async () => (await CheckStatusAsync())?.Contains("accept-gap") == true);
        await Kv.ClientAsync("members", "accept-gap", "log");
        run.Count("absences");
    }

    // The ballast stays until the Logger has written more than was left.
    private async Task FillDiskAsync()
    {
        if (!File.Exists(Path.Combine(Disk, "small")))
        {
            run.Say("skipped: a full disk, because no small one could be mounted");
            return;
        }
        run.Say("the Logger's disk fills");
        string ballast = Path.Combine(Disk, "ballast");
        long bytes = new DriveInfo(Disk).AvailableFreeSpace - (80 << 20);
        File.OpenHandle(ballast, FileMode.Create, FileAccess.Write, preallocationSize: bytes).Dispose();
        int usualBytes = _fillerBytes;
        _fillerBytes = 900_000;
        for (int round = 0; round < 4; round++)
        {
            int writes = _marks.Count + 60;
            await run.UntilAsync("the load goes on", () => _marks.Count >= writes);
        }
        _fillerBytes = usualBytes;
        await RecoveredAsync();
        File.Delete(ballast);
        run.Count("full disks");
    }

    private async Task ReplaceReplicasAsync()
    {
        run.Say("all replicas are replaced");
        foreach (Node node in Kv.Nodes)
        {
            await Kv.ReplaceAsync(node);
            await Kv.HealthyAsync();
            run.Count("replaced replicas");
        }
    }

    private async Task SlowBucketAsync()
    {
        run.Say("the bucket is slow");
        _bucket.DelayMs = 1_500;
        await run.PauseAsync(20_000);
        _bucket.DelayMs = 0;
        run.Count("slow buckets");
    }

    // Of the messages it loses only the newest, of which there are other copies.
    private async Task LoseObjectsAsync()
    {
        run.Say("the bucket loses objects");
        Random random = run.RandomFor($"losses at {_marks.Count}");
        await _noUnseenLoss.WaitAsync(run.Stop);
        ILookup<bool, string> isMessages = _bucket.Keys.ToLookup(key => key.Contains("/topics/"));
        _bucket.Lose([.. isMessages[false].Where(_ => random.Next(2) == 0), .. isMessages[true].TakeLast(3)]);
        await AuditedAsync();
        await RecoveredAsync();
        _noUnseenLoss.Release();
        run.Count("losses");
    }

    private async Task DrillAsync()
    {
        Random random = run.RandomFor("drills");
        while (_isBreaking)
        {
            await run.PauseAsync(random.Next(2_000, 25_000));
            await RestoreCopyAsync();
        }
    }

    private async Task RestoreCopyAsync()
    {
        await _noUnseenLoss.WaitAsync(run.Stop);
        ulong claim = await ClaimAsync();
        _bucket.Copy();
        _noUnseenLoss.Release();
        int count = _marks.LastOrDefault(mark => mark.Index <= claim).Count;
        if (count == 0)
            return;
        var node = new Node(run, world.Programs, "drill", "Kvstore", []);
        var logger = new Server(run, world.Programs, "drill-logger", "Logger", Node.HeapBytes);
        string[] source = ["s3://copy", "-bucket-endpoint", _bucket.Endpoint, "-to", $"{claim}"];
        await world.Programs.RunAsync("Client", ["restore", .. source, "-inherit", .. node.Identity]);
        node.Start();
        logger.Start(LoggerFlags(node.Disk, node, _ports[4..], "copy"));
        int read = await ReadAsync(node);
        Run.Expect(read >= count, $"index {claim} was claimed, but its restore has {read} of {count} messages");
        await run.AllAsync(logger.KillAsync(), node.Server.KillAsync());
        Directory.Delete(node.Disk, recursive: true);
        run.Say($"index {claim} was restored with {read} messages");
        run.Count("restores");
    }

    private async Task<int> ReadAsync(Node node)
    {
        await using var client = new ChorusClient(new() { Servers = [node.Port], Timeout = Run.Deadline });
        var options = new ReadOptions { StopAtEnd = true };
        int count = 0;
        await foreach (var message in new KeyValueStore(client).Topic(Topic)
            .ReadAsync<string>(TopicPosition.At(0), options, run.Stop))
        {
            Run.Expect(int.Parse(message.Value!) == count, $"the restored message {count} is {message.Value!.Trim()}");
            count++;
        }
        return count;
    }
}
