using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.Bench.Topics;

/// <summary>Measures the README's worker, which writes a key and publishes a bill for each order.</summary>
internal sealed class KitchenBench(ChorusClientOptions cluster, TimeSpan time)
{
    private const int Orders = 100_000;
    private const int OrdersAtOnce = 2_000;

    /// <summary>Orders a second, for each kind of consumer.</summary>
    public async Task<JsonObject> RunAsync()
    {
        string single = await FillAsync(partitions: 1);
        string divided = await FillAsync(partitions: 16);
        WorkerLoad ordered = LoadOf(divided, handlers: 16, new());
        WorkerLoad shared = LoadOf(single, handlers: 256, new() { Shared = true, Concurrency = 256 });
        var sixteen = new HostedConsumerOptions { Shared = true, Concurrency = 16 };
        await shared.WarmUpAsync();
        await ordered.WarmUpAsync();
        JsonObject rates = new()
        {
            ["ordered, 1 partition"] = await RateOfAsync(LoadOf(single, handlers: 1, new())),
            ["ordered, 16 partitions"] = await RateOfAsync(ordered),
            ["shared, 16 handlers"] = await RateOfAsync(LoadOf(single, handlers: 16, sixteen)),
            ["shared, 256 handlers"] = await RateOfAsync(shared),
        };
        // By reflection, because this program is also built against the clients of earlier releases.
        if (typeof(HostedConsumerOptions).GetProperty("Fifo") is not { } fifo)
            return rates;
        HostedConsumerOptions inOrder = sixteen with { };
        fifo.SetValue(inOrder, true);
        rates["FIFO, 16 partitions, 16 handlers"] = await RateOfAsync(LoadOf(divided, handlers: 16, inOrder));
        string scattered = await FillAsync(partitions: 256);
        rates["FIFO, 256 partitions, 16 handlers"] = await RateOfAsync(LoadOf(scattered, handlers: 16, inOrder));
        return rates;
    }

    private async Task<double> RateOfAsync(WorkerLoad load) => (await load.RunAsync(time)).Rate;

    private async Task<string> FillAsync(int partitions)
    {
        await using var client = new ChorusClient(cluster);
        TopicClient topic = new KeyValueStore(client).Topic($"orders{partitions}");
        await topic.CreateAsync(new TopicOptions { Partitions = partitions });
        foreach (int[] numbers in Enumerable.Range(0, Orders).Chunk(OrdersAtOnce))
            await Task.WhenAll(numbers.Select(number => topic.PublishAsync("one tea", new() { Key = $"{number}" })));
        return topic.Name;
    }

    private WorkerLoad LoadOf(string topic, int handlers, HostedConsumerOptions options)
    {
        return new WorkerLoad(WorkAsync, handlers, Orders);

        Task WorkAsync(Action handle, CancellationToken stop)
        {
            HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Services.AddSingleton(handle).AddChorusClient(cluster)
                .AddChorusConsumer<string, Kitchen>(topic, $"{Guid.NewGuid():N}", options);
            return builder.Build().RunAsync(stop);
        }
    }

    private sealed class Kitchen(Action handle) : IMessageHandler<string>
    {
        public Task HandleAsync(
            ReceivedMessage<string> order, KeyValueTransaction effects, CancellationToken cancellation)
        {
            handle();
            effects.Set($"served/{order.Partition}/{order.Offset}", order.Value).Publish("bills", order.Value);
            return Task.CompletedTask;
        }
    }
}
