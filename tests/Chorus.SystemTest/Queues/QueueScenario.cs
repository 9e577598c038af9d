using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// Workers of all three kinds share a consumer, while they and the leaders are killed and frozen. Each job must have
/// its effects once, or be a dead letter once.
/// </summary>
/// <remarks>
/// The workers run in .NET, in the shell and over HTTP, with limited keys. Some jobs fail or crash their worker.
/// One worker blocks its whole thread pool, and must lose no lease.
/// </remarks>
internal sealed class QueueScenario(Run run, Programs programs, Cluster cluster)
{
    private const int BatchJobs = 20;
    private const long LagMax = 300;
    private const int KilledCode = 128 + 9;

    // Longer than a lease.
    private const int FreezeMs = 3_000;

    private readonly Random _random = run.RandomFor("queues");
    private int _published;
    private volatile bool _isPublishing = true;
    private volatile bool _isSupervising = true;

    public async Task PlayAsync()
    {
        await cluster.StartAsync();
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        await StarveAsync(store);
        TopicClient topic = store.Topic(QueueJob.Topic);
        await topic.CreateAsync(new TopicOptions { Partitions = 2, Compression = TopicCompression.Zstd });
        Worker[] workers = MakeWorkers();
        Task supervising = run.AllAsync(workers.Select(SuperviseAsync));
        Task publishing = run.Spawn("the jobs", () => PublishAsync(topic));
        do
        {
            foreach (Worker worker in workers)
                await DisturbAsync(worker.Process, store);
            run.Count("rounds of faults of workers and leaders");
            await PauseAsync(store);
        }
        while (run.Now < run.Time);
        _isPublishing = false;
        await run.AllAsync(publishing);
        await run.UntilAsync("all jobs are finished", async () => await LagAsync(topic) == 0);
        _isSupervising = false;
        await supervising;
        await VerifyAsync(store);
        await PoisonAsync(store);
        await DeployAsync(store);
        await FailAsync(store);
        await cluster.EqualAsync();
    }

    private static async Task<long?> LagAsync(TopicClient topic) =>
        (await topic.DescribeAsync())?.Consumers is [var consumer] ? consumer.Lag : null;

    private static async Task<long> DoneAsync(KeyValueStore store) =>
        (await store.Topic(QueueJob.Done).DescribeAsync())?.Partitions[0].End ?? 0;

    private static ValueTask<Dictionary<string, long?>> AttemptsOfOpenJobsAsync(KeyValueStore store) =>
        store.Topic(QueueJob.Topic).ListJobsAsync(QueueJob.Consumer).Where(job => job.Status != JobStatus.Dead)
            .ToDictionaryAsync(job => $"{job.Partition}/{job.Offset}", job => job.Attempt);

    private static Task<List<ReceivedMessage<int>>> ReadAsync(KeyValueStore store, string topic) =>
        store.Topic(topic).ReadAsync<int>(TopicPosition.At(0), new() { StopAtEnd = true }).ToListAsync().AsTask();

    private Server Process(string name) => new(run, programs, name, Environment.ProcessPath!, 0);

    private Worker[] MakeWorkers()
    {
        string self = typeof(QueueScenario).Assembly.Location;
        string ports = string.Join(',', cluster.Nodes.Select(node => node.Http));
        string[] key = programs.Keys is null ? [] : ["-as", "limited"];
        string[] work =
        [
            "work", QueueJob.Topic, "-consumer", QueueJob.Consumer, "-parallel", "4", "-tries", $"{QueueJob.Tries}",
            "-retry-delay", "0.01", "-lease", $"{QueueJob.LeaseSeconds}", "-dead-letters", QueueJob.Dead, "-servers",
            cluster.Servers, .. key, "--", "sh", "-c", QueueJob.Script,
        ];
        return
        [
            new(Process("hosted"), [self, "work", cluster.Servers]),
            new(Process("http"), [self, "work-by-http", ports, PortAccess.Pem, PortAccess.Token ?? ""]),
            new(new Server(run, programs, "shell", "Client", 0), work),
        ];
    }

