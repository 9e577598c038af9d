using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// One key of a queue gets a million messages, and 20,000 others fail, while leaders and workers are killed. The
/// healthy keys must go on, and their sums must be exact.
/// </summary>
internal sealed class FloodScenario(Run run, Programs programs, Cluster cluster)
{
    private const string FloodKey = "flood";
    private const int FloodMessages = 1_000_000;
    private const int FailingKeys = 20_000;
    private const int HealthyKeys = 20;
    private const int JobsPerRound = 20;
    private const int PublishesAtOnce = 10_000;

    // The last number that each healthy key has got.
    private int _published;

    private static IEnumerable<string> Healthy => Enumerable.Range(0, HealthyKeys).Select(number => $"healthy{number}");

    public async Task PlayAsync()
    {
        await cluster.StartAsync();
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        TopicClient topic = store.Topic(FloodWorker.Topic);
        WorkQueue queue = topic.Queue(QueueJob.Consumer);
        Server[] workers = [Process("first"), Process("second")];
        Array.ForEach(workers, Start);
        run.Say("one key is flooded, and many others fail");
        await PublishAsync(topic, Enumerable.Range(1, FloodMessages).Select(number => (FloodKey, number)));
        await PublishAsync(topic, Enumerable.Range(0, FailingKeys).Select(key => (FloodWorker.FailingPrefix + key, 1)));
        do
        {
            foreach (Server worker in workers)
                await DisturbAsync(worker, store);
        }
        while (run.Now < run.Time);
        await run.UntilAsync(
            "all failing keys are held up",
            async () => await topic.DescribeAsync() is { Consumers: [{ Jobs.ByKey.HeldKeys: >= FailingKeys }] });
        await PublishRoundAsync(topic);
        await AwaitSumsAsync(store);
        await PurgeAsync(store, queue);
        await Task.WhenAll(workers.Select(worker => worker.KillAsync()));
        await cluster.EqualAsync();
    }

    private static async Task PublishAsync(TopicClient topic, IEnumerable<(string Key, int Number)> jobs)
    {
        foreach ((string Key, int Number)[] part in jobs.Chunk(PublishesAtOnce))
            await Task.WhenAll(part.Select(job => topic.PublishAsync(job.Number, new() { Key = job.Key })));
    }

    private static async Task<long> SumOfAsync(KeyValueStore store, string key) =>
        (await store.GetVersionedAsync<long>(FloodWorker.SumPrefix + key))?.Value ?? 0;

    private Server Process(string name) => new(run, programs, name, Environment.ProcessPath!, 0);

    private void Start(Server worker) =>
        worker.Start([typeof(FloodScenario).Assembly.Location, "work-flooded", cluster.Servers]);

    private async Task DisturbAsync(Server worker, KeyValueStore store)
    {
        run.Say($"the {worker.Name} worker and the leader are killed");
        await PublishRoundAsync(store.Topic(FloodWorker.Topic));
        await worker.KillAsync();
        await cluster.FailOverAsync();
        await cluster.HealthyAsync();
        Start(worker);
        await AwaitSumsAsync(store);
        run.Count("rounds in which a worker and a leader were killed");
    }

    private Task PublishRoundAsync(TopicClient topic)
    {
        IEnumerable<int> numbers = Enumerable.Range(_published + 1, JobsPerRound);
        _published += JobsPerRound;
        return PublishAsync(topic, numbers.SelectMany(number => Healthy.Select(key => (key, number))));
    }

    private Task AwaitSumsAsync(KeyValueStore store) => run.UntilClearAsync("the healthy keys are done", async () =>
    {
        long dead = (await store.Topic(FloodWorker.Topic).Queue(QueueJob.Consumer).DescribeAsync())?.Dead ?? 0;
        Run.Expect(dead == 0, $"{dead} jobs have come out of order or twice");
        foreach (string key in Healthy)
        {
            long sum = await SumOfAsync(store, key);
            if (sum != FloodWorker.SumUpTo(_published))
                return $"{key} has the sum {sum} after {_published} jobs";
        }
        return null;
    });

    private async Task PurgeAsync(KeyValueStore store, WorkQueue queue)
    {
        run.Say("the rest of the flood is discarded");
        await run.UntilAsync(
            "the flood has its name",
            async () => await queue.DescribeAsync() is { LongestBacklogs: [{ Key: FloodKey }, ..] });
        long purged = await queue.PurgeKeyAsync(FloodKey, discard: true);
        long sum = await SumOfAsync(store, FloodKey);
        long done = FloodMessages - purged;
        Run.Expect(done > 0 && sum == FloodWorker.SumUpTo(done), $"{purged} jobs were left, and the sum is {sum}");
        long lag = (await store.Topic(FloodWorker.Topic).DescribeAsync())!.Consumers[0].Lag;
        Run.Expect(lag == FailingKeys, $"the lag is {lag} after the purge");
        run.Say($"  {done} jobs of the flood were done, and {_published} of each of the {HealthyKeys} healthy keys");
    }
}
