using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Tests.Log;
using Chorus.Tests.Messaging;

namespace Chorus.Tests.Client;

/// <summary>Clients that reach the server in their own process through its link.</summary>
public sealed class LinkedClientTests
{
    [LinuxFact]
    public async Task The_HTTP_port_makes_no_connection_to_the_listening_or_the_advertised_address()
    {
        using var server = new RunningServer("-advertise", "localhost");
        await server.AwaitAsync("readyz");

        (await server.Http.PutAsync("key/k", new StringContent("v"))).EnsureSuccessStatusCode();

        Assert.Equal("v", (string?)(await server.JsonAsync("key/k"))["k"]);
        Assert.Empty(AcceptedConnections.At(server.Ports[0]));
        await using var remote = new KvClient(Waiting.PatientOptions(server.ClientAddress));
        Assert.True((await remote.GetAsync("k"u8.ToArray())).IsOk);
        Assert.NotEmpty(AcceptedConnections.At(server.Ports[0]));
    }

    [Fact]
    public async Task Writes_keep_their_order_behind_a_full_link()
    {
        const int Writes = 40;
        var address = new Endpoint(Endpoint.Loopback, FreePorts.Take(1)[0]);
        var link = new LocalLink($"{address}");
        using var resume = new ManualResetEventSlim();
        ConcurrentQueue<int> seen = [];
        using FakeServer server = new FakeServer(
            request =>
            {
                resume.Wait(Waiting.Patience);
                seen.Enqueue(request.Write[0]);
                return FakeServer.Ok(request);
            },
            address, link: link).Leading();
        await using var client = new ChorusClient(
            Waiting.PatientOptions(server.Address) with { Link = link, UseSession = false });

        Task<ClientResult>[] writes =
        [
            .. Enumerable.Range(0, Writes).Select(
                number => client.WriteAsync(Enumerable.Repeat((byte)number, 600_000).ToArray()).AsTask()),
        ];
        Waiting.Until(() => server.Seen > 0, "the first write");
        using var cancellation = new CancellationTokenSource(TimeSpan.FromMilliseconds(100));
        ClientResult heldBack = await client.WriteAsync(new byte[] { Writes }, cancellation.Token);
        resume.Set();

        Assert.Contains("before it was sent", heldBack.Message);
        Assert.All(await Task.WhenAll(writes), result => Assert.True(result.IsOk));
        Assert.Equal(Enumerable.Range(0, Writes), seen);
    }

    [Fact]
    public async Task Writes_are_applied_once_over_restarts_of_the_replica()
    {
        using var folder = new TemporaryDirectory();
        HostEndpoint[] endpoints = FreePorts.Endpoints(5);
        var link = new LocalLink($"{endpoints[0]}");
        using var replica = new RunningReplica(
            "a", folder.Path, endpoints: endpoints, change: options => options with { Link = link });
        await using var store = new KeyValueStore(Waiting.PatientOptions(replica.ClientAddress) with { Link = link });
        using var done = new CancellationTokenSource();
        long count = 0;
        Task counting = Task.Run(async () =>
        {
            while (!done.IsCancellationRequested)
                Assert.Equal(Interlocked.Increment(ref count), await store.IncrementAsync("n"));
        });

        for (int restarts = 0; restarts < 2; restarts++)
        {
            long before = Volatile.Read(ref count);
            Waiting.Until(() => Volatile.Read(ref count) > before + 5 || counting.IsCompleted, "writes");
            replica.Stop();
            replica.Start();
        }

        await done.CancelAsync();
        await counting;
    }
}
