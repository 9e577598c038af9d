using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Examples.Orders;
using Chorus.Testing;
using Chorus.Tests;
using Microsoft.Extensions.Hosting;

namespace Chorus.ExampleTests;

public sealed class OrdersTests
{
    [Fact]
    public async Task Each_order_is_billed_once_although_its_batch_is_placed_twice_and_the_leader_dies()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync(3, () => new KvStateMachine());
        var store = new KeyValueStore(cluster.Client);
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddChorusClient(cluster.Client).AddChorusConsumer<Order, Billing>(Shop.Orders, "billing");
        using IHost host = builder.Build();
        await new Shop(store).PlaceAsync("monday", 25).CountAsync();
        await host.StartAsync();
        cluster.Kill(cluster.WaitForLeader());

        var restarted = new Shop(new KeyValueStore(cluster.Client));
        List<Order> placed = await restarted.PlaceAsync("monday", 40).ToListAsync();
        await Waiting.UntilAsync(
            async () => await store.Topic(Shop.Orders).DescribeAsync() is { Consumers: [{ Lag: 0 }] }, "all is billed");
        await host.StopAsync();

        List<Order> invoices = await store.Topic(Shop.Invoices)
            .ReadAsync<Order>(TopicPosition.At(0), new() { StopAtEnd = true }).Select(one => one.Value).ToListAsync();
        Assert.Equal(placed, invoices.OrderBy(order => order.Number));
        List<KeyValuePair<string, long>> totals = await store.ListAsync<long>(Shop.Totals).ToListAsync();
        Assert.Equal(placed.Sum(order => order.Cents), totals.Sum(total => total.Value));
    }
}
