using System.Net;
using System.Net.Sockets;
using System.Text;
using Chorus.Common.Messaging;
using Chorus.Tests.Log;

namespace Chorus.Tests.Keys;

/// <summary>A socket with keys exchanges no message with a peer that has not shown the cluster's key.</summary>
public sealed class DowngradeTests : IDisposable
{
    private static readonly byte[] Signature = [0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f];
    private static readonly byte[] OldMessages = [1, 0, 3, 0, .. "hi"u8];
    private static readonly byte[] Messages = [0, 0, 0, 2, .. "hi"u8];

    private static readonly Dictionary<string, byte[]> Peers = new()
    {
        ["ZMTP 1.0"] = OldMessages,
        ["ZMTP 1.0 with a long frame"] = [.. Signature[..^1], 0, .. OldMessages[2..]],
        ["ZMTP 1.0 with a version"] = [.. Signature, 0, 6, .. OldMessages],
        ["ZMTP 2.0"] = [.. Signature, 1, 6, .. Messages],
        ["text"] = [.. "SSH-2.0-OpenSSH_9.2\r\n"u8],
        ["NULL"] = [.. Greeting("NULL"), .. Command("READY", 0), .. Messages],
        ["PLAIN"] = [.. Greeting("PLAIN"), .. Command("WELCOME", 0), .. Command("READY", 0), .. Messages],
        ["CURVE without a handshake"] = [.. Greeting("CURVE"), .. Messages],
        ["CURVE without WELCOME"] = [.. Greeting("CURVE"), .. Command("READY", 60), .. Messages],
        ["CURVE without the key"] =
            [.. Greeting("CURVE"), .. Command("WELCOME", 160), .. Command("READY", 60), .. Messages],
    };

    private readonly TemporaryDirectory _folder = new();
    private readonly TcpListener _port = new(IPAddress.Loopback, 0);
    private readonly Keyring _keys;

    public DowngradeTests()
    {
        var keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        keys.Make("a", KeyRole.Member);
        _keys = keys.Open("a");
        _port.Start();
    }

    public static TheoryData<string> PeerNames => [.. Peers.Keys];

    private Endpoint Address => Endpoint.Parse(_port.LocalEndpoint.ToString()!);

    public void Dispose()
    {
        _port.Dispose();
        _folder.Dispose();
    }

    [Theory]
    [MemberData(nameof(PeerNames))]
    public void NetMQ_neither_sends_nor_receives_a_message(string peer)
    {
        using var context = new ZmqContext(ZmqLibrary.Managed, _keys);
        using var dealer = new DealerSocket(context);
        using var message = new ZmqMessage();
        dealer.Connect(Address);
        Assert.True(dealer.TrySendFrame("secret"u8));

        // The second connection is one that NetMQ has made by itself.
        Assert.DoesNotContain("secret", Converse(Peers[peer]), StringComparison.Ordinal);
        Assert.DoesNotContain("secret", Converse(Peers[peer]), StringComparison.Ordinal);
        Assert.False(dealer.TryReceiveFrame(message));
    }

    [Theory]
    [MemberData(nameof(PeerNames))]
    public void NetMQ_does_not_reveal_a_subscription(string peer)
    {
        using var context = new ZmqContext(ZmqLibrary.Managed, _keys);
        using var subscriber = new SubscriberSocket(context);
        subscriber.Subscribe("secret"u8);
        subscriber.Connect(Address);

        Assert.DoesNotContain("secret", Converse(Peers[peer]), StringComparison.Ordinal);
    }

    [LinuxTheory]
    [MemberData(nameof(PeerNames))]
    public void The_built_in_driver_neither_sends_nor_receives_a_message(string peer)
    {
        using var context = new ZmqContext(ZmqLibrary.Direct, _keys);
        using var dealer = new DealerSocket(context) { Options = { HandshakeTimeoutMs = 0 } };
        using var message = new ZmqMessage();
        dealer.Connect(Address);
        Assert.True(dealer.TrySendFrame("secret"u8));

        Assert.DoesNotContain("secret", Converse(Peers[peer]), StringComparison.Ordinal);
        Assert.DoesNotContain("secret", Converse(Peers[peer]), StringComparison.Ordinal);
        Assert.False(dealer.TryReceiveFrame(message));
    }

