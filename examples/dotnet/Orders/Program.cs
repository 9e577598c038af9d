// An order pipeline with exactly-once effects. Kill any of its processes, or a replica, and start it again.
//
//     dotnet run --project examples/dotnet/Orders -- 127.0.0.1:11000 bill               in one terminal or several
//     dotnet run --project examples/dotnet/Orders -- 127.0.0.1:11000 place monday 1000
//     dotnet run --project examples/dotnet/Orders -- 127.0.0.1:11000 totals
using Chorus.Common.Client;
using Chorus.Examples.Orders;

await using var store = new KeyValueStore(args.FirstOrDefault() ?? "127.0.0.1:11000");
var shop = new Shop(store);
try
{
    switch (args)
    {
        case [_, "place", var batch, var text] when int.TryParse(text, out int count):
            await foreach (Order order in shop.PlaceAsync(batch, count))
                Console.WriteLine($"placed {order.Batch} {order.Number}");
            return 0;
        case [_, "bill"]:
            while (true)
                await BillAsync();
        case [_, "totals"]:
            await foreach ((string key, long cents) in store.ListAsync<long>(Shop.Totals))
                Console.WriteLine($"{key} {cents}");
            return 0;
        default:
            Console.Error.WriteLine("usage: Orders SERVERS place BATCH COUNT | bill | totals");
            return 2;
    }
}
catch (ChorusClientException error)
{
    Console.Error.WriteLine(error.Message);
    return 1;
}

// After an outage, even with an unknown outcome, billing continues at the stored offsets.
async Task BillAsync()
{
    try
    {
        await shop.BillAsync(new ConsumeOptions { Lease = TimeSpan.FromSeconds(3) }, CancellationToken.None);
    }
    catch (ChorusClientException error) when (error
        is ClientException or WriteOutcomeUnknownException or TopicException { Error: TopicError.Unavailable })
    {
        Console.Error.WriteLine(error.Message);
        await Task.Delay(TimeSpan.FromSeconds(1));
    }
}
