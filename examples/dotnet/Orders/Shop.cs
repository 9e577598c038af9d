using Chorus.Common.Client;

namespace Chorus.Examples.Orders;

public sealed record Order(string Batch, int Number, string Customer, long Cents);

/// <summary>Orders become invoices and add to their customers' totals, each exactly once, whatever is killed.</summary>
public sealed class Shop(KeyValueStore store)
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
        TopicClient orders = store.Topic(Orders);
        await orders.CreateAsync(new TopicOptions { Partitions = 4 });
        foreach (Order[] chunk in Enumerable.Range(1, count).Select(number => OrderOf(batch, number)).Chunk(100))
        {
            await Task.WhenAll(chunk.Select(order => orders.PublishAsync(
                order, new PublishOptions { Key = order.Customer, Producer = batch, Sequence = order.Number })));
            foreach (Order order in chunk)
                yield return order;
        }
    }

    /// <summary>Bills orders. Any number of processes may do this at once; they share the partitions.</summary>
    public async Task BillAsync(ConsumeOptions options, CancellationToken stop)
    {
        TopicClient orders = store.Topic(Orders);
        await foreach (ConsumedMessage<Order> message in orders.ConsumeAsync<Order>("billing", options, stop))
        {
            // The offset, the total and the invoice are one record of the log: all three are written, or none.
            // The condition fails if the total has changed since it was read.
            CommitOutcome outcome;
            do
                outcome = await message.CommitAsync(await EffectsAsync(message.Value, stop), stop);
            while (outcome == CommitOutcome.ConditionFailed);
        }
    }

    private async Task<KeyValueTransaction> EffectsAsync(Order order, CancellationToken stop)
    {
        string key = Totals + order.Customer;
        VersionedValue<long>? total = await store.GetVersionedAsync<long>(key, stop);
        var effects = new KeyValueTransaction();
        return (total is null ? effects.IfAbsent(key) : effects.IfVersion(key, total.Version))
            .Set(key, (total?.Value ?? 0) + order.Cents)
            .Publish(Invoices, order);
    }
}
