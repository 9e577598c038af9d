using System.Text;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>What sockets of NetMQ need of their own, whatever library the other tests run over.</summary>
public sealed class ManagedSocketTests : IDisposable
{
    private static readonly Endpoint AnyPort = new(Endpoint.Loopback, 0);

    private readonly ZmqContext _context = new(ZmqLibrary.Managed);
    private readonly ZmqMessage _message = new();

    public void Dispose()
    {
        _message.Dispose();
        _context.Dispose();
    }

    [Fact]
    public void A_port_can_be_listened_on_again_as_soon_as_its_socket_is_disposed()
    {
        Endpoint endpoint = AnyPort;
        for (int i = 0; i < 20; i++)
        {
            using RouterSocket router = new(_context);
            endpoint = router.Bind(endpoint);
            using DealerSocket dealer = new(_context);
            dealer.Connect(endpoint);
            Assert.True(dealer.SendFrame("here"u8));
            Assert.True(router.ReceiveFrame(_message));
        }
    }

    [Fact]
    public void A_port_of_somebody_else_is_refused_at_once()
    {
        using RouterSocket first = new(_context);
        using RouterSocket second = new(_context);
        Endpoint taken = first.Bind(AnyPort);
        Assert.Contains("is in use", Assert.Throws<ZmqException>(() => second.Bind(taken)).Message);
    }

    [Fact]
    public void A_socket_listens_on_IPv6_stops_and_listens_again()
    {
        using RouterSocket router = new(_context);
        Endpoint endpoint = router.Bind(new Endpoint("::1", 0));
        string address = router.Options.LastEndpoint;
        Assert.Equal($"tcp://{endpoint}", address);
        router.Unbind(address);
        Waiting.Until(() => router.TryBind(address), "the port to be free");
        using DealerSocket dealer = new(_context);
        dealer.Connect(endpoint);
        Assert.True(dealer.SendFrame("here"u8));
        Assert.True(router.ReceiveFrame(_message));
    }

    [Fact]
    public void A_call_that_waits_ends_with_its_context()
    {
        using ZmqContext context = new(ZmqLibrary.Managed);
        using DealerSocket dealer = new(context);
        dealer.Bind(AnyPort);
        Thread other = new(context.Dispose);
        other.Start();
        ZmqException ended = Assert.Throws<ZmqException>(() => dealer.ReceiveFrame(_message));
        Assert.Contains("context is closed", ended.Message);
        other.Join();
    }

    [Fact]
    public void Routers_that_ping_can_be_closed_while_others_connect()
    {
        // Whatever goes wrong there ends the process, a moment later.
        for (int i = 0; i < 40; i++)
        {
            using RouterSocket router = new(_context);
            router.Options.HeartbeatIntervalMs = 10;
            router.Options.HeartbeatTimeoutMs = 1_000;
            Endpoint endpoint = router.Bind(AnyPort);
            DealerSocket[] dealers = [.. Enumerable.Range(0, 8).Select(_ => new DealerSocket(_context))];
            foreach (DealerSocket dealer in dealers)
                dealer.Connect(endpoint);
            Assert.True(dealers[0].SendFrame("first"u8));
            if (i % 2 == 0)
                Assert.True(router.ReceiveFrame(_message));
            router.Dispose();
            foreach (DealerSocket dealer in dealers)
                dealer.Dispose();
        }

        A_receive_returns_when_its_time_is_over();
    }

    [Fact]
    public void A_receive_returns_when_its_time_is_over()
    {
        using DealerSocket dealer = new(_context);
        dealer.Options.ReceiveTimeoutMs = 20;
        dealer.Bind(AnyPort);
        Assert.False(dealer.ReceiveFrame(_message));
    }

    [Fact]
    public void An_option_that_NetMQ_lacks_is_refused()
    {
        using XPublisherSocket publisher = new(_context);
        ZmqException refused = Assert.Throws<ZmqException>(() => publisher.Options.XPublisherNoDrop = true);
        Assert.Contains("NetMQ has no socket option", refused.Message);
    }

    [Fact]
    public void Both_libraries_understand_each_other()
    {
        using ZmqContext usual = new();
        using RouterSocket router = new(usual);
        using DealerSocket dealer = new(_context);
        router.Options.RouterMandatory = true;
        dealer.Options.Identity = "someone"u8;
        dealer.Connect(router.Bind(AnyPort));
        byte[] large = new byte[3_000_000];
        Random.Shared.NextBytes(large);
        Assert.True(dealer.SendFrame("a"u8, more: true));
        Assert.True(dealer.SendFrame(large));
        Assert.True(router.ReceiveFrame(_message));
        Assert.Equal("someone", Encoding.UTF8.GetString(_message.Span));
        Assert.True(router.ReceiveFrame(_message));
        Assert.True(router.ReceiveFrame(_message));
        Assert.Equal(large, _message.ToArray());
        Assert.True(router.SendFrame("someone"u8, more: true));
        Assert.True(router.SendFrame(large));
        Assert.True(dealer.ReceiveFrame(_message));
        Assert.Equal(large, _message.ToArray());
        Assert.False(_message.More);
    }
}
