using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Shards;

/// <summary>A group that keeps its connections and answers nothing does not hold up the other groups.</summary>
public sealed class HungGroupTests
{
    [Fact]
    public async Task A_client_that_has_chosen_the_hung_group_reaches_the_other_with_its_first_request()
    {
        using var servers = new RunningStore();
        servers.Init();
        string hung = servers.Join("b", "-chaos").ClientAddress;
        servers.Wait();
        string name = ShardedTopicTests.TopicIn(0);
        Func<KeyValueStore, Task>[] requests =
        [
            async store => await store.SetAsync(name, 1),
            async store => Assert.Null(await store.GetAsync<string>($"{{{name}}}absent")),
            async store => Assert.Empty(await store.ListKeysAsync($"{{{name}}}absent").ToListAsync()),
            async store => await store.PublishAsync(name, 1),
            async store => await (await store.Lock($"{{{name}}}lock").AcquireAsync()).DisposeAsync(),
        ];
        var options = new ChorusClientOptions
        {
            Servers = [hung, servers.Home.ClientAddress],
            Timeout = Waiting.Patience,
        };
        ChorusClient[] clients = Array.ConvertAll(requests, _ => new ChorusClient(options));
        try
        {
            Waiting.Until(() => clients.All(client => client.IsSharded), "all clients have chosen a group");
            await SilenceAsync(clients[0], hung);

            await Task.WhenAll(requests.Zip(clients, (request, client) => request(new KeyValueStore(client))))
                .WaitAsync(Waiting.Patience / 2);
        }
        finally
        {
            Array.ForEach(clients, client => client.Dispose());
        }
    }

    internal static async Task SilenceAsync(ChorusClient client, string address)
    {
        Member member = (await client.StatusAsync(address))!.Members[0].Member;
        var faults = new Faults
        {
            Version = 1,
            Members = { new FaultyMember { Member = member, Silent = true } },
            Loss = { 0.0 },
            DelayMs = { 0 },
        };
        (await client.ChangeFaultsAsync(address, faults)).EnsureAnswered();
    }
}
