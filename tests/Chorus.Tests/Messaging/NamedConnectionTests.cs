using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Chorus.Common.Messaging;
using Chorus.Common.Replica;
using Chorus.Tests.Hosting;

namespace Chorus.Tests.Messaging;

public sealed class NamedConnectionTests : IDisposable
{
    private static readonly Endpoint AnyPort = new(Endpoint.Loopback, 0);
    private static readonly IPAddress First = IPAddress.Parse("127.0.0.1");
    private static readonly IPAddress Second = IPAddress.Parse("127.0.0.2");

    private readonly ConcurrentDictionary<string, IPAddress[]> _names = new();
    private readonly ManualResetEventSlim _hangs = new();
    private int _lookUps;
    private readonly ZmqContext _context;
    private readonly ZmqMessage _message = new();

    public NamedConnectionTests() => _context = new ZmqContext { Names = new NameResolver(LookUp, 20, 5) };

    public void Dispose()
    {
        _hangs.Set();
        _message.Dispose();
        _context.Dispose();
    }

    [Fact]
    public void A_name_whose_look_up_hangs_holds_up_no_other_peer()
    {
        _names["good"] = [First];
        using ZmqPeerTransport target = new(_context, AnyPort);
        using ZmqPeerTransport transport = new(_context, AnyPort);
        string good = $"good:{target.LocalEndpoint.Port}";
        transport.Retain(["hangs:1", "hangs:2", good]);
        Waiting.Until(() => Reaches(transport, good, target), "a message by the other name");
    }

    [Fact]
    public void A_name_that_becomes_known_later_is_connected_to()
    {
        Heard heard = new();
        using ZmqPeerTransport target = new(_context, AnyPort);
        using ZmqPeerTransport transport = new(_context, AnyPort, logger: heard);
        string address = $"late:{target.LocalEndpoint.Port}";
        Waiting.Until(
            () =>
            {
                Assert.False(Reaches(transport, address, target));
                return heard.Lines.Any(line => line.Contains("the name late cannot be looked up"));
            },
            "the complaint");
        _names["late"] = [First];
        Waiting.Until(() => Reaches(transport, address, target), "a message");
        Assert.Single(heard.Lines, line => line.Contains("cannot be looked up"));
    }

    [Fact]
    public void All_addresses_of_a_name_are_tried()
    {
        using ZmqPeerTransport target = new(_context, AnyPort);
        using ZmqPeerTransport transport = new(_context, AnyPort);
        _names["both"] = [Second, IPAddress.Parse("127.0.0.3"), First];
        string address = $"both:{target.LocalEndpoint.Port}";
        Waiting.Until(() => Reaches(transport, address, target), "a message by the third address");
    }

    [IPv6Fact]
    public void A_name_with_nothing_but_an_ipv6_address_is_reached()
    {
        using ZmqPeerTransport target = new(_context, new Endpoint("::1", 0));
        using ZmqPeerTransport transport = new(_context, AnyPort);
        _names["six"] = [IPAddress.IPv6Loopback];
        string address = $"six:{target.LocalEndpoint.Port}";
        Waiting.Until(() => Reaches(transport, address, target), "a message by IPv6");
    }

    [Fact]
    public void A_connection_follows_a_name_to_another_machine()
    {
        using DealerSocket dealer = new(_context);
        using SocketMonitor monitor = new(dealer, watchesRefusals: true);
        using RouterSocket old = new(_context);
        using RouterSocket other = new(_context);
        Endpoint at = old.Bind(AnyPort);
        other.Bind(at with { Host = Second.ToString() });
        _names["moves"] = [First];
        var poller = new Poller();
        poller.Add(dealer);
        dealer.Options.Immediate = true;
        dealer.Connect(at with { Host = "moves" });
        Waiting.Until(() => ArrivesAt(old), "a message at the first machine");
        _names["moves"] = [Second];
        Waiting.Until(() => ArrivesAt(other), "a message at the second machine");
        List<SocketEventKind> told = [];
        Waiting.Until(
            () =>
            {
                while (monitor.TryReceive(out SocketEvent happened))
                    told.Add(happened.Kind);
                return told.Count >= 3;
            },
            "the news");
        Assert.Equal(
            [SocketEventKind.HandshakeSucceeded, SocketEventKind.Disconnected, SocketEventKind.HandshakeSucceeded],
            told);

        bool ArrivesAt(RouterSocket router)
        {
            poller.Wait(1);
            dealer.TrySendFrame("m"u8);
            return router.TryReceiveFrame(_message);
        }
    }

