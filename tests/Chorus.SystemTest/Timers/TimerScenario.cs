using Chorus.Common.Client;
using Chorus.Tests.Fixtures;

namespace Chorus.SystemTest;

/// <summary>
/// Every acknowledged timer must fire exactly once and never early, while leaders fail, all nodes restart, a member is
/// new, a topic is full and a clock is wrong. Then the cluster is restored from a backup, and from a bucket.
/// </summary>
/// <remarks>
/// Timers are also replaced and cancelled, and no cancelled one may fire.
/// </remarks>
internal sealed class TimerScenario(Run run, Programs programs, Cluster cluster)
{
    private const string Distant = "distant";

    // Enough for several snapshots.
    private const int DistantCount = 3_000;

    private static readonly string Padding = new('x', 1_000);

    private readonly Random _random = run.RandomFor("faults");

    public async Task PlayAsync()
    {
        await cluster.StartAsync();
        await using (var client = new ChorusClient(cluster.Options with { Timeout = Run.Deadline }))
        {
            var store = new KeyValueStore(client);
            await SetDistantAsync(store);
            await PlayFaultsAsync(store);
            await ExpectDistantAsync(store);
        }
        await cluster.EqualAsync();
        await RestoreAsync();
    }

    private static async Task SetDistantAsync(KeyValueStore store)
    {
        TimerSchedule[] schedules =
            [TimerSchedule.After(TimeSpan.FromDays(30)), TimerSchedule.At(DateTimeOffset.UtcNow.AddDays(30))];
        for (int number = 0; number < DistantCount; number++)
            _ = store.Topic(Distant).ScheduleAsync(Padding, schedules[number % 2]);
        await store.FlushAsync();
    }

    private static async Task ExpectDistantAsync(KeyValueStore store)
    {
        int count = await store.Topic(Distant).ListTimersAsync().CountAsync(one => one.Data?.Length == Padding.Length);
        Run.Expect(count == DistantCount, $"{count} of {DistantCount} timers for next month are left");
    }

    private async Task PlayFaultsAsync(KeyValueStore store)
    {
        var load = new TimerLoad(run, cluster, store);
        Task setting = run.Spawn("the load", load.SetAsync);
        Task reading = run.Spawn("the reader", load.ReadAsync);
        await load.GoesOnAsync();
        (string Name, Func<Task> Strike)[] faults =
        [
            ("the leader is killed", cluster.FailOverAsync),
            ("the leader is frozen", () => cluster.FreezeLeaderAsync(2_000)),
            ("all nodes are killed", KillAllAsync),
            ("a new member leads", LeadByNewMemberAsync),
            ("a topic is full", () => FillTopicAsync(store, load)),
            ("the leader's clock is a year ahead", () => LeadByWrongClockAsync(TimeSpan.FromDays(365), load)),
            ("the leader's clock is an hour behind", () => LeadByWrongClockAsync(TimeSpan.FromHours(-1), load)),
        ];
        do
        {
            _random.Shuffle(faults);
            foreach ((string name, Func<Task> strike) in faults)
            {
                run.Say(name);
                await strike();
                await cluster.HealthyAsync();
                await load.GoesOnAsync();
            }
        }
        while (run.Now < run.Time);
        await load.FinishAsync(setting, reading);
        Run.Expect(run.Counts.ContainsKey("by HTTP"), "no timer was set by HTTP", Run.Failed);
    }

    private async Task KillAllAsync()
    {
        await Task.WhenAll(cluster.Nodes.Select(node => node.Server.KillAsync()));
        foreach (Node node in cluster.Nodes)
            node.Start();
    }

    private async Task LeadByNewMemberAsync()
    {
        Node node = await cluster.FollowerAsync(_random);
        await cluster.ReplaceAsync(node);
        await cluster.HealthyAsync();
        await cluster.ClientAsync("transfer-leader", node.Name);
    }

