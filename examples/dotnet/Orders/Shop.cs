using Chorus.Common.Client;

namespace Chorus.Examples.Orders;

public sealed record Order(string Batch, int Number, string Customer, long Cents);

/// <summary>Orders become invoices and add to their customers' totals, each exactly once, whatever is killed.</summary>
public sealed class Shop(ITopics topics)
{
    // The tag keeps topics and keys in one slot, so the transaction also works in a sharded store.
    public const string Orders = "{shop}/orders";
    public const string Invoices = "{shop}/invoices";
    public const string Totals = "{shop}/total/";

    public static Order OrderOf(string batch, int number) =>
        new(batch, number, $"customer{number % 10}", 100 + (number % 900));

    /// <summary>Publishes a batch of orders. Doing that again, after a crash for instance, adds none twice.</summary>
    /// <returns>The orders as they are acknowledged.</returns>
    public async IAsyncEnumerable<Order> PlaceAsync(string batch, int count)
    {
        TopicClient orders = topics.Topic(Orders);
        await orders.CreateAsync(new TopicOptions { Partitions = 4 });
        foreach (Order[] chunk in Enumerable.Range(1, count).Select(number => OrderOf(batch, number)).Chunk(100))
        {
            await Task.WhenAll(chunk.Select(order => orders.PublishAsync(
                order, new PublishOptions { Key = order.Customer, Producer = batch, Sequence = order.Number })));
            foreach (Order order in chunk)
                yield return order;
        }
    }
}

/// <summary>Any number of processes may bill at once; they share the partitions.</summary>
public sealed class Billing(IKeyValueStore store) : IMessageHandler<Order>
{
    // The offset, the total and the invoice are one record of the log: all three are written, or none.
    // If the total has changed since it was read, the handler is called again.
    public async Task HandleAsync(
        ReceivedMessage<Order> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        string key = Shop.Totals + message.Value.Customer;
        VersionedValue<long>? total = await store.GetVersionedAsync<long>(key, cancellation);
        (total is null ? effects.IfAbsent(key) : effects.IfVersion(key, total.Version))
            .Set(key, (total?.Value ?? 0) + message.Value.Cents)
            .Publish(Shop.Invoices, message.Value);
    }
}
