using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// Hosted consumers with failing and slow handlers are added, killed, frozen and stopped, and their server is killed.
/// Each job must have its effects once, or be a dead letter once.
/// </summary>
/// <param name="run">The run.</param>
/// <param name="programs">Starts the consumers.</param>
/// <param name="home">The group of a sharded store that the consumers are given.</param>
/// <param name="group">Another one, with one replica, which gets the topic.</param>
internal sealed class ConsumerScenario(Run run, Programs programs, Cluster home, Cluster group)
{
    private const int BatchJobs = 20;

    // On a busy machine the consumers are slower than the producer, and must still finish in time.
    private const int BacklogJobsMax = 200;

    private readonly Random _random = run.RandomFor("consumers");
    private readonly List<Job> _jobs = [];
    private readonly List<Task<string>> _printed = [];
    private string _topic = "jobs";
    private volatile bool _isEnding;

    public async Task PlayAsync()
    {
        while (!(await home.ClientAsync("shards", "where", _topic)).Text.Contains($"group {group.Name}"))
            _topic += "s";
        Server[] workers = [.. Enumerable.Range(0, 2).Select(
            i => new Server(run, programs, $"worker{i}", Environment.ProcessPath!, 0))];
        Start(workers[0]);
        // The group has a single replica, so a request may have to wait for the start of its process.
        await using var store = new KeyValueStore(home.Options with { Timeout = Run.WaitMax });
        TopicClient topic = store.Topic(_topic);
        await topic.CreateAsync(new TopicOptions { Partitions = 4 });
        Task publishing = run.Spawn("the jobs", () => PublishAsync(topic));
        await ProgressAsync(topic, members: 1);
        do
        {
            (Server old, Server added) = workers[0].IsRunning ? (workers[0], workers[1]) : (workers[1], workers[0]);
            run.Say("a consumer is added, one is frozen, and their server is killed");
            Start(added);
            await ProgressAsync(topic, members: 2);
            Server frozen = workers[_random.Next(2)];
            frozen.Freeze();
            await ProgressAsync(topic, members: 1);
            frozen.Thaw();
            await group.Nodes[0].Server.KillAsync();
            group.Nodes[0].Start();
            await ProgressAsync(topic, members: 2);
            run.Say("a consumer is killed");
            await old.KillAsync();
            await ProgressAsync(topic, members: 1);
            run.Count("rounds of faults of consumers");
        }
        while (run.Now < run.Time);
        _isEnding = true;
        await run.AllAsync(publishing);
        await run.UntilAsync("all jobs are committed", async () => await DescribeAsync(topic) is { Lag: 0 });
        await workers.First(worker => worker.IsRunning).StopAsync();
        Run.Expect(await DescribeAsync(topic) is { Members: 0 }, "a consumer that was stopped is still a member");
        await VerifyAsync(store);
        await ReplayAsync(store);
    }

    private static async Task<ConsumerDescription?> DescribeAsync(TopicClient topic) =>
        (await topic.DescribeAsync())!.Consumers is [var consumer] ? consumer : null;

    private static Task<List<ReceivedMessage<T>>> ReadAsync<T>(KeyValueStore store, string topic) =>
        store.Topic(topic).ReadAsync<T>(TopicPosition.At(0), new() { StopAtEnd = true }).ToListAsync().AsTask();

    private void Start(Server worker)
    {
        worker.Start([typeof(JobHandler).Assembly.Location, "consume", home.Servers, _topic]);
        _printed.Add(worker.Text);
    }

    // Until the consumer has so many members, and then each partition has had a commit.
    private async Task ProgressAsync(TopicClient topic, int members)
    {
        ConsumerDescription? before = null;
        await run.UntilAsync($"the consumer has {members} members", async () =>
            (before = await DescribeAsync(topic))?.Members == members);
        await run.UntilAsync("each partition of the jobs advances", async () =>
            (await DescribeAsync(topic))!.Offsets.Zip(before!.Offsets).All(pair => pair.First > pair.Second));
    }

