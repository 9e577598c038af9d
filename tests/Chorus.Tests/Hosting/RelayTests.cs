using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;
using Chorus.Tests.LoggerProgram;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Hosting;

/// <summary>Clients that reach one replica of three.</summary>
public sealed class RelayTests : IDisposable
{
    private const ulong SearchId = PendingRequests.ReservedSlot;

    private readonly TemporaryDirectory _folder = new();
    private readonly List<(int[] Ports, CancellationTokenSource Stop, Task Run)> _nodes = [];
    private KeyFolder? _keys;

    public void Dispose()
    {
        _nodes.ForEach(node => node.Stop.Cancel());
        _nodes.ForEach(node => node.Run.Wait());
        _folder.Dispose();
    }

    [Fact]
    public async Task Each_write_is_applied_once_behind_a_load_balancer_while_leaders_change_and_connections_break()
    {
        await StartAsync();
        using var balancer = new Balancer([.. _nodes.Select(node => node.Ports[0])]);
        await using ChorusClient admin = new(Options(Address(1)));
        await using KvClient client = new(Options(balancer.Address) with { ListedServersOnly = true });
        long written = 0;
        using var stop = new CancellationTokenSource();
        Task writers = Task.WhenAll(Enumerable.Range(0, 8).Select(async _ =>
        {
            while (!stop.IsCancellationRequested)
            {
                ClientResult result = await client.IncrementAsync("count", 1);
                Assert.True(result.IsOk, result.Message);
                Interlocked.Increment(ref written);
            }
        }));
        Action[] faults =
        [
            balancer.Cut, balancer.Cut, () => Lead(admin, 2), balancer.Cut, () => Lead(admin, 0), balancer.Cut,
            _nodes[0].Stop.Cancel, balancer.Cut, () => { },
        ];
        foreach (Action fault in faults)
        {
            long before = Interlocked.Read(ref written);
            Waiting.Until(() => Interlocked.Read(ref written) > before + 20 || writers.IsCompleted, "more writes");
            fault();
        }
        await stop.CancelAsync();
        await writers;
        Assert.Equal($"{written}", (await client.GetAsync("count")).Text);
        Status?[] left = [await admin.StatusAsync(Address(1)), await admin.StatusAsync(Address(2))];
        Assert.Contains(left, status => status!.Counters["chorus_requests_relayed_total"] > 0);
    }

    [Fact]
    public async Task Every_member_answers_through_one_address_but_no_other_address_is_contacted()
    {
        await StartAsync();
        await using ChorusClient client = new(Options(Address(1)) with { ListedServersOnly = true });
        Assert.Equal("n2", (await client.StatusAsync(Address(2)))!.Id);

        using var peer = new RawClient(Address(1));
        var status = new Request { Id = 0, Status = new() };
        Response refused = peer.Ask(Wrap($"127.0.0.1:{_nodes[2].Ports[1]}", status));
        Assert.Equal((Code.NotLeader, "relay_not_sent"), (refused.Code, refused.Payload.ToStringUtf8()));
        Assert.Contains("not the client address of a member", refused.Message, StringComparison.Ordinal);
        Requests nested = new() { Relay = new() { Address = Address(2), Requests = Wrap(Address(0), status) } };
        Assert.Equal(Code.BadRequest, peer.Ask(nested).Code);
        Response ofLeader = peer.Ask(Wrap("", status));
        Assert.Equal((0UL, "leader"), (ofLeader.Id, Status.Parser.ParseFrom(ofLeader.Payload).Role));
    }

    [Fact]
    public async Task A_released_client_that_keeps_looking_for_the_leader_is_relayed()
    {
        await StartAsync();
        using var peer = new RawClient(Address(1));
        var write = new Requests { Requests_ = { new Request { Id = 7, Write = Set } } };
        Assert.Equal(Code.NotLeader, peer.Ask(write).Code);
        var search = new Requests { Requests_ = { new Request { Id = SearchId, Status = new() } } };
        Waiting.Until(
            () => Status.Parser.ParseFrom(peer.Ask(search).Payload).Role == "leader" && peer.Ask(write).Code == Code.Ok,
            "a relayed write");
        var own = new Requests { Requests_ = { new Request { Id = 8, Status = new() } } };
        Assert.Equal("n1", Status.Parser.ParseFrom(peer.Ask(own).Payload).Id);
    }