    private async Task LeadByWrongClockAsync(TimeSpan ahead, TimerLoad load)
    {
        if (Programs.FakeTime is null)
        {
            run.Say("  skipped, because libfaketime is missing");
            return;
        }
        Node node = await cluster.FollowerAsync(_random);
        await node.Server.KillAsync();
        programs.ClockAhead = ahead;
        node.Start();
        programs.ClockAhead = TimeSpan.Zero;
        await cluster.HealthyAsync();
        await cluster.ClientAsync("transfer-leader", node.Name);
        await run.UntilAsync(
            $"{node.Name} reports its wrong clock",
            async () => Math.Abs((await cluster.StatusAsync(node))?.ClockAheadMs ?? 0) > 60_000);
        await load.GoesOnAsync();
        await node.Server.KillAsync();
        node.Start();
    }

    // The timers are moved to an hour ago, so that the finding needs no wait.
    private async Task FillTopicAsync(KeyValueStore store, TimerLoad load)
    {
        const int Count = 50;
        TopicClient full = store.Topic($"full-{_random.Next()}");
        await full.CreateAsync(new TopicOptions { Bytes = 1 << 20, UntilConsumed = true });
        await SetAllAsync(DateTimeOffset.UtcNow.AddHours(1));
        await full.PublishAsync(new byte[600_000]);
        await full.PublishAsync(new byte[600_000]);
        await SetAllAsync(DateTimeOffset.UtcNow.AddHours(-1));
        await run.UntilClearAsync("doctor names the timer and the cause", async () =>
        {
            string text = (await programs.TryAsync("Client", "doctor", "-servers", cluster.Servers)).Text;
            return text.Contains($"timer f0 of topic {full.Name}") && text.Contains("topic is full") ? null : text;
        });
        await load.GoesOnAsync();
        Run.Expect(await full.DescribeAsync() is { Timers: Count }, "the full topic has not kept its timers");

        await full.TrimAsync(TopicPosition.End);
        await run.UntilAsync("the held timers fire", async () => await full.DescribeAsync() is { Timers: 0 });
        List<int> fired = await full.ReadAsync<int>(TopicPosition.At(2), new() { StopAtEnd = true })
            .Select(message => message.Value).ToListAsync(run.Stop);
        Run.Expect(fired.SequenceEqual(Enumerable.Range(0, Count)), $"they have fired as {string.Join(' ', fired)}");

        Task SetAllAsync(DateTimeOffset time) => Task.WhenAll(
            Enumerable.Range(0, Count).Select(one => full.ScheduleAsync(one, TimerSchedule.At(time), $"f{one}")));
    }

    private async Task RestoreAsync()
    {
        foreach ((string name, string value) in SeaweedServer.Variables)
            Environment.SetEnvironmentVariable(name, value);
        using var bucket = new MemoryS3(run, programs.NewAddress());
        bucket.Start();
        string[] source = ["s3://live", "-bucket-endpoint", bucket.Endpoint];
        string backup = Path.Combine(run.Folder, "backup");
        await cluster.ClientAsync("publish", "pulse", "x", "-cron", "* * * * * *", "-timer", "pulse");

        run.Say("a restore from a backup");
        await cluster.ClientAsync("backup", "-out", backup);
        await cluster.RestoreAsync(backup);
        await ExpectRestoredAsync();

        // The log of a restored cluster begins at a snapshot, so the bucket's base must have the timers.
        run.Say("a restore from a bucket");
        var logger = new Server(run, programs, "logger", "Logger", Node.HeapBytes);
        logger.Start(
        [
            "-id", "log", "-logfolder", Path.Combine(run.Folder, "logger"), "-join", cluster.Nodes[0].Join,
            "-raft", programs.NewAddress(), "-hrecov", programs.NewAddress(), "-feed", programs.NewAddress(),
            "-bucket", .. source, "-bucket-every", "200ms",
        ]);
        await BucketPrefix.UploadedAsync(run, programs, source, cluster, logger);
        await logger.KillAsync();
        await cluster.RestoreAsync(source);
        await ExpectRestoredAsync();
    }

    private async Task ExpectRestoredAsync()
    {
        await using var client = new ChorusClient(cluster.Options with { Timeout = Run.Deadline });
        var store = new KeyValueStore(client);
        await ExpectDistantAsync(store);
        long before = await PulsesAsync();
        await run.UntilAsync("the restored cron timer fires", async () => await PulsesAsync() > before);

        async Task<long> PulsesAsync() => (await store.Topic("pulse").DescribeAsync())!.Partitions[0].End;
    }
}
