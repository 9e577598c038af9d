using Chorus.Common.Messaging;
using Chorus.Common.Replica;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;

namespace Chorus.Tests.Messaging;

/// <summary>Both ends of the link within a process, driven by the thread of the test.</summary>
public sealed class LocalLinkTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly LocalLink _link = new();
    private readonly Wakeup _wakeup = new();
    private readonly ZmqMessage _response = new();
    private ZmqContext _context = null!;
    private ZmqClientTransport _server = null!;

    [Fact]
    [Trait("Needs", "direct-driver")]
    public void A_client_has_the_role_of_its_own_key_and_none_without_a_trusted_one()
    {
        KeyFolder keys = ListenWithKeys();
        keys.Make("stranger");

        Assert.Equal(SocketEventKind.HandshakeFailedProtocol, NextEvent(Dial(null)));
        LocalDialer stranger = Dial(keys.Open("stranger"));
        Assert.Equal(SocketEventKind.HandshakeFailedAuthentication, NextEvent(stranger));
        Assert.False(stranger.TrySend([1]));

        ClientConnection connection = Ask(Connect(keys.Open("app")));
        Assert.Equal("app", connection.Caller!.Name);
        Assert.Equal("writer", connection.Caller.Role);
        Assert.Equal("127.0.0.1:0", connection.Traffic!.Address);
    }

    [Fact]
    [Trait("Needs", "direct-driver")]
    public void A_revoked_key_gets_no_request_served_and_no_response_until_it_is_replaced()
    {
        KeyFolder keys = ListenWithKeys();
        LocalDialer client = Connect(keys.Open("app"));
        ClientConnection old = Ask(client);
        Assert.True(client.TrySend([2]));

        File.Delete(keys.TrustedFile("app"));
        Waiting.Until(() => _context.Gate!.Removals > 0, "the revocation");
        _server.Send(old, [3]);

        Assert.False(client.TryReceive(_response));
        Assert.False(_server.TryReceive(out _, out _));
        Assert.True(old.Traffic!.IsEnded);
        Assert.Equal(SocketEventKind.Disconnected, NextEvent(client));
        Assert.Equal(SocketEventKind.HandshakeFailedAuthentication, NextEvent(client));

        keys.Make("app", KeyRole.Reader);
        Waiting.Until(() => NextEvent(client) == SocketEventKind.HandshakeSucceeded, "the new key");
        Assert.Equal("reader", Ask(client).Caller!.Role);
    }

    [Fact]
    public void The_end_of_a_server_delivers_its_responses_and_leaves_no_request_to_the_next()
    {
        Listen();
        LocalDialer client = Connect();
        ClientConnection first = Ask(client);
        _server.Send(first, [7]);
        Assert.True(client.TrySend([2]));
        LocalDialer unaccepted = Connect();
        Assert.True(unaccepted.TrySend([3]));

        Close();

        Assert.True(first.Traffic!.IsEnded);
        Assert.False(client.TrySend([4]));
        Assert.Equal(SocketEventKind.Disconnected, NextEvent(unaccepted));
        Assert.Equal(SocketEventKind.Disconnected, NextEvent(client));
        Assert.True(client.TryReceive(_response));
        Assert.Equal([7], _response.ToArray());
        Assert.False(client.TryReceiveEvent(client.ConnectAtMs, out _));
        Assert.True(client.WasRefused);

        Listen();
        Assert.Equal(SocketEventKind.HandshakeSucceeded, NextEvent(client));
        Assert.False(_server.TryReceive(out _, out _));
        Assert.NotSame(first, Ask(client));
    }

    [Fact]
    public void A_full_queue_takes_no_frame_until_the_server_has_read()
    {
        Listen();
        LocalDialer client = Connect();

        Assert.True(client.TrySend(new byte[2 * LocalDialer.WaitingBytesMax]));
        Assert.False(client.TrySend([1]));
        Assert.True(_server.HasLocalRequests);
        Assert.True(_server.TryReceive(out _, out ReadOnlySpan<byte> frame));

        Assert.Equal(2 * LocalDialer.WaitingBytesMax, frame.Length);
        Assert.False(_server.HasLocalRequests);
        Assert.True(client.TrySend([1]));
    }

    [Fact]
    public void A_frame_above_the_limit_ends_its_connection()
    {
        Listen(options: new ZmqTransportOptions { FrameSizeBytesMax = 1_000 });
        LocalDialer client = Connect();

        Assert.True(client.TrySend(new byte[1_001]));

        Assert.False(_server.TryReceive(out _, out _));
        Assert.Equal(SocketEventKind.Disconnected, NextEvent(client));
    }

    [Theory]
    [InlineData(1_000, 1 << 30)]
    [InlineData(1 << 30, 1_000)]
    public void A_client_that_leaves_its_responses_unread_is_cut_off(long bytesMax, long bytesInAllMax)
    {
        Listen(options: new ZmqTransportOptions { WaitingBytesMax = bytesMax, WaitingBytesInAllMax = bytesInAllMax });
        LocalDialer client = Connect();
        ClientConnection connection = Ask(client);

        Waiting.Until(
            () =>
            {
                _server.Send(connection, new byte[100]);
                return _server.DroppedTotal > 0;
            },
            "the cut");

        Assert.Equal(SocketEventKind.Disconnected, NextEvent(client));
    }

    [Fact]
    public void A_remote_client_is_served_beside_a_busy_link_and_gets_only_its_own_responses()
    {
        Listen();
        LocalDialer client = Connect();
        ClientConnection local = Ask(client);
        using var remote = new DealerSocket(_context);
        remote.Connect(_server.LocalEndpoint);
        remote.SendFrame([2]);

        ClientConnection other = local;
        Waiting.Until(
            () => client.TrySend([1]) && _server.TryReceive(out other, out _) && other != local, "the remote frame");
        _server.Send(local, [3]);
        _server.Send(other, [4]);

        Waiting.Until(() => remote.TryReceiveFrame(_response), "the remote response");
        Assert.Equal([4], _response.ToArray());
        Assert.True(client.TryReceive(_response));
        Assert.Equal([3], _response.ToArray());
        Assert.False(client.TryReceive(_response));
    }

    public void Dispose()
    {
        Close();
        _response.Dispose();
        _wakeup.Dispose();
        _folder.Dispose();
    }

    private static SocketEventKind NextEvent(LocalDialer client)
    {
        SocketEvent happened = default;
        Waiting.Until(() => client.TryReceiveEvent(Environment.TickCount64, out happened), "an event");
        return happened.Kind;
    }

    private KeyFolder ListenWithKeys()
    {
        var keys = new KeyFolder(_folder.Path);
        keys.Make("a", KeyRole.Member);
        keys.Make("app", KeyRole.Writer);
        Listen(keys.Open("a"));
        return keys;
    }

    private void Listen(Keyring? keys = null, ZmqTransportOptions? options = null)
    {
        _context = new ZmqContext(keys);
        _server = new ZmqClientTransport(_context, new Endpoint(Endpoint.Loopback, 0), options: options);
        _server.Serve(_link, _wakeup);
    }

    private void Close()
    {
        _server.Dispose();
        _context.Dispose();
    }

    private LocalDialer Dial(Keyring? keys) => new(_link, _server.LocalEndpoint, keys, () => { });

    private LocalDialer Connect(Keyring? keys = null)
    {
        LocalDialer client = Dial(keys);
        Assert.Equal(SocketEventKind.HandshakeSucceeded, NextEvent(client));
        return client;
    }

    private ClientConnection Ask(LocalDialer client)
    {
        Assert.True(client.TrySend([1]));
        Assert.True(_server.TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame));
        Assert.Equal([1], frame.ToArray());
        return connection;
    }
}
