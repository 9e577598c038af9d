using System.Buffers.Binary;
using System.Diagnostics;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using System.Text;
using Chorus.Common.Messaging;
using Chorus.Tests.Curve;

namespace Chorus.Tests.Messaging;

public sealed class PlainDirectSocketTests() : DirectSocketTests(hasKeys: false);

public sealed class EncryptedDirectSocketTests() : DirectSocketTests(hasKeys: true);

/// <summary>Sockets that speak ZeroMQ without a library: among themselves, and with NetMQ's.</summary>
[Trait("Needs", "direct-driver")]
public abstract class DirectSocketTests : IDisposable
{
    private static readonly Endpoint AnyPort = new(Endpoint.Loopback, 0);

    private readonly SocketKeys? _keys;
    private readonly ZmqContext _context;
    private readonly ZmqMessage _message = new();

    private protected DirectSocketTests(bool hasKeys)
    {
        _keys = hasKeys ? new SocketKeys() : null;
        _context = new ZmqContext(ZmqLibrary.Direct, _keys?.Keyring);
    }

    public void Dispose()
    {
        _message.Dispose();
        _context.Dispose();
        _keys?.Dispose();
        GC.SuppressFinalize(this);
    }

    [Theory]
    [InlineData(ZmqLibrary.Direct)]
    [InlineData(ZmqLibrary.Managed)]
    internal void Every_kind_of_socket_speaks_with_its_counterpart(ZmqLibrary other)
    {
        using ZmqContext context = new(other, _keys?.Keyring);
        Speaks(_context, context);
        // With keys, NetMQ is only a client.
        if (_keys is null)
            Speaks(context, _context);
    }

    [Theory]
    [InlineData(ZmqLibrary.Direct)]
    [InlineData(ZmqLibrary.Managed)]
    internal void A_connection_outlasts_an_owner_who_is_busy_for_longer_than_its_time_limit(ZmqLibrary other)
    {
        // A machine that stalls for the whole of the shorter limit ends the connection rightly.
        Assert.True(OutlastsBusyOwner(other, 1_500) || OutlastsBusyOwner(other, 6_000), "the connection has ended");
    }

    [Fact]
    public async Task A_port_is_free_at_once_although_child_processes_are_starting()
    {
        var endpoint = new Endpoint(Endpoint.Loopback, FreePorts.Take(1)[0]);
        Task children = Task.Run(() =>
        {
            for (int i = 0; i < 20; i++)
            {
                using Process child = Process.Start("true");
                child.WaitForExit();
            }
        });
        do
        {
            using RouterSocket router = new(_context);
            Assert.Equal(endpoint, router.Bind(endpoint));
        }
        while (!children.IsCompleted);
        await children;
    }

    private bool OutlastsBusyOwner(ZmqLibrary other, int patienceMs)
    {
        using ZmqContext context = new(other, _keys?.Keyring);
        using RouterSocket router = new(_context);
        using DealerSocket dealer = new(context);
        using SocketMonitor monitor = new(dealer);
        dealer.Options.HeartbeatIntervalMs = 50;
        dealer.Options.HeartbeatTimeoutMs = patienceMs;
        dealer.Connect(router.Bind(AnyPort));
        Poller poller = new();
        poller.Add(router);
        Assert.True(dealer.SendFrame("before"u8));
        Waiting.Until(() => poller.Wait(100) > 0, "a message");
        // Neither waits nor looks.
        long untilMs = Environment.TickCount64 + (2 * patienceMs);
        SpinWait.SpinUntil(() => Environment.TickCount64 > untilMs);
        List<SocketEventKind> told = [];
        bool stands = !Told().Contains(SocketEventKind.Disconnected);
        if (stands)
        {
            Assert.True(dealer.SendFrame("after"u8));
            Assert.Equal(["before", "after"], [Take(router), Take(router)]);
            Assert.Equal([SocketEventKind.HandshakeSucceeded], Told());
        }
        poller.Remove(router);
        return stands;

        List<SocketEventKind> Told()
        {
            while (monitor.TryReceive(out SocketEvent happened))
                told.Add(happened.Kind);
            return told;
        }

        string Take(RouterSocket from)
        {
            Waiting.Until(() => from.TryReceiveFrame(_message), "a name");
            Assert.True(from.TryReceiveFrame(_message));
            return Encoding.UTF8.GetString(_message.Span);
        }
    }