    private async Task StarveAsync(KeyValueStore store)
    {
        run.Say("a worker uses up its thread pool");
        TopicClient topic = store.Topic(StarvedWorker.Topic);
        await Task.WhenAll(Enumerable.Range(0, StarvedWorker.Jobs).Select(number => topic.PublishAsync(number)));
        Server worker = Process("starved");
        worker.Start([typeof(QueueScenario).Assembly.Location, "work-starved", cluster.Servers]);
        await run.UntilAsync("its jobs are finished", async () => await LagAsync(topic) == 0);
        await worker.StopAsync();
        string attempts = (await worker.Text).Replace("\n", "");
        Run.Expect(attempts == new string('1', StarvedWorker.Jobs), $"a starved worker has the attempts {attempts}");
    }

    private async Task SuperviseAsync(Worker worker)
    {
        Server process = worker.Process;
        process.Start(worker.Arguments, mayExit: true);
        for (; _isSupervising; await run.PauseAsync(100))
        {
            if (process.IsRunning)
                continue;
            Run.Expect(process.ExitCode == KilledCode, $"{process.Name} ends by itself:\n{process.Tail()}", Run.Failed);
            run.Count("workers that were killed or crashed");
            process.Start(worker.Arguments, mayExit: true);
        }
        await process.KillAsync();
    }

    private async Task DisturbAsync(Server worker, KeyValueStore store)
    {
        run.Say($"the {worker.Name} worker and the leader are frozen and killed");
        await ProgressAsync(store);
        worker.Freeze();
        await cluster.FreezeLeaderAsync(_random.Next(FreezeMs));
        await run.PauseAsync(FreezeMs);
        worker.Thaw();
        await cluster.HealthyAsync();
        await ProgressAsync(store);
        await worker.KillAsync();
        await cluster.FailOverAsync();
        await cluster.HealthyAsync();
    }

    private async Task<JsonNode> ConsumerAsync(string verb, string topic) => JsonNode.Parse(await programs.RunAsync(
        "Client", "consumer", verb, topic, QueueJob.Consumer, "-servers", cluster.Servers, "-timeout", "60", "-o",
        "json"))!;

    private async Task PauseAsync(KeyValueStore store)
    {
        run.Say("the queue is paused over a fail-over");
        await ConsumerAsync("pause", QueueJob.Topic);
        await run.UntilAsync(
            "no job runs", async () => (int)(await ConsumerAsync("list", QueueJob.Topic))["jobs"]!["running"]! == 0);
        Dictionary<string, long?> open = await AttemptsOfOpenJobsAsync(store);
        long before = await DoneAsync(store);
        await cluster.FailOverAsync();
        await cluster.HealthyAsync();
        long done = await DoneAsync(store) - before;
        Dictionary<string, long?> stillOpen = await AttemptsOfOpenJobsAsync(store);
        foreach ((string job, long? attempt) in stillOpen)
            Run.Expect(attempt <= open.GetValueOrDefault(job), $"a paused queue has handed out job {job}");
        // A job whose lease has ended does not count as running, but its worker may still acknowledge it.
        Run.Expect(done <= open.Count - stillOpen.Count, "a paused queue has done new jobs");
        await ConsumerAsync("resume", QueueJob.Topic);
        await ProgressAsync(store);
    }

    private async Task PoisonAsync(KeyValueStore store)
    {
        run.Say("a message crashes an ordered consumer");
        TopicClient topic = store.Topic(PoisonedWorker.Topic);
        await topic.CreateAsync(new TopicOptions { Partitions = 2 });
        for (int number = 0; number < PoisonedWorker.Messages; number++)
            await topic.PublishAsync(number, new() { Partition = number % 2 });
        Server worker = Process("poisoned");
        for (int crashes = 0; await LagAsync(topic) != 0; crashes++)
        {
            Run.Expect(crashes <= PoisonedWorker.CrashesMax, $"it has crashed {crashes} times");
            worker.Start([typeof(QueueScenario).Assembly.Location, "work-poisoned", cluster.Servers], mayExit: true);
            await run.UntilAsync("it crashes or is done", async () => !worker.IsRunning || await LagAsync(topic) == 0);
        }
        await worker.KillAsync();
        string name = $"{{{PoisonedWorker.Topic}}}.{QueueJob.Consumer}.dead";
        int[] dead = [.. (await ReadAsync(store, name)).Select(letter => letter.Value)];
        Run.Expect(dead is [PoisonedWorker.Poison], $"its dead letters are {string.Join(", ", dead)}");
    }

