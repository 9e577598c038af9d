using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.Bench.Topics;

/// <summary>Measures order by key on one partition, with jobs that each write a key.</summary>
internal sealed class KeyOrderBench(ChorusClientOptions cluster, TimeSpan time)
{
    private const string Topic = "payments";
    private const int Payments = 400_000;
    private const int PaymentsAtOnce = 2_000;
    private const int Accounts = 10_000;

    // One in so many accounts.
    private const int FailingShare = 20;

    /// <summary>Jobs a second and their ratios, for each number of handlers.</summary>
    public async Task<JsonObject> RunAsync()
    {
        await FillAsync();
        await LoadOf(handlers: 256, byKey: false, fails: false).WarmUpAsync();
        await LoadOf(handlers: 256, byKey: true, fails: true).WarmUpAsync();
        JsonObject rates = [];
        foreach (int handlers in (int[])[16, 256])
        {
            double unordered = (await LoadOf(handlers, byKey: false, fails: false).RunAsync(time)).Rate;
            double byKey = (await LoadOf(handlers, byKey: true, fails: false).RunAsync(time)).Rate;
            double healthy = (await LoadOf(handlers, byKey: true, fails: true).RunAsync(time)).Rate;
            rates[$"unordered {handlers}"] = unordered;
            rates[$"by key {handlers}"] = byKey;
            rates[$"healthy {handlers}"] = healthy;
            rates[$"cost of order {handlers}"] = byKey / unordered;
            rates[$"cost of failures {handlers}"] = healthy / byKey;
        }
        return rates;
    }

    private async Task FillAsync()
    {
        await using var client = new ChorusClient(cluster);
        TopicClient topic = new KeyValueStore(client).Topic(Topic);
        var random = new Random(1);
        IEnumerable<int> payers = Enumerable.Range(0, Payments).Select(_ => random.Next(Accounts));
        foreach (int[] accounts in payers.Chunk(PaymentsAtOnce))
            await Task.WhenAll(accounts.Select(account => topic.PublishAsync(account, new() { Key = $"{account}" })));
    }

    private WorkerLoad LoadOf(int handlers, bool byKey, bool fails)
    {
        var options = new HostedConsumerOptions { Shared = true, Concurrency = handlers };
        // By reflection, because this program is also built against the clients of earlier releases.
        typeof(HostedConsumerOptions).GetProperty("OrderByKey")!.SetValue(options, byKey);
        // The failing accounts have about a twentieth of the payments, which must not count as the backlog.
        return new WorkerLoad(WorkAsync, handlers, backlog: Payments * 9 / 10);

        async Task WorkAsync(Action handle, CancellationToken stop)
        {
            string consumer = $"{Guid.NewGuid():N}";
            HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Services.AddSingleton(new Round(handle, fails)).AddChorusClient(cluster)
                .AddChorusConsumer<int, Ledger>(Topic, consumer, options);
            await builder.Build().RunAsync(stop);
        }
    }

    private sealed record Round(Action Handle, bool Fails);

    private sealed class Ledger(Round round) : IMessageHandler<int>
    {
        public Task HandleAsync(
            ReceivedMessage<int> payment, KeyValueTransaction effects, CancellationToken cancellation)
        {
            if (round.Fails && payment.Value % FailingShare == 0)
                throw new InvalidOperationException("the account is closed");
            round.Handle();
            effects.Set($"balance/{payment.Value}", payment.Offset);
            return Task.CompletedTask;
        }
    }
}