    [Fact]
    public void A_silent_side_is_given_up()
    {
        using DealerSocket dealer = new(_context);
        using SocketMonitor monitor = new(dealer);
        dealer.Options.HeartbeatIntervalMs = 20;
        dealer.Options.HeartbeatTimeoutMs = 50;
        Endpoint endpoint = dealer.Bind(AnyPort);
        using var silent = ScriptedConnection.Introduce(endpoint, _keys);
        SocketEvent happened = default;
        Waiting.Until(
            () => monitor.TryReceive(out happened) && happened.Kind == SocketEventKind.Disconnected, "the end");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Nothing_is_lost_or_changes_places_however_slowly_it_is_taken(bool isPolled)
    {
        const int Total = 20_000;
        using RouterSocket router = new(_context);
        using DealerSocket dealer = new(_context);
        router.Options.SendHighWatermark = dealer.Options.SendHighWatermark = 100;
        dealer.Connect(router.Bind(AnyPort));
        Poller poller = new();
        if (isPolled)
            poller.Add(router);
        // Lengths at which headers change, buffers end and frames are written from where they are.
        int[] lengths = [4, 255, 256, 4_096, 4_097, 70_000, 4, 4, 4, 300_000];
        byte[] frame = new byte[300_000];
        Random.Shared.NextBytes(frame);
        Thread sender = new(() =>
        {
            byte[] sent = [.. frame];
            for (int i = 0; i < Total; i++)
            {
                BinaryPrimitives.WriteInt32LittleEndian(sent, i);
                int length = i % 100 == 0 ? lengths[i / 100 % lengths.Length] : 4 + (i % 7);
                dealer.SendFrame(sent.AsSpan(0, length), more: true);
                dealer.SendFrame(sent.AsSpan(0, length));
            }
        });
        sender.Start();
        for (int i = 0; i < Total; i++)
        {
            Waiting.Until(() => (!isPolled || poller.Wait(100) >= 0) && router.TryReceiveFrame(_message), "a message");
            int length = i % 100 == 0 ? lengths[i / 100 % lengths.Length] : 4 + (i % 7);
            for (int part = 0; part < 2; part++)
            {
                Assert.True(router.TryReceiveFrame(_message));
                Assert.Equal(length, _message.Length);
                Assert.Equal(i, BinaryPrimitives.ReadInt32LittleEndian(_message.Span));
                Assert.True(_message.Span[4..].SequenceEqual(frame.AsSpan(4, length - 4)));
                Assert.Equal(part == 0, _message.More);
            }
        }

        sender.Join();
        poller.Remove(router);
    }

    [Fact]
    public void What_comes_while_a_message_is_being_taken_leaves_the_rest_of_it_alone()
    {
        using SubscriberSocket subscriber = new(_context);
        using XPublisherSocket publisher = new(_context);
        subscriber.Subscribe("t"u8);
        publisher.Connect(subscriber.Bind(AnyPort));
        Receive(publisher, ["\u0001t"u8.ToArray()]);
        Publish("t1"u8);
        subscriber.Options.ReceiveTimeoutMs = Waiting.PatienceMs;
        Assert.True(subscriber.ReceiveFrame(_message));
        int descriptor = _message.Descriptor;
        long before = BytesRead();
        Publish("t2"u8);
        Waiting.Until(() => BytesRead() > before, "the next message");
        Receive(subscriber, ["rest"u8.ToArray()]);
        Receive(subscriber, ["t2"u8.ToArray(), "rest"u8.ToArray()]);

        void Publish(ReadOnlySpan<byte> topic)
        {
            Assert.True(publisher.SendFrame(topic, more: true));
            Assert.True(publisher.SendFrame("rest"u8));
        }

        long BytesRead() =>
            ((IConnectionGauge)subscriber.Direct!).TryMeasure(descriptor, out long received, out _) ? received : 0;
    }

    [Fact]
    public void What_was_sent_before_the_end_can_be_taken_after_it()
    {
        using RouterSocket router = new(_context);
        using SocketMonitor monitor = new(router);
        Endpoint endpoint = router.Bind(AnyPort);
        using (var brief = ScriptedConnection.Introduce(endpoint, _keys))
        {
            for (int i = 0; i < 100; i++)
                brief.SendMessage([(byte)i], new byte[1_000]);
        }

        SocketEvent happened = default;
        Waiting.Until(
            () => monitor.TryReceive(out happened) && happened.Kind == SocketEventKind.Disconnected, "the end");
        for (int i = 0; i < 100; i++)
        {
            Assert.True(router.TryReceiveFrame(_message));
            Assert.True(router.TryReceiveFrame(_message));
            Assert.Equal([(byte)i], _message.ToArray());
            Assert.True(router.TryReceiveFrame(_message));
        }

        Assert.False(router.TryReceiveFrame(_message));
    }

    [Fact]
    public void What_is_sent_to_a_side_that_has_gone_waits_for_the_next_connection()
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        using DealerSocket dealer = new(_context);
        dealer.Connect(AnyPort with { Port = ((IPEndPoint)listener.LocalEndpoint).Port });
        Assert.True(TrySayMuchAndGo(listener, dealer));
        // A child process that another test is starting delays the reset, and TCP would accept the message until then.
        Waiting.Poll(() => !IsConnectedTo(listener), "the reset");
        Assert.True(dealer.SendFrame("kept"u8));
        Assert.True(dealer.ReceiveFrame(_message));
        using ScriptedConnection second = ScriptedConnection.Accept(listener, _keys).Introduce();
        Assert.Equal("kept"u8.ToArray(), second.Receive(flags: 0));
    }

