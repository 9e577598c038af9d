using System.Net;
using System.Net.Sockets;
using Chorus.Common.Messaging;
using Chorus.Common.Replica;
using Chorus.Tests.Curve;
using Chorus.Tests.Hosting;
using static Chorus.Tests.Curve.ScriptedPeer;

namespace Chorus.Tests.Messaging;

/// <summary>The built-in driver with keys, against peers that break the rules.</summary>
[Trait("Needs", "direct-driver")]
public sealed class CurveConnectionTests : IDisposable
{
    private const int FrameBytesMax = 1_000;

    private static readonly Endpoint AnyPort = new(Endpoint.Loopback, 0);

    private readonly SocketKeys _keys = new();
    private readonly Heard _heard = new();
    private readonly ZmqMessage _message = new();
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ZmqContext _context;
    private readonly RouterSocket _router;
    private readonly DealerSocket _dealer;
    private readonly SocketMonitor _dealerEvents;
    private readonly Endpoint _server;

    public CurveConnectionTests()
    {
        _context = new ZmqContext(ZmqLibrary.Direct, _keys.Keyring) { Logger = _heard };
        _router = new RouterSocket(_context) { Options = { MaxMessageSizeBytes = FrameBytesMax } };
        _server = _router.Bind(AnyPort);
        _dealer = new DealerSocket(_context) { Options = { MaxMessageSizeBytes = FrameBytesMax } };
        // Otherwise a connection that goes on waiting would end too, as if it had been refused.
        _router.Options.HandshakeTimeoutMs = _dealer.Options.HandshakeTimeoutMs = 0;
        _dealerEvents = new SocketMonitor(_dealer);
        _listener.Start();
    }

    public void Dispose()
    {
        foreach (IDisposable part in (IDisposable[])[_dealerEvents, _dealer, _router, _listener, _context, _keys])
            part.Dispose();
    }

    [Theory]
    [InlineData("replayed")]
    [InlineData("missing")]
    [InlineData("changed")]
    [InlineData("changed and long")]
    [InlineData("with a reserved flag")]
    [InlineData("in the clear")]
    [InlineData("a ping in the clear")]
    [InlineData("a second hello")]
    public void A_forged_frame_ends_its_connection_and_is_counted_and_logged(string fault)
    {
        using var port = new ZmqClientTransport(_context, AnyPort, logger: _heard);
        using var client = ScriptedConnection.Introduce(port.LocalEndpoint, _keys);
        byte[] first = client.Frame([1]);
        byte[] second = client.Frame(new byte[fault == "changed and long" ? 500_000 : 1]);
        byte[] third = client.Frame([3]);
        byte[] forged = fault switch
        {
            "replayed" => first,
            "missing" => third,
            "with a reserved flag" => [8, .. second[1..]],
            "in the clear" => Frame([2]),
            "a ping in the clear" => Frame(Command("PING", [0, 0]), ScriptedConnection.Command),
            "a second hello" => Frame(new ScriptedPeer(_keys.Member).Hello(_keys.Server.Public)),
            _ => [.. second[..^1], (byte)~second[^1]],
        };
        client.TryWrite([.. first, .. forged, .. second, .. third]);

        Assert.Equal(0, client.AwaitEnd());
        Assert.True(port.TryReceive(out _, out ReadOnlySpan<byte> frame));
        Assert.Equal([1], frame.ToArray());
        Waiting.Until(
            () =>
            {
                Assert.False(port.TryReceive(out _, out _));
                return _context.Counters.All().Contains(new("chorus_connections_forged_total", 1));
            },
            "the count");
        Assert.Contains("a frame was changed, repeated or removed", Assert.Single(_heard.Warnings));
    }

