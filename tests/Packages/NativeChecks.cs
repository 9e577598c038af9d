// What can go wrong only in a native program. tests/Packages/test-packages publishes this with the example of
// docs/dotnet.md.
using System.Text.Json.Serialization;
using Chorus.Common.Client;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

internal static class NativeChecks
{
    private const string Servers = "127.0.0.1:11000";

    public static async Task RunAsync()
    {
        await using var careless = new KeyValueStore(Servers);
        await careless.SetAsync("native/count", 4);
        await careless.IncrementAsync("native/count", 1);
        Expect(await careless.GetAsync<long?>("native/count") == 5, "numbers need no context");
        await RefusedAsync("JsonStateSerializer.For", async () => await careless.SetAsync("native/lost", new Bill(1)));
        await RefusedAsync("JsonStateSerializer.For", async () => await careless.GetAsync<Bill>("native/count"));
        await RefusedAsync("JsonStateSerializer.For", async () => await careless.Topic("no").PublishAsync(new Bill(1)));

        await using var store = new KeyValueStore(Servers) { Serializer = JsonStateSerializer.For(CheckJson.Default) };
        await RefusedAsync("Mixed.Amount", async () => await store.SetAsync("native/lost", new Mixed { Amount = 5 }));
        await RefusedAsync("Mixed.Items", async () => await store.SetAsync("native/lost", new Mixed { Items = { 1 } }));
        Expect(await store.GetAsync<string>("native/lost") is null, "a refused value is not stored");
        await store.SetAsync("native/pair", (7, 8L));
        Expect(await store.GetAsync<(int, long)?>("native/pair") == (7, 8L), "a tuple keeps its fields");

        await store.Topic("native").PublishAsync(new Bill(3));
        await foreach (var message in store.Topic("native").ConsumeAsync<Bill>("native"))
        {
            await message.CommitAsync(new KeyValueTransaction().Set("native/bill", message.Value));
            break;
        }
        await foreach (var change in new KeyValueWatcher(Servers) { Serializer = store.Serializer }
            .WatchAsync<Bill>("native/bill"))
        {
            Expect(change.Value == new Bill(3), "a record passes through a topic and a watch");
            break;
        }

        IConfiguration configuration = new ConfigurationBuilder()
            .AddInMemoryCollection([new("Chorus:Servers:0", "earlier:1"), new("Chorus:Timeout", "00:01:30")])
            .AddInMemoryCollection([new("Chorus:Servers", "later:1")]).Build();
        Expect(
            new ServiceCollection().AddChorusClient(configuration.GetSection("Chorus")).Any(one =>
                one.ImplementationInstance is ChorusClientOptions { Servers: ["later:1"], Timeout.TotalSeconds: 90 }),
            "the later source of settings wins");
    }

    private static void Expect(bool holds, string what)
    {
        if (!holds)
            throw new InvalidOperationException($"not true: {what}");
    }

    private static async Task RefusedAsync(string words, Func<Task> call)
    {
        try
        {
            await call();
        }
        catch (Exception error) when (error.Message.Contains(words, StringComparison.Ordinal))
        {
            return;
        }
        Expect(false, $"a call is refused with '{words}'");
    }
}

internal sealed record Bill(int Cents)
{
    public bool IsFree => Cents == 0;
}

internal sealed class Mixed
{
    public long Amount;

    public List<int> Items { get; } = [];
}

[JsonSerializable(typeof(Bill))]
[JsonSerializable(typeof(Mixed))]
[JsonSerializable(typeof((int, long)?))]
internal sealed partial class CheckJson : JsonSerializerContext;
