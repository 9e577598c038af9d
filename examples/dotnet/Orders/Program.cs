// An order pipeline with exactly-once effects. Kill any of its processes, or a replica, and start it again.
//
//     dotnet run --project examples/dotnet/Orders -- 127.0.0.1:11000 bill               in one terminal or several
//     dotnet run --project examples/dotnet/Orders -- 127.0.0.1:11000 place monday 1000
//     dotnet run --project examples/dotnet/Orders -- 127.0.0.1:11000 totals
using Chorus.Common.Client;
using Chorus.Examples.Orders;
using Microsoft.Extensions.Hosting;

string servers = args.FirstOrDefault() ?? "127.0.0.1:11000";
if (args is [_, "bill"])
{
    HostApplicationBuilder builder = Host.CreateApplicationBuilder();
    builder.Services.AddChorusClient(servers)
        .AddChorusConsumer<Order, Billing>(Shop.Orders, "billing", new() { Lease = TimeSpan.FromSeconds(3) });
    await builder.Build().RunAsync();
    return 0;
}

await using var store = new KeyValueStore(servers);
try
{
    switch (args)
    {
        case [_, "place", var batch, var text] when int.TryParse(text, out int count):
            await foreach (Order order in new Shop(store).PlaceAsync(batch, count))
                Console.WriteLine($"placed {order.Batch} {order.Number}");
            return 0;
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
