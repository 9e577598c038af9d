using System.Diagnostics;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.Bench.Topics;

/// <summary>Measures a queue with order by key whose keys have long backlogs. Its consumer is named "turns".</summary>
internal sealed class TurnsBench(ChorusClientOptions cluster, string topic)
{
    private const string QuietKey = "quiet";
    private const int PublishesAtOnce = 5_000;
    private const int Handlers = 256;

    // A job of a backlog beside the quiet key, as if it called an endpoint.
    private static readonly TimeSpan SlowJob = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan RoundTimeMax = TimeSpan.FromMinutes(5);
    private static readonly byte[] Value = new byte[100];

    /// <summary>Publishes as many jobs for each key: either mixed at random, or one key after the other.</summary>
    public async Task<JsonObject> FillAsync(int keys, int jobsPerKey, bool isMixed)
    {
        await using var store = new KeyValueStore(cluster);
        TopicClient client = store.Topic(topic);
        await client.CreateAsync();
        int[] owners = [.. Enumerable.Range(0, keys * jobsPerKey).Select(number => number / jobsPerKey)];
        if (isMixed)
            new Random(1).Shuffle(owners);
        foreach (int[] part in owners.Chunk(PublishesAtOnce))
            await Task.WhenAll(part.Select(key => client.PublishAsync(Value, new() { Key = $"{key}" })));
        return new JsonObject { ["jobs"] = owners.Length };
    }

    /// <summary>Does about so many jobs without effects. The first third only warms this process up.</summary>
    /// <returns>The number of all jobs, and of the others their rate and this process's time for each.</returns>
    public async Task<JsonObject> WorkAsync(int jobs)
    {
        WorkerRound first = await new WorkerLoad(RunAsync, Handlers, jobs / 3).RunAsync(RoundTimeMax);
        WorkerRound round = await new WorkerLoad(RunAsync, Handlers, jobs * 2 / 3).RunAsync(RoundTimeMax);
        return new JsonObject { ["jobs"] = first.Jobs + round.Jobs, ["rate"] = round.Rate, ["cpu"] = round.CpuMicros };

        Task RunAsync(Action count, CancellationToken stop) => RunWorkerAsync(
            _ =>
            {
                count();
                return Task.CompletedTask;
            },
            stop);
    }

    /// <summary>The time from the publish of a quiet key's job to its handler. As many go before, to warm up.</summary>
    public async Task<JsonObject> MeasureLatencyAsync(int jobs)
    {
        await using var store = new KeyValueStore(cluster);
        using var arrivals = new SemaphoreSlim(0);
        using var stop = new CancellationTokenSource();
        Task working = RunWorkerAsync(HandleAsync, stop.Token);
        List<double> micros = [];
        for (int i = 0; i < 2 * jobs; i++)
        {
            long start = Stopwatch.GetTimestamp();
            Task published = store.PublishAsync(topic, Value, new() { Key = QuietKey });
            await arrivals.WaitAsync();
            micros.Add(Stopwatch.GetElapsedTime(start).TotalMicroseconds);
            await published;
            // Lets the worker acknowledge the job, for which the next one would wait.
            await Task.Delay(5);
        }
        await stop.CancelAsync();
        await working;
        double[] sorted = [.. micros.Skip(jobs).Order()];
        return new JsonObject { ["p50"] = sorted[jobs / 2], ["p99"] = sorted[jobs * 99 / 100] };

        Task HandleAsync(string? key)
        {
            if (key != QuietKey)
                return Task.Delay(SlowJob);
            arrivals.Release();
            return Task.CompletedTask;
        }
    }

    private Task RunWorkerAsync(Func<string?, Task> handle, CancellationToken stop)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(handle).AddChorusClient(cluster)
            .AddChorusConsumer<byte[], Handler>(topic, "turns", new() { Shared = true, Concurrency = Handlers });
        return builder.Build().RunAsync(stop);
    }

    private sealed class Handler(Func<string?, Task> handle) : IMessageHandler<byte[]>
    {
        public Task HandleAsync(
            ReceivedMessage<byte[]> job, KeyValueTransaction effects, CancellationToken cancellation) =>
            handle(job.Key);
    }
}