    [Fact]
    [Trait("Needs", "libzmq")]
    public async Task A_relay_encrypts_both_hops_and_does_not_lend_its_rights()
    {
        _keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        foreach (string name in new[] { "n0", "n1", "n2" })
            _keys.Make(name, KeyRole.Member);
        _keys.Make("client", KeyRole.Client);
        _keys.Make("reader", KeyRole.Reader);
        _keys.Make("limited").Trust(_keys.TrustedFile("limited"), new Grant(KeyRole.Writer, ["own/"]));
        await StartAsync();
        await using KvClient client = new(Options(Address(1)) with { ListedServersOnly = true });
        Assert.True((await client.SetAsync("key", "first")).IsOk);

        using var reader = new RawClient(Address(1), _keys.Open("reader"));
        Request[] forbidden =
        [
            new() { Write = Set }, new() { ChangeSession = new() }, new() { TransferLeadership = new() },
            new() { RemoveMember = new() { Id = "n2" } },
        ];
        foreach (Request request in forbidden)
            Assert.Contains("reader", reader.Ask(Wrap("", request)).Message, StringComparison.Ordinal);
        ByteString get = new KvCommand { Key = ByteString.CopyFromUtf8("key") }.ToByteString();
        Assert.Equal("first", reader.Ask(Wrap(Address(2), new() { Read = get })).Payload.ToStringUtf8());
        using var limited = new RawClient(Address(1), _keys.Open("limited"));
        Assert.Contains("is limited to keys", limited.Ask(Wrap(Address(2), new() { Read = get })).Message);
    }

    [Fact]
    public void The_status_request_of_a_client_says_that_it_uses_relays() =>
        Assert.True(StatusRequest.Parser.ParseFrom(RelayFormat.StatusRequest).UsesRelays);

    private static ByteString Set => new KvCommand
    {
        Operation = KvCommand.Types.Operation.Set,
        Key = ByteString.CopyFromUtf8("key"),
    }.ToByteString();

    private static Requests Wrap(string address, Request request) =>
        new() { Relay = new() { Address = address, Requests = new() { Requests_ = { request } } } };

    private static void Lead(ChorusClient admin, int node) => Waiting.Until(
        () => admin.TransferLeadershipAsync($"n{node}").AsTask().Result.IsOk, $"n{node} leads");

    private string Address(int node) => $"127.0.0.1:{_nodes[node].Ports[0]}";

    private ChorusClientOptions Options(string server) =>
        new() { Servers = [server], Keys = _keys?.Open("client"), Timeout = TimeSpan.FromSeconds(60) };

    private async Task StartAsync()
    {
        foreach (int[] ports in RunningCluster.FreePorts(15).Chunk(5))
        {
            string id = $"n{_nodes.Count}";
            HostEndpoint[] at = [.. ports.Select(port => new HostEndpoint("127.0.0.1", port))];
            var options = new ReplicaHostOptions
            {
                Id = id,
                DataDirectory = "",
                InMemory = true,
                QuietTime = TimeSpan.Zero,
                Keys = _keys?.Open(id),
                Raft = new() { ElectionTimeoutTicks = 300, DiskStallTicks = 6_000 },
                ClientEndpoint = at[0],
                PeerEndpoint = at[1],
                JoinListenEndpoint = at[2],
                TransferEndpoint = at[3],
                FeedEndpoint = at[4],
                JoinEndpoint = _nodes.Count == 0 ? null : new HostEndpoint("127.0.0.1", _nodes[0].Ports[2]),
            };
            var stop = new CancellationTokenSource();
            var host = new ReplicaHost(options, () => new KvStateMachine(), NullLoggerFactory.Instance);
            _nodes.Add((ports, stop, Task.Factory.StartNew(
                () => host.Run(stop.Token), default, TaskCreationOptions.LongRunning, TaskScheduler.Default)));
        }
        await using ChorusClient client = new(Options(Address(1)));
        await Waiting.UntilAsync(
            async () => await client.StatusAsync(Address(1)) is { Leader: "n0" } status
                && status.Members.Count(one => one.Member.Kind == Member.Types.Kind.Voter) == 3,
            "three voters");
    }

    private sealed class RawClient : IDisposable
    {
        private readonly ZmqContext _context;
        private readonly DealerSocket _socket;

        public RawClient(string address, Keyring? keys = null)
        {
            _context = new ZmqContext(keys);
            _socket = new DealerSocket(_context);
            _socket.Options.ReceiveTimeoutMs = 60_000;
            _socket.Connect(Endpoint.Parse(address));
        }

        public Response Ask(Requests requests)
        {
            using var message = new ZmqMessage();
            Assert.True(_socket.SendFrame(requests.ToByteArray()) && _socket.ReceiveFrame(message));
            return Assert.Single(Responses.Parser.ParseFrom(message.Span).Responses_);
        }

        public void Dispose()
        {
            _socket.Dispose();
            _context.Dispose();
        }
    }
}
