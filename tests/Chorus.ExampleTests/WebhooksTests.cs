using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Examples.Webhooks;
using Chorus.Testing;
using Chorus.Tests;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.ExampleTests;

public sealed class WebhooksTests
{
    [Fact]
    public async Task A_customer_at_its_rate_limit_holds_up_no_other_and_a_failed_event_is_delivered_again()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync(1, () => new KvStateMachine());
        var store = new KeyValueStore(cluster.Client);
        WorkQueue queue = store.Topic(Sender.Events).Queue(Sender.Queue);
        using var receiver = new Receiver();
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(TimeProvider.System).AddSingleton(_ => new HttpClient(receiver))
            .AddChorusClient(cluster.Client)
            .AddChorusConsumer<string, Sender>(Sender.Events, Sender.Queue, new() { Shared = true, OrderByKey = true });
        using IHost host = builder.Build();
        var hourly = new Subscription(new Uri("http://localhost/"), PerSecond: 1.0 / 3_600);
        await store.SetAsync(Sender.Subscriptions + "ann", hourly);
        foreach (string name in (string[])["ann1", "ann2", "bob1"])
            await store.PublishAsync(Sender.Events, name, new() { Key = name[..3] });

        await host.StartAsync();
        await Waiting.UntilAsync(async () => await queue.DescribeAsync() is { Delayed: 1, Dead: 1 }, "both wait");
        await store.SetAsync(Sender.Subscriptions + "bob", hourly);
        await queue.ReplayAsync((await queue.ListJobsAsync(JobStatus.Dead).SingleAsync()).Offset);
        await Waiting.UntilAsync(() => Task.FromResult(receiver.Bodies.Count == 2), "the event arrives");
        await host.StopAsync();

        Assert.Equal(["ann1", "bob1"], receiver.Bodies);
        JobDescription postponed = await queue.ListJobsAsync(JobStatus.Delayed).SingleAsync();
        Assert.True(postponed is { Offset: 1, Attempt: 0, Error: null });
    }

    private sealed class Receiver : HttpMessageHandler
    {
        public ConcurrentQueue<string> Bodies { get; } = [];

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Bodies.Enqueue(await request.Content!.ReadAsStringAsync(cancellationToken));
            return new HttpResponseMessage();
        }
    }
}