    private async Task PublishAsync(TopicClient topic)
    {
        Random random = run.RandomFor("jobs");
        JobKind[] kinds = Enum.GetValues<JobKind>();
        for (; !_isEnding; await run.PauseAsync(500))
        {
            if (await DescribeAsync(topic) is { Lag: > BacklogJobsMax })
                continue;
            // One of each kind, and plain ones.
            Job[] batch = [.. Enumerable.Range(0, BatchJobs).Select(
                i => new Job(_topic, _jobs.Count + i, i < kinds.Length ? kinds[i] : JobKind.Plain))];
            _jobs.AddRange(batch);
            await Task.WhenAll(batch.Select(job => topic.PublishAsync<object>(
                job.Kind == JobKind.Malformed ? "{" : job, new()
                {
                    Key = $"{random.Next(16)}",
                    Headers = new Dictionary<string, string> { ["n"] = $"{job.Number}" },
                })));
        }
    }

    private async Task VerifyAsync(KeyValueStore store)
    {
        List<ReceivedMessage<int>> done = await ReadAsync<int>(store, JobHandler.DoneOf(_topic));
        ILookup<int, ReceivedMessage<int>> effects = done.ToLookup(one => one.Value);
        ILookup<string, ReceivedMessage<byte[]>> dead =
            (await ReadAsync<byte[]>(store, $"{{{_topic}}}.workers.dead")).ToLookup(one => one.Headers["n"]);
        HashSet<string> printed = [.. (await Task.WhenAll(_printed)).SelectMany(text => text.Split('\n'))];
        foreach (Job job in _jobs)
        {
            (int Effects, int Letters) found = (effects[job.Number].Count(), dead[$"{job.Number}"].Count());
            bool holds = job.Kind switch
            {
                JobKind.WithoutEffects => found is (0, 0) && printed.Contains($"{job.Number}"),
                JobKind.Flaky => found is (1, 0) or (0, 1),
                >= JobKind.Failing => found is (0, 1),
                _ => found is (1, 0),
            };
            Run.Expect(holds, $"{job} has had its effects {found.Effects} times, and has {found.Letters} dead letters");
        }
        foreach (IGrouping<string?, int> own in done.GroupBy(one => one.Key, one => one.Value))
            Run.Expect(own.SequenceEqual(own.Order()), $"the jobs with the key {own.Key} were done out of order");
        int? count = await store.GetAsync<int?>(JobHandler.DoneOf(_topic));
        Run.Expect(count == done.Count, $"{done.Count} jobs are done, and their counter is {count}");
        run.Say($"  of {_jobs.Count} jobs, {done.Count} had their effects once, and {dead.Count} are dead letters");
    }

    // It needs the right to write to both topics, and no other.
    private async Task ReplayAsync(KeyValueStore store)
    {
        string[] replay = ["consumer", "replay", _topic, "workers", "-servers", home.Servers, "-timeout", "30"];
        if (programs.Keys is not null)
        {
            foreach (string key in (string[])["reader", "limited"])
            {
                Output refused = await programs.TryAsync("Client", [.. replay, "-as", key]);
                Run.Expect(
                    refused.ExitCode != 0 && refused.Errors.Contains($"key of {key}"),
                    $"a replay as {key} ends with {refused}");
            }
            replay = [.. replay, "-as", "replayer"];
        }
        List<ReceivedMessage<byte[]>> dead = await ReadAsync<byte[]>(store, $"{{{_topic}}}.workers.dead");
        await programs.RunAsync("Client", replay);
        int[] counts =
            [.. (await ReadAsync<byte[]>(store, _topic)).CountBy(one => one.Headers["n"]).Select(n => n.Value)];
        Run.Expect(
            counts.Count(count => count == 2) == dead.Count && counts.Max() == 2,
            $"a replay of {dead.Count} dead letters has published {counts.Sum() - _jobs.Count} messages");
    }
}