    [Fact]
    public void A_client_reports_a_forged_frame_and_connects_again()
    {
        using (ScriptedConnection server = AcceptDealer().Introduce())
        {
            server.Frame([1]);
            server.SendMessage([2]);
            _dealerEvents.Await(SocketEventKind.Forged);
        }
        AssertDealerWorks();
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void No_frame_before_ready_becomes_a_message(int steps)
    {
        using ScriptedConnection client = ScriptedConnection.Connect(_server, _keys).Introduce(steps);
        byte[] next = steps == 1 ? client.Peer.Hello(_keys.Server.Public) : client.Peer.Initiate(client.LastCommand);
        client.Write([.. Frame(next), .. steps == 1 ? Frame([1]) : client.Frame([1])]);
        Assert.Equal(0, client.AwaitEnd());
        Assert.False(_router.TryReceiveFrame(_message));

        using ScriptedConnection server = AcceptDealer().Introduce(steps);
        server.Write(Frame([1]));
        Assert.Equal(0, server.AwaitEnd());
        Assert.False(_dealer.TryReceiveFrame(_message));
    }

    [Fact]
    public void Ready_and_the_first_message_may_come_in_one_read()
    {
        using ScriptedConnection server = AcceptDealer().Introduce(steps: 2);
        server.Write([.. Frame(server.Peer.Ready(server.LastCommand)), .. server.Frame([7])]);
        Assert.Equal([[7]], _dealer.ReceiveMessage());
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_huge_length_ends_the_connection_at_each_stage(int steps)
    {
        foreach (ulong length in (ulong[])[1 << 20, 1ul << 31, long.MaxValue - 32, long.MaxValue, 1ul << 63, ~0ul])
        {
            using ScriptedConnection client = ScriptedConnection.Connect(_server, _keys).Introduce(steps);
            using ScriptedConnection server = AcceptDealer().Introduce(steps);
            foreach (ScriptedConnection peer in (ScriptedConnection[])[client, server])
            {
                peer.Write([2, .. BigEndian(length), 7]);
                Assert.Equal(0, peer.AwaitEnd());
            }
        }
    }

    [Fact]
    public void The_limit_on_a_frame_applies_to_its_clear_text()
    {
        using var events = new SocketMonitor(_router);
        using var client = ScriptedConnection.Introduce(_server, _keys);
        client.SendMessage(new byte[FrameBytesMax]);
        Assert.Equal(FrameBytesMax, _router.ReceiveMessage()[1].Length);
        client.SendMessage(new byte[FrameBytesMax + 1]);
        events.Await(SocketEventKind.Oversized);
        client.AwaitEnd();
        Assert.False(_router.TryReceiveFrame(_message));
    }

    [Theory]
    [InlineData("Identity", 255, true)]
    [InlineData("Identity", 256, false)]
    [InlineData("X-Other", 7_000, true)]
    [InlineData("X-Other", 100_000, false)]
    public void Metadata_is_limited(string name, int length, bool isAccepted)
    {
        byte[] value = [.. Enumerable.Repeat((byte)'x', length)];
        using var client = ScriptedConnection.Connect(_server, _keys);
        client.Peer.Edit = Changing("metadata", usual => [.. usual, .. Property(name, value)]);
        client.Introduce(steps: 2);
        byte[] initiate = client.Peer.Initiate(client.LastCommand);
        if (!isAccepted)
        {
            client.TryWrite(Frame(initiate));
            Assert.Equal(0, client.AwaitEnd());
            return;
        }
        client.Ask(initiate);
        client.SendMessage([7]);
        Assert.Equal(name == "Identity", _router.ReceiveMessage()[0].SequenceEqual(value));
    }

    [Fact]
    public void Silent_connections_block_nobody_and_are_given_up()
    {
        List<ScriptedConnection> silent = [ScriptedConnection.Connect(_server, _keys)];
        for (int i = 0; i < 60; i++)
            silent.Add(ScriptedConnection.Connect(_server, _keys).Introduce(steps: 1 + (i % 2)));
        AssertRouterWorks();
        silent.ForEach(connection => connection.Dispose());

        _router.Options.HandshakeTimeoutMs = 50;
        using var late = ScriptedConnection.Connect(_server, _keys);
        late.AwaitEnd();
    }

    [Fact]
    public void Nothing_is_left_of_a_message_amid_which_the_server_has_gone()
    {
        using (ScriptedConnection server = AcceptDealer().Introduce())
            server.Write([.. server.Frame([1], ScriptedConnection.More), .. server.Frame(new byte[500])[..300]]);
        AssertDealerWorks();
    }

    [Fact]
    public void Pongs_behind_a_damaged_length_are_no_sign_of_life()
    {
        (_dealer.Options.HeartbeatIntervalMs, _dealer.Options.HeartbeatTimeoutMs) = (1, 300);
        using ScriptedConnection server = AcceptDealer().Introduce();
        server.TryWrite([2, .. BigEndian(FrameBytesMax)]);
        int pings = 0;
        try
        {
            for (; ; pings++)
            {
                server.Receive(ScriptedConnection.Command);
                server.TryWrite(server.Frame(Command("PONG", []), ScriptedConnection.Command));
            }
        }
        catch (IOException)
        {
            Assert.InRange(pings, 0, 2);
        }
    }

    [Fact]
    public void A_port_with_another_purpose_is_not_blamed_on_the_keys()
    {
        using var publisher = new XPublisherSocket(_context);
        _dealer.Connect(publisher.Bind(AnyPort));
        _dealerEvents.Await(SocketEventKind.HandshakeFailedType);
    }

    [Fact]
    public void An_error_names_the_cause_and_does_not_end_the_retries()
    {
        using (ScriptedConnection server = AcceptDealer().Introduce(steps: 2))
        {
            server.SendUnsealed(Command("ERROR", [3, .. "400"u8]));
            _dealerEvents.Await(SocketEventKind.HandshakeFailedAuthentication);
        }
        AssertDealerWorks();
    }

    [Fact]
    public void A_client_connects_again_while_its_old_handshakes_are_computed()
    {
        _dealer.Options.ReconnectIntervalMs = _dealer.Options.ReconnectIntervalMaxMs = 1;
        for (int i = 0; i < 40; i++)
        {
            using ScriptedConnection server = AcceptDealer();
            if (i % 2 == 0)
                server.Greet();
            else
                server.SendUnsealed(server.Introduce(steps: 1).Peer.Welcome(server.LastCommand));
        }
        AssertDealerWorks();
    }

    [Fact]
    public void Pings_pongs_and_subscriptions_travel_in_boxes()
    {
        using var publisher = new XPublisherSocket(_context);
        using var subscriber = ScriptedConnection.Introduce(publisher.Bind(AnyPort), _keys, "SUB");
        subscriber.Write(subscriber.Frame(Command("PING", [0, 0, 7]), ScriptedConnection.Command));
        Assert.Equal(Command("PONG", [7]), subscriber.Receive(ScriptedConnection.Command));
        subscriber.Write(subscriber.Frame(Command("SUBSCRIBE", [7]), ScriptedConnection.Command));
        Assert.Equal([[1, 7]], publisher.ReceiveMessage());
        subscriber.Write(subscriber.Frame(Command("CANCEL", [7]), ScriptedConnection.Command));
        Assert.Equal([[0, 7]], publisher.ReceiveMessage());

        (_dealer.Options.HeartbeatIntervalMs, _dealer.Options.HeartbeatTimeoutMs) = (1, Waiting.PatienceMs);
        using ScriptedConnection server = AcceptDealer().Introduce();
        Assert.Equal(Command("PING", [0, 0]), server.Receive(ScriptedConnection.Command));
    }

    [Fact]
    public void A_key_whose_role_does_not_open_the_port_gets_an_error_in_place_of_ready()
    {
        ScriptedKeys writer = AwaitTrust("writer", KeyRole.Writer);
        using var port = new ZmqPeerTransport(_context, AnyPort);
        using var client = ScriptedConnection.Connect(port.LocalEndpoint, _keys);
        client.Peer = new ScriptedPeer(writer);
        client.Introduce(steps: 2);

        Assert.Equal(Command("ERROR", [3, .. "400"u8]), client.Ask(client.Peer.Initiate(client.LastCommand)));
        Assert.Equal(0, client.AwaitEnd());
        Assert.Contains("for replicas: the CURVE key of writer has the role", Assert.Single(_heard.Warnings));
    }

    [Fact]
    public void A_message_keeps_its_key_when_another_connection_has_taken_the_descriptor()
    {
        ScriptedKeys reader = AwaitTrust("reader", KeyRole.Reader);
        using var events = new SocketMonitor(_router);
        using (ScriptedConnection first = IntroduceAs(reader, _server))
            first.SendMessage([1]);
        events.Await(SocketEventKind.Disconnected);
        using var second = ScriptedConnection.Introduce(_server, _keys);
        second.SendMessage([2]);

        _router.Options.ReceiveTimeoutMs = Waiting.PatienceMs;
        foreach (string name in (string[])["reader", "reader", "member", "member"])
        {
            Assert.True(_router.ReceiveFrame(_message));
            Assert.Equal(name, _message.Caller!.Name);
        }
    }

    [Fact]
    public void A_revocation_closes_exactly_the_connections_of_its_key_and_drops_what_they_have_sent()
    {
        ScriptedKeys leaver = AwaitTrust("leaver", KeyRole.Observer);
        using var feed = new ZmqFeedOutlet(_context, AnyPort);
        using var port = new ZmqClientTransport(_context, AnyPort);
        using var staying = ScriptedConnection.Introduce(feed.LocalEndpoint, _keys, "SUB");
        using ScriptedConnection silent = IntroduceAs(leaver, feed.LocalEndpoint, "SUB");
        using ScriptedConnection asking = IntroduceAs(leaver, port.LocalEndpoint);
        staying.SendMessage([1, 7]);
        Waiting.Until(() => feed.TryReceiveSubscription(out _, out _), "the subscription");
        asking.SendMessage([1]);
        Waiting.Until(port.Socket.HasMessage, "the request");

        // No owner looks at its socket meanwhile.
        File.Delete(_keys.Folder.TrustedFile("leaver"));
        silent.AwaitEnd();
        asking.AwaitEnd();

        Assert.False(port.TryReceive(out ClientConnection _, out _));
        feed.Send([7], [8], [9]);
        Assert.Equal([7], staying.Receive(ScriptedConnection.More));
        Waiting.Until(() => _heard.Warnings.Count == 2, "both are logged");
        Assert.All(_heard.Warnings, line => Assert.Contains("revoked CURVE key of leaver", line));
    }

    [Fact]
    public void A_server_with_keys_refuses_NetMQ()
    {
        using var context = new ZmqContext(ZmqLibrary.Managed, _keys.Keyring);
        using var router = new RouterSocket(context);
        Assert.Contains("cannot use NetMQ", Assert.Throws<KeyringException>(() => router.Bind(AnyPort)).Message);
    }

    private ScriptedKeys AwaitTrust(string name, KeyRole role)
    {
        ScriptedKeys keys = _keys.Make(name, role);
        string publicKey = _keys.Folder.Open(name).PublicKey;
        Waiting.Poll(() => _context.Gate!.HolderOf(publicKey, PortKind.Clients) is not null, "the key is read");
        return keys;
    }

    private ScriptedConnection IntroduceAs(ScriptedKeys keys, Endpoint server, string type = "DEALER")
    {
        var client = ScriptedConnection.Connect(server, _keys);
        client.Peer = new ScriptedPeer(keys, type);
        return client.Introduce();
    }

    private ScriptedConnection AcceptDealer()
    {
        if (_dealer.Diagnosis is null)
        {
            _dealer.Connect(Endpoint.Parse(_listener.LocalEndpoint.ToString()!));
            // Otherwise it would read the greeting of the listener, by a connection of its own.
            _dealer.Diagnosis!.Address = null;
        }
        return ScriptedConnection.Accept(_listener, _keys);
    }

    private void AssertDealerWorks()
    {
        using ScriptedConnection server = AcceptDealer().Introduce();
        server.SendMessage([42]);
        Assert.Equal([[42]], _dealer.ReceiveMessage());
    }

    private void AssertRouterWorks()
    {
        using var client = ScriptedConnection.Introduce(_server, _keys);
        client.SendMessage([42]);
        Assert.Equal([42], _router.ReceiveMessage()[1]);
    }
}
