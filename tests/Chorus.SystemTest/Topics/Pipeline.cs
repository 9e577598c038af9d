using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Examples.Orders;

namespace Chorus.SystemTest;

/// <summary>
/// The order pipeline of the examples, as processes that can be killed, and the check of its effects.
/// </summary>
internal sealed class Pipeline(Run run, Programs programs, Cluster cluster)
{
    private const int BatchOrders = 300;

    private static readonly ReadOptions ToEnd = new() { StopAtEnd = true };

    private readonly HashSet<Order> _acknowledged = [];
    private volatile Process? _placing;
    private volatile bool _isEnding;

    /// <summary>The producer waits while more orders than this are not billed.</summary>
    public long LagMax { get; init; } = 2_000;

    public Server[] Billers { get; } =
        [.. Enumerable.Range(0, 2).Select(i => new Server(run, programs, $"biller{i}", Environment.ProcessPath!, 0))];

    private string[] Command => [typeof(Shop).Assembly.Location, cluster.Servers];

    public void Start(Server biller) => biller.Start([.. Command, "bill"]);

    public void KillProducer() => _placing?.Kill();

    public void EndPlacing() => _isEnding = true;

    /// <summary>
    /// Places batch after batch. One whose process fails or is killed is placed again, from its start.
    /// </summary>
    public async Task PlaceAsync(KeyValueStore store)
    {
        for (int number = 0; !_isEnding; number++)
        {
            while (!await TryPlaceAsync($"batch{number}"))
                run.Count("batches that were placed again");
            while (!_isEnding && !(await LagAsync(store) <= LagMax))
                await run.PauseAsync(300);
        }
    }

    /// <summary>
    /// With no orders under way: each acknowledged order is there once, and has had its effects once.
    /// </summary>
    public async Task VerifyAsync(KeyValueStore store)
    {
        await run.UntilAsync("all orders are billed", async () => await LagAsync(store) == 0);
        List<Order> orders = await ReadAsync(store, Shop.Orders);
        foreach (Node node in cluster.Nodes)
        {
            await using var there = new KeyValueStore(cluster.Options with { ReadFrom = node.Port });
            Run.Expect(orders.SequenceEqual(await ReadAsync(there, Shop.Orders)), $"{node.Name} serves other orders");
            await VerifyKeysAsync(there, node, orders);
        }
        foreach ((string what, List<Order> found) in
            new[] { ("orders", orders), ("invoices", await ReadAsync(store, Shop.Invoices)) })
        {
            Run.Expect(
                found.Count == _acknowledged.Count && _acknowledged.SetEquals(found),
                $"{_acknowledged.Count} orders were acknowledged; there are {found.Count} {what}, of which "
                    + $"{found.Distinct().Count()} differ; missing: {_acknowledged.Except(found).FirstOrDefault()}");
            foreach (IGrouping<(string, string), Order> own in found.GroupBy(order => (order.Batch, order.Customer)))
                Run.Expect(own.SequenceEqual(own.OrderBy(order => order.Number)), $"{what} {own.Key} are out of order");
        }
        foreach (IGrouping<string, Order> own in orders.GroupBy(order => order.Customer))
        {
            long? total = await store.GetAsync<long?>(Shop.Totals + own.Key);
            Run.Expect(total == own.Sum(order => order.Cents), $"the total of {own.Key} is {total}");
        }
        run.Say($"  {orders.Count} orders have had their effects once");
    }

    /// <summary>All orders of a topic, partition by partition, whose offsets must have no gaps.</summary>
    public static async Task<List<Order>> ReadAsync(KeyValueStore store, string topic)
    {
        List<ReceivedMessage<Order>> all =
            await store.Topic(topic).ReadAsync<Order>(TopicPosition.At(0), ToEnd).ToListAsync();
        foreach (IGrouping<int, ReceivedMessage<Order>> partition in all.GroupBy(message => message.Partition))
            Run.Expect(partition.Index().All(one => one.Index == one.Item.Offset), $"the offsets of {topic} have gaps");
        return [.. all.OrderBy(message => message.Partition).Select(message => message.Value)];
    }

    // The first read scans, and the later ones run while the index is built, or use it.
    private static async Task VerifyKeysAsync(KeyValueStore store, Node node, List<Order> orders)
    {
        foreach (IGrouping<string, Order> own in orders.GroupBy(order => order.Customer).Take(10))
        {
            List<Order> found = await store.Topic(Shop.Orders)
                .ReadAsync<Order>(TopicPosition.At(0), new() { StopAtEnd = true, Keys = [own.Key] })
                .Select(message => message.Value).ToListAsync();
            Run.Expect(own.SequenceEqual(found), $"{node.Name} serves other orders for the key {own.Key}");
        }
    }

    private static async Task<long?> LagAsync(KeyValueStore store)
    {
        try
        {
            return (await store.Topic(Shop.Orders).DescribeAsync())?.Consumers is [var billing] ? billing.Lag : null;
        }
        catch (ClientException)
        {
            return null;
        }
    }

    private async Task<bool> TryPlaceAsync(string batch)
    {
        Process process = _placing =
            programs.Start(Environment.ProcessPath!, [.. Command, "place", batch, $"{BatchOrders}"]);
        Task<string> errors = process.StandardError.ReadToEndAsync();
        // A process that is killed may leave half a line.
        foreach (string line in (await process.StandardOutput.ReadToEndAsync(run.Stop)).Split('\n').SkipLast(1))
            _acknowledged.Add(Shop.OrderOf(batch, int.Parse(line.Split(' ')[2], provider: null)));
        await process.WaitForExitAsync(run.Stop);
        Run.Expect(process.ExitCode is 0 or 1 or 137, $"the producer ended with {process.ExitCode}: {await errors}");
        return process.ExitCode == 0;
    }
}
