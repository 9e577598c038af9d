using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Tests.Hosting;

/// <summary>Clients that reach one replica of three.</summary>
public sealed class RelayTests : IDisposable
{

    private readonly TemporaryDirectory _folder = new();
    private readonly List<RunningReplica> _nodes = [];
    private readonly Lines _log = new();
    private KeyFolder? _keys;
    private KeyFolder? _keysOfRelay;

    public void Dispose()
    {
        _nodes.ForEach(node => node.Cancel());
        _nodes.ForEach(node => node.Dispose());
        _folder.Dispose();
    }

    [Fact]
    public async Task Each_write_is_applied_once_behind_a_load_balancer_while_leaders_change_and_connections_break()
    {
        await StartAsync();
        using var balancer = new Balancer([.. _nodes.Select(node => node.Client.Port)]);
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
            _nodes[0].Cancel, balancer.Cut, () => { },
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
        Response refused = peer.Ask(Wrap($"{_nodes[2].Peer}", status));
        Assert.Equal((Code.NotLeader, "relay_not_sent"), (refused.Code, refused.Payload.ToStringUtf8()));
        Assert.Contains("not the client address of a member", refused.Message, StringComparison.Ordinal);
        Requests nested = new() { Relay = new() { Address = Address(2), Requests = Wrap(Address(0), status) } };
        Assert.Equal(Code.BadRequest, peer.Ask(nested).Code);
        Response ofLeader = peer.Ask(Wrap("", status));
        Assert.Equal((0UL, "leader"), (ofLeader.Id, Status.Parser.ParseFrom(ofLeader.Payload).Role));
    }

    [Fact]
    public async Task Requests_for_a_silent_member_do_not_shut_out_those_for_another()
    {
        await StartAsync();
        _nodes[2].Stop();
        using var silent = new TcpListener(IPAddress.Loopback, _nodes[2].Client.Port);
        silent.Start();
        using var client = new RawClient(Address(1));
        Requests many = Wrap(Address(2), new Request { Id = 1, Write = Set });
        many.Relay.Requests.Requests_.AddRange(Enumerable.Repeat(many.Relay.Requests.Requests_[0], 8_191).ToArray());
        for (int i = 0; i < 8; i++)
            client.Send(many);
        client.Send(Wrap(Address(0), new Request { Id = 2, Write = Set }));
        Assert.Equal(Code.Ok, client.Receive().First(response => response.Id == 2).Code);
    }

    [Fact]
    public async Task A_member_that_forwards_its_own_removal_gets_the_response()
    {
        await StartAsync();
        using var peer = new RawClient(Address(1));
        var removal = new Requests { Requests_ = { new Request { Id = 7, RemoveMember = new() { Id = "n1" } } } };
        Response? response = null;
        // Refused while the last member's promotion is not committed.
        Waiting.Until(() => (response = peer.Ask(removal)).Code != Code.Refused, "the removal");
        Assert.Equal((Code.Ok, "n0 (voter), n2 (voter)"), (response!.Code, response.Payload.ToStringUtf8()));
    }

    [Fact]
    [Trait("Needs", "direct-driver")]
    public async Task A_relay_encrypts_both_hops_and_does_not_lend_its_rights()
    {
        _keys = MakeKeys();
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
        Waiting.Until(() => _log.All.Count(line => line.StartsWith("join by", StringComparison.Ordinal)) > 1, "joins");
        Assert.Contains(_log.All, line => line.StartsWith("join by the CURVE key of n2 from 127.0.0.1:")
            && line.EndsWith($": the replica n2 at {_nodes[2].Peer}"));
    }