    [Fact]
    public void Who_takes_nothing_notices_all_the_same_that_the_other_side_has_gone()
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        using DealerSocket dealer = new(_context);
        dealer.Options.HeartbeatIntervalMs = 20;
        dealer.Options.HeartbeatTimeoutMs = 50;
        dealer.Connect(AnyPort with { Port = ((IPEndPoint)listener.LocalEndpoint).Port });
        // A side that is held up before it has said it all is given up as silent, and connected to again.
        Waiting.Until(() => TrySayMuchAndGo(listener, dealer), "a whole message");
        Waiting.Until(listener.Pending, "another connection");
    }

    [Fact]
    public void A_closed_socket_sends_for_as_long_as_it_lingers()
    {
        using RouterSocket router = new(_context);
        Endpoint endpoint = router.Bind(AnyPort);
        string address = router.Options.LastEndpoint;
        router.Unbind(address);
        using (DealerSocket dealer = new(_context))
        {
            dealer.Options.LingerMs = 30_000;
            dealer.Connect(endpoint);
            Assert.True(dealer.TrySendFrame("last words"u8));
        }

        Assert.True(router.TryBind(address));
        Assert.True(router.ReceiveFrame(_message));
        Assert.True(router.ReceiveFrame(_message));
        Assert.Equal("last words", Encoding.UTF8.GetString(_message.Span));
    }

    [Fact]
    public void Bytes_that_make_no_sense_end_their_connection_and_nothing_else()
    {
        using RouterSocket router = new(_context);
        using XPublisherSocket publisher = new(_context);
        router.Options.MaxMessageSizeBytes = publisher.Options.MaxMessageSizeBytes = 1_000;
        Endpoint[] endpoints = [router.Bind(AnyPort), publisher.Bind(AnyPort)];
        Random random = new(1);
        for (int i = 0; i < 200; i++)
        {
            byte[] noise = new byte[random.Next(400)];
            random.NextBytes(noise);
            // Some of it follows a greeting, and some of that a handshake.
            using var stranger = ScriptedConnection.Connect(endpoints[i % 2], _keys, i % 2 == 0 ? "DEALER" : "SUB");
            if (i % 3 == 1)
                stranger.Greet();
            if (i % 3 == 2)
                stranger.Introduce();
            stranger.Write(noise);
        }

        using DealerSocket dealer = new(_context);
        using SubscriberSocket subscriber = new(_context);
        dealer.Connect(endpoints[0]);
        subscriber.Subscribe("honest"u8);
        subscriber.Connect(endpoints[1]);
        Assert.True(dealer.SendFrame("honest"u8));
        Waiting.Until(() => Hears(router, "honest"), "an honest message");
        Waiting.Until(() => Hears(publisher, "\u0001honest"), "an honest subscription");
    }

    [Fact]
    public void Answers_to_pings_do_not_pile_up_for_who_reads_none()
    {
        byte[] context = [.. "sixteen bytes..."u8];
        int pongBytes = _keys is null ? 23 : 56;
        // The kernel takes the first answers, so there must be more than its largest send buffer holds.
        long kernelBytes = long.Parse(File.ReadAllText("/proc/sys/net/ipv4/tcp_wmem").Split('\t')[2]);
        int pings = (int)((kernelBytes + (2 << 20)) / pongBytes);
        using RouterSocket router = new(_context);
        router.Options.ReceiveTimeoutMs = Waiting.PatienceMs;
        using var asker = ScriptedConnection.Introduce(router.Bind(AnyPort), _keys);
        Assert.Equal(1, AnswersTo(1));
        Assert.InRange(AnswersTo(pings), 100, pings - 1);

        int AnswersTo(int count)
        {
            router.Options.SendHighWatermark = 100;
            byte[] ping = ScriptedPeer.Command("PING", [0, 0, .. context]);
            asker.Write([.. Enumerable.Range(0, count).SelectMany(_ => asker.Frame(ping, ScriptedConnection.Command))]);

            // The pings may all still be in the kernel. The asker must not read before the router has seen the last.
            asker.SendMessage([1]);
            Assert.True(router.ReceiveFrame(_message));
            byte[] identity = _message.ToArray();
            Assert.True(router.ReceiveFrame(_message));
            router.Options.SendHighWatermark = int.MaxValue;
            Assert.True(router.SendFrame(identity, more: true));
            Assert.True(router.SendFrame("behind the last answer"u8));
            int pongs = 0;
            for (; asker.Receive() is (ScriptedConnection.Command, var pong); pongs++)
                Assert.Equal(ScriptedPeer.Command("PONG", context), pong);
            return pongs;
        }
    }

    [Fact]
    public void A_poller_waits_for_sockets_of_several_kinds_at_once()
    {
        using ZmqContext context = new(ZmqLibrary.Managed, keys: null);
        using RouterSocket own = new(_context);
        using RouterSocket managed = new(context);
        using DealerSocket dealer = new(_context);
        using DealerSocket other = new(context);
        using Wakeup wakeup = new();
        Poller poller = new();
        poller.Add(wakeup);
        poller.Add(own);
        poller.Add(managed);
        dealer.Connect(own.Bind(AnyPort));
        other.Connect(managed.Bind(AnyPort));
        Assert.True(dealer.SendFrame("m"u8));
        Waiting.Until(() => poller.Wait(100) > 0 && poller.IsReady(own), "the first");
        Assert.True(other.SendFrame("m"u8));
        Waiting.Until(() => poller.Wait(100) > 0 && poller.IsReady(managed), "the second");
        wakeup.Signal();
        Waiting.Until(() => poller.Wait(100) > 0 && poller.IsReady(wakeup), "the third");
        poller.Remove(own);
        wakeup.Clear();
        Waiting.Until(() => poller.Wait(100) > 0 && poller.IsReady(managed), "the second again");
        poller.Remove(managed);
    }

    // So much that the socket reads no further, and does not come to the end.
    private bool TrySayMuchAndGo(TcpListener listener, DealerSocket to)
    {
        using ScriptedConnection client = ScriptedConnection.Accept(listener, _keys).Introduce();
        try
        {
            client.SendMessage(new byte[300_000]);
        }
        catch (IOException)
        {
            return false;
        }

        Waiting.Until(() => to.HasMessage() || listener.Pending(), "a message, or another connection");
        client.Reset();
        return to.HasMessage();
    }

    private static bool IsConnectedTo(TcpListener listener) =>
        IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpConnections()
            .Where(connection => connection.RemoteEndPoint.Equals(listener.LocalEndpoint))
            .Any(connection => connection.State is TcpState.Established or TcpState.CloseWait);

    private bool Hears(ZmqSocket socket, string text)
    {
        while (socket.TryReceiveFrame(_message))
        {
            if (Encoding.UTF8.GetString(_message.Span) == text)
                return true;
        }

        return false;
    }

    private void Speaks(ZmqContext one, ZmqContext other)
    {
        byte[] large = new byte[3_000_000];
        Random.Shared.NextBytes(large);
        using RouterSocket router = new(one);
        using DealerSocket dealer = new(other);
        dealer.Options.Identity = "someone"u8;
        dealer.Options.HeartbeatIntervalMs = 10;
        dealer.Options.HeartbeatTimeoutMs = Waiting.PatienceMs;
        dealer.Connect(router.Bind(AnyPort));
        Exchange(dealer, router, [], [[], large, "a"u8.ToArray()], ["someone"u8.ToArray()]);
        Exchange(router, dealer, ["someone"u8.ToArray()], [large, "b"u8.ToArray(), large], []);

        using ReplySocket reply = new(one);
        using RequestSocket request = new(other);
        request.Connect(reply.Bind(AnyPort));
        for (int i = 0; i < 3; i++)
        {
            Exchange(request, reply, [], ["question"u8.ToArray(), []], []);
            Exchange(reply, request, [], [[], "answer"u8.ToArray()], []);
        }

        using XPublisherSocket publisher = new(one);
        using SubscriberSocket subscriber = new(other);
        subscriber.Subscribe("b"u8);
        subscriber.Connect(publisher.Bind(AnyPort));
        Receive(publisher, ["\u0001b"u8.ToArray()]);
        Assert.True(publisher.TrySendFrame("a1"u8));
        Exchange(publisher, subscriber, [], ["b2"u8.ToArray(), large], []);
        subscriber.Subscribe("c"u8);
        Receive(publisher, ["\u0001c"u8.ToArray()]);
        subscriber.Unsubscribe("b"u8);
        Receive(publisher, ["\0b"u8.ToArray()]);
        Assert.True(publisher.TrySendFrame("b3"u8));
        Exchange(publisher, subscriber, [], ["c4"u8.ToArray()], []);

        using PairSocket left = new(one);
        using PairSocket right = new(other);
        right.Connect(left.Bind(AnyPort));
        Exchange(right, left, [], ["to the left"u8.ToArray()], []);
        Exchange(left, right, [], ["to the right"u8.ToArray()], []);
    }

    private void Exchange(ZmqSocket from, ZmqSocket to, byte[][] address, byte[][] frames, byte[][] sender)
    {
        byte[][] sent = [.. address, .. frames];
        for (int i = 0; i < sent.Length; i++)
            Assert.True(from.SendFrame(sent[i], more: i < sent.Length - 1));
        Receive(to, [.. sender, .. frames]);
    }

    private void Receive(ZmqSocket socket, byte[][] frames)
    {
        socket.Options.ReceiveTimeoutMs = Waiting.PatienceMs;
        for (int i = 0; i < frames.Length; i++)
        {
            Assert.True(socket.ReceiveFrame(_message));
            Assert.True(frames[i].AsSpan().SequenceEqual(_message.Span), $"frame {i}: {_message.Length} bytes");
            Assert.Equal(i < frames.Length - 1, _message.More);
        }
    }
}