    private async Task FailAsync(KeyValueStore store)
    {
        run.Say("a delayed job keeps its error over a fail-over");
        TopicClient topic = store.Topic("failing");
        await topic.PublishAsync(0);
        Server worker = new(run, programs, "failing", "Client", 0);
        worker.Start(
        [
            "work", topic.Name, "-consumer", QueueJob.Consumer, "-retry-delay", "1h", "-servers", cluster.Servers,
            "--", "sh", "-c", "echo no route >&2; exit 1",
        ]);
        await run.UntilAsync(
            "the job is delayed",
            async () => await LagAsync(topic) is not null
                && await topic.ListJobsAsync(QueueJob.Consumer).AnyAsync(job => job.Status == JobStatus.Delayed));
        await worker.KillAsync();
        await cluster.FailOverAsync();
        await cluster.HealthyAsync();
        string? error = (await topic.ListJobsAsync(QueueJob.Consumer).SingleAsync()).Error;
        Run.Expect(error == "the command has ended with code 1: no route", $"its error is '{error}'");
    }

    private async Task DeployAsync(KeyValueStore store)
    {
        const string Topic = "deployed";
        run.Say("a worker is told to stop, and is killed before its job has ended");
        await store.PublishAsync(Topic, 0);
        string[] work =
            ["work", Topic, "-consumer", QueueJob.Consumer, "-lease", "3", "-stop-at-end", "-servers", cluster.Servers];
        await programs.TryAsync("Client", [.. work, "--", "sh", "-c", "kill $PPID; sleep 3; kill -9 $PPID"]);
        string attempt = await programs.RunAsync("Client", [.. work, "--", "printenv", "CHORUS_JOB_ATTEMPT"]);
        Run.Expect(attempt.Trim() == "1", $"after a deployment its job has attempt {attempt}");
    }

    private async Task ProgressAsync(KeyValueStore store)
    {
        long before = await DoneAsync(store);
        await run.UntilAsync("jobs are done", async () => await DoneAsync(store) > before + (3 * BatchJobs));
    }

    private async Task PublishAsync(TopicClient topic)
    {
        for (; _isPublishing; await run.PauseAsync(200))
        {
            if (await LagAsync(topic) > LagMax)
                continue;
            await Task.WhenAll(Enumerable.Range(_published, BatchJobs).Select(number => topic.PublishAsync(number)));
            _published += BatchJobs;
        }
    }

    private async Task VerifyAsync(KeyValueStore store)
    {
        List<ReceivedMessage<int>> done = await ReadAsync(store, QueueJob.Done);
        ILookup<int, ReceivedMessage<int>> effects = done.ToLookup(one => one.Value);
        ILookup<int, ReceivedMessage<int>> letters = (await ReadAsync(store, QueueJob.Dead)).ToLookup(one => one.Value);
        Dictionary<string, string> keys = await store.ListAsync<string>($"{QueueJob.Done}/").ToDictionaryAsync();
        for (int number = 0; number < _published; number++)
        {
            (int Effects, int Letters) found = (effects[number].Count(), letters[number].Count());
            Run.Expect(
                found is (0, 1) || (found is (1, 0) && !QueueJob.NeverSucceeds(number)),
                $"job {number} has had its effects {found.Effects} times, and has {found.Letters} dead letters");
            string? writer = keys.GetValueOrDefault($"{QueueJob.Done}/{number}");
            Run.Expect(writer == effects[number].SingleOrDefault()?.Key, $"the key of job {number} is {writer}");
        }
        string[] shares = [.. done.CountBy(one => one.Key!).Select(share => $"{share.Value} by {share.Key}")];
        Run.Expect(shares.Length == 3, $"a kind of worker has done no job: {string.Join(", ", shares)}", Run.Failed);
        int unlucky = letters.Count(letter => !QueueJob.NeverSucceeds(letter.Key));
        run.Say(
            $"  of {_published} jobs, {done.Count} had their effects once ({string.Join(", ", shares)}), and "
                + $"{letters.Count} are dead letters, {unlucky} of them through faults");
    }

    private sealed record Worker(Server Process, string[] Arguments);
}