    [Fact]
    [Trait("Needs", "direct-driver")]
    public async Task A_limited_key_uses_only_its_own_sessions_through_a_relay_that_has_the_next_key_of_the_cluster()
    {
        _keys = MakeKeys();
        _keysOfRelay = new KeyFolder(Path.Combine(_folder.Path, "rotated"));
        foreach (string file in Directory.GetFiles(_keys.Path, "*", SearchOption.AllDirectories))
        {
            string name = Path.GetRelativePath(_keys.Path, file);
            if (name != "server.key_secret")
                File.Copy(file, Path.Combine(_keysOfRelay.Path, name == "server.key" ? "server.old.key" : name));
        }
        File.Copy(Path.Combine(_keysOfRelay.Path, "server.key"), Path.Combine(_keys.Path, "server.new.key"));
        await StartAsync();
        // A socket that has no poller tries only the first key of the cluster.
        using RawClient owner = new(Address(1), _keysOfRelay.Open("client"));
        using RawClient limited = new(Address(1), _keysOfRelay.Open("limited"));
        SessionOpened Open(RawClient caller)
        {
            Requests open = Wrap("", new() { ChangeSession = new() });
            Response? opened = null;
            Waiting.Until(() => (opened = caller.Ask(open)).Code == Code.Ok, "a session");
            return SessionOpened.Parser.ParseFrom(opened!.Payload);
        }
        (SessionOpened theirs, SessionOpened own) = (Open(owner), Open(limited));
        Code Write(ulong session, ulong proof) => limited.Ask(Wrap("", new()
        {
            Write = SetOf("own/key"),
            Session = session,
            Sequence = 1,
            SessionProof = proof,
        })).Code;

        Assert.Equal(Code.Ok, Write(own.Session, own.Proof));
        Assert.Equal(Code.BadRequest, Write(theirs.Session, 0));
        Assert.Equal(Code.SessionExpired, Write(theirs.Session, own.Proof));
        var close = new ChangeSession { Action = ChangeSession.Types.Action.Close, Session = theirs.Session };
        Assert.Equal(
            Code.SessionExpired, limited.Ask(Wrap("", new() { ChangeSession = close, SessionProof = own.Proof })).Code);
        Assert.False(SessionProofs.ChangesSession(
            [.. new Request { ChangeSession = new() }.ToByteArray(), .. new Request { Read = Set }.ToByteArray()]));

        await using KvClient client =
            new(Options(Address(1)) with { Keys = _keys.Open("limited"), ListedServersOnly = true });
        Assert.Equal(1, (await client.IncrementAsync("own/count", 1)).Number);
    }

    [Fact]
    public void The_status_request_of_a_client_is_brief_and_says_that_it_uses_relays() =>
        Assert.True(StatusRequest.Parser.ParseFrom(RelayFormat.StatusRequest) is { UsesRelays: true, Brief: true });

    private static ByteString Set => SetOf("key");

    private static ByteString SetOf(string key) => new KvCommand
    {
        Operation = KvCommand.Types.Operation.Set,
        Key = ByteString.CopyFromUtf8(key),
    }.ToByteString();

    private static Requests Wrap(string address, Request request) =>
        new() { Relay = new() { Address = address, Requests = new() { Requests_ = { request } } } };

    private static void Lead(ChorusClient admin, int node) => Waiting.Poll(
        () => admin.TransferLeadershipAsync($"n{node}").AsTask().Result.IsOk, $"n{node} leads");

    private string Address(int node) => _nodes[node].ClientAddress;

    private ChorusClientOptions Options(string server) =>
        new() { Servers = [server], Keys = _keys?.Open("client"), Timeout = TimeSpan.FromSeconds(60) };

    private KeyFolder MakeKeys()
    {
        var keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        foreach (string name in new[] { "n0", "n1", "n2" })
            keys.Make(name, KeyRole.Member);
        keys.Make("client", KeyRole.Client);
        keys.Make("reader", KeyRole.Reader);
        keys.Make("limited").Trust(keys.TrustedFile("limited"), new Grant(KeyRole.Writer, ["own/"]));
        return keys;
    }

    private async Task StartAsync()
    {
        foreach (string id in (string[])["n0", "n1", "n2"])
        {
            _nodes.Add(new RunningReplica(
                id, "", _nodes.FirstOrDefault(),
                change: options => options with
                {
                    InMemory = true,
                    Keys = (id == "n1" ? _keysOfRelay ?? _keys : _keys)?.Open(id),
                    Raft = new() { ElectionTimeoutTicks = 300, DiskStallTicks = 6_000 },
                },
                host: options => new(options, () => new KvStateMachine(), _log)));
        }
        await using ChorusClient client = new(Options(Address(1)));
        await Waiting.UntilAsync(
            async () => await client.StatusAsync(Address(1)) is { Leader: "n0" } status
                && status.Members.Count(one => one.Member.Kind == Member.Types.Kind.Voter) == 3,
            "three voters");
    }

    private sealed class Lines : ILoggerFactory, ILogger
    {
        public ConcurrentQueue<string> All { get; } = [];

        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) => All.Enqueue(formatter(state, exception));

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public void Dispose()
        {
        }
    }
}