    [Fact]
    public void A_name_service_that_fails_later_breaks_nothing()
    {
        using ZmqPeerTransport target = new(_context, AnyPort);
        using ZmqPeerTransport transport = new(_context, AnyPort);
        _names["known"] = [First];
        HostName known = _context.Names.Use("known");
        string address = $"known:{target.LocalEndpoint.Port}";
        Waiting.Until(() => Reaches(transport, address, target), "a message");
        _names.Clear();
        Waiting.Until(() => known.Failure.Length > 0, "a look-up that fails");
        Assert.Equal([First], known.Addresses);
        Waiting.Until(() => Reaches(transport, address, target), "a message after that");
    }

    [Fact]
    public void An_address_that_is_missing_from_one_answer_still_belongs_to_the_name()
    {
        _names["many"] = [First, Second];
        HostName many = _context.Names.Use("many");
        Waiting.Until(() => many.Addresses.Count == 2, "the first answer");
        int before = Volatile.Read(ref _lookUps);
        _names["many"] = [First];
        Waiting.Until(() => !many.Has(Second), "the answers that no longer name it");
        Assert.InRange(Volatile.Read(ref _lookUps) - before, 2, int.MaxValue);
        Assert.True(many.Has(First));
    }

    [Fact]
    public void Blocking_calls_wait_for_the_name_and_no_longer_than_they_may()
    {
        using RouterSocket router = new(_context);
        using DealerSocket dealer = new(_context);
        using DealerSocket lost = new(_context);
        _names["good"] = [First];
        dealer.Connect(router.Bind(AnyPort) with { Host = "good" });
        Assert.True(dealer.SendFrame("m"u8));
        Assert.True(router.ReceiveFrame(_message));
        lost.Connect(new Endpoint("hangs", 1));
        lost.Options.SendTimeoutMs = lost.Options.ReceiveTimeoutMs = 10;
        Assert.False(lost.SendFrame("m"u8));
        Assert.False(lost.ReceiveFrame(_message));
    }

    [Fact]
    public void A_name_to_listen_on_is_looked_up_at_the_same_place()
    {
        _names["own"] = [IPAddress.Parse("203.0.113.7"), First];
        using ZmqPeerTransport transport = new(_context, new Endpoint("own", 0));
        Assert.Equal("own", transport.LocalEndpoint.Host);
        Assert.NotEqual(0, transport.LocalEndpoint.Port);
        ZmqException refused = Assert.Throws<ZmqException>(
            () => new ZmqPeerTransport(_context, new Endpoint("unknown", 0), "-raft"));
        Assert.Contains("unknown is not an address of this machine, or cannot be looked up", refused.Message);
        Assert.Contains("-raft", refused.Message);
    }

    [LinuxFact]
    public void An_interface_is_listened_on_by_its_name()
    {
        using ZmqPeerTransport target = new(_context, new Endpoint("lo", 0));
        using ZmqPeerTransport transport = new(_context, AnyPort);
        string address = $"127.0.0.1:{target.LocalEndpoint.Port}";
        Waiting.Until(() => Reaches(transport, address, target), "a message");
    }

    private static bool Reaches(ZmqPeerTransport from, string address, ZmqPeerTransport to)
    {
        from.Send(address, "h"u8, default);
        from.TryReceive(out _);
        return to.TryReceive(out PeerFrame frame) && frame.Header.Length > 0;
    }

    private IPAddress[] LookUp(string host)
    {
        if (host == "hangs")
            _hangs.Wait();
        Interlocked.Increment(ref _lookUps);
        return _names.TryGetValue(host, out IPAddress[]? found)
            ? found
            : throw new SocketException((int)SocketError.HostNotFound);
    }
}