    [LinuxTheory]
    [MemberData(nameof(PeerNames))]
    public void A_server_neither_sends_nor_receives_a_message(string peer)
    {
        using var context = new ZmqContext(ZmqLibrary.Direct, _keys);
        using var dealer = new DealerSocket(context) { Options = { HandshakeTimeoutMs = 0 } };
        using var message = new ZmqMessage();
        Endpoint address = dealer.Bind(new Endpoint(Endpoint.Loopback, 0));
        using var caller = new TcpClient(address.Host, address.Port);

        Assert.Equal(64, Converse(Peers[peer], caller.Client).Length);
        Assert.False(dealer.TrySendFrame("secret"u8));
        Assert.False(dealer.TryReceiveFrame(message));
    }

    [Fact]
    [Trait("Needs", "direct-driver")]
    public void NetMQ_checks_the_peer_that_replaces_a_server_and_then_returns_to_the_server()
    {
        using var context = new ZmqContext(ZmqLibrary.Managed, _keys);
        using var dealer = new DealerSocket(context);
        Endpoint address = FreeAddress();
        dealer.Connect(address);
        EchoOnce(dealer, address);

        using (var impostor = new TcpListener(IPAddress.Loopback, address.Port))
        {
            impostor.Start();
            Assert.True(dealer.TrySendFrame("secret"u8));
            Assert.DoesNotContain("secret", Converse(Peers["ZMTP 2.0"], impostor), StringComparison.Ordinal);
        }

        EchoOnce(dealer, address);
    }

    [Fact]
    public void NetMQ_reports_an_unreachable_server_and_queues_nothing_for_it()
    {
        using var context = new ZmqContext(ZmqLibrary.Managed, _keys);
        using var dealer = new DealerSocket(context);
        using var monitor = new SocketMonitor(dealer, watchesRefusals: true);
        dealer.Options.Immediate = true;
        dealer.Connect(FreeAddress());

        Waiting.Until(() => !monitor.TryReceive(out _) && monitor.WasRefused, "the refusal is reported");
        Assert.False(dealer.TrySendFrame("late"u8));
    }

    [Fact]
    public void NetMQ_leaves_a_peer_that_does_not_greet()
    {
        using var context = new ZmqContext(ZmqLibrary.Managed, _keys);
        using var dealer = new DealerSocket(context);
        dealer.Options.HandshakeTimeoutMs = 50;
        dealer.Connect(Address);

        Assert.InRange(Converse([]).Length, 0, Signature.Length);
    }

    private static Endpoint FreeAddress() => new(Endpoint.Loopback, FreePorts.Take(1)[0]);

    private static byte[] Greeting(string mechanism) =>
        [.. Signature, 3, 0, .. Encoding.ASCII.GetBytes(mechanism.PadRight(52, '\0'))];

    private static byte[] Command(string name, int bytes) =>
        [4, (byte)(1 + name.Length + bytes), (byte)name.Length, .. Encoding.ASCII.GetBytes(name), .. new byte[bytes]];

    // Starts a real server, and exchanges a message with it that is larger than all buffers on the way.
    private void EchoOnce(DealerSocket dealer, Endpoint address)
    {
        using var context = new ZmqContext(ZmqLibrary.Direct, _keys);
        using var router = new RouterSocket(context);
        using var message = new ZmqMessage();
        router.Options.ReceiveTimeoutMs = dealer.Options.ReceiveTimeoutMs = Waiting.PatienceMs;
        router.Bind(address);
        var large = new byte[3_000_000];
        new Random(1).NextBytes(large);

        Assert.True(dealer.SendFrame(large));
        byte[] peer;
        do
        {
            Assert.True(router.ReceiveFrame(message));
            peer = message.ToArray();
            Assert.True(router.ReceiveFrame(message));
        }
        while (message.Span.Length < large.Length);
        router.TryAnswer(peer, [message.ToArray()]);

        Assert.True(dealer.ReceiveFrame(message));
        Assert.True(message.Span.SequenceEqual(large));
    }

    // Plays the peer on the next connection. Returns what arrives until the caller leaves or has given itself away.
    private string Converse(byte[] script, TcpListener? port = null)
    {
        port ??= _port;
        Waiting.Until(port.Pending, "the socket connects");
        using Socket caller = port.AcceptSocket();
        return Converse(script, caller);
    }

    private static string Converse(byte[] script, Socket caller)
    {
        caller.ReceiveTimeout = Waiting.PatienceMs;
        caller.Send(script, SocketFlags.None, out _);
        var buffer = new byte[4096];
        string heard = "";
        while (!heard.Contains("secret", StringComparison.Ordinal))
        {
            int count = caller.Receive(buffer, SocketFlags.None, out SocketError error);
            Assert.NotEqual(SocketError.TimedOut, error);
            if (count == 0)
                break;
            heard += Encoding.Latin1.GetString(buffer, 0, count);
        }
        return heard;
    }
}
