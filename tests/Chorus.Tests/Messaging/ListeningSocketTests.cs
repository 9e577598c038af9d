using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;
using Chorus.Common.Messaging;
using Chorus.Common.Replica;
using Chorus.Tests.Hosting;

namespace Chorus.Tests.Messaging;

/// <summary>What strangers, and careless clients, can make a listening socket keep, say and answer.</summary>
[Trait("Needs", "direct-driver")]
public sealed class ListeningSocketTests : IDisposable
{
    private static readonly Endpoint AnyPort = new(Endpoint.Loopback, 0);

    private readonly ZmqContext _context = new();
    private readonly ZmqMessage _message = new();

    public void Dispose()
    {
        _message.Dispose();
        _context.Dispose();
    }

    [Fact]
    public void Health_checks_are_counted_and_are_no_warning()
    {
        Heard heard = new();
        using ZmqClientTransport transport = new(_context, AnyPort, logger: heard);
        for (int i = 0; i < 20; i++)
        {
            using TcpClient check = new();
            check.Connect(transport.LocalEndpoint.Host, transport.LocalEndpoint.Port);
        }
        Waiting.Until(
            () => !transport.TryReceive(out _, out _) && Count("chorus_connections_gone_total") == 20, "twenty checks");
        Assert.Empty(heard.Warnings);
    }

    // Where the system may keep fewer waiting, some try again after a second, after three more, and after seven.
    [Theory]
    [InlineData("clients")]
    [InlineData("peers")]
    [InlineData("transfer")]
    [InlineData("feed")]
    public async Task A_thousand_connections_at_once_come_in_at_the_first_try(string port)
    {
        using ZmqClientTransport clients = new(_context, AnyPort);
        using ZmqPeerTransport peers = new(_context, AnyPort);
        using ZmqTransferServer transfer = new(_context, AnyPort);
        using ZmqFeedOutlet feed = new(_context, AnyPort);
        Endpoint endpoint = port switch
        {
            "clients" => clients.LocalEndpoint,
            "peers" => peers.LocalEndpoint,
            "transfer" => transfer.LocalEndpoint,
            _ => feed.LocalEndpoint,
        };
        List<Socket> sockets = [];
        for (int i = 0; i < 1_000; i++)
            sockets.Add(new Socket(System.Net.Sockets.SocketType.Stream, ProtocolType.Tcp));
        await Task.WhenAll(sockets.Select(socket => socket.ConnectAsync(endpoint.Host, endpoint.Port)));
        Assert.Equal(0, sockets.Sum(TriedAgain));
        sockets.ForEach(socket => socket.Dispose());
    }

    [Theory]
    [InlineData("clients", "DEALER")]
    [InlineData("peers", "DEALER")]
    [InlineData("transfer", "DEALER")]
    [InlineData("feed", "SUB")]
    public void Who_never_comes_to_the_end_of_a_message_is_cut_off_and_others_go_on(string port, string type)
    {
        Heard heard = new();
        var options = new ZmqTransportOptions { FrameSizeBytesMax = 1_000 };
        using ZmqClientTransport clients = new(_context, AnyPort, options: options, logger: heard);
        using ZmqPeerTransport peers = new(_context, AnyPort, options: options, logger: heard);
        using ZmqTransferServer transfer = new(_context, AnyPort, options: options, logger: heard);
        using ZmqFeedOutlet feed = new(_context, AnyPort, logger: heard);
        (Endpoint endpoint, Func<bool> take) = port switch
        {
            "clients" => (clients.LocalEndpoint, (Func<bool>)(() => clients.TryReceive(out _, out _))),
            "peers" => (peers.LocalEndpoint, () => peers.TryReceive(out _)),
            "transfer" => (transfer.LocalEndpoint, () => transfer.TryReceive(out _, out _, out _)),
            _ => (feed.LocalEndpoint, () => feed.TryReceiveSubscription(out _, out _)),
        };
        using RawSubscriber honest = new(endpoint, type: type);
        using RawSubscriber endless = new(endpoint, type: type);
        byte[] frame = [1, .. new byte[999]];
        long sent = 0;
        Waiting.Until(
            () =>
            {
                for (int i = 0; i < 100 && endless.TrySendPart(frame); i++)
                    sent += frame.Length;
                Assert.False(take());
                return Count("chorus_connections_cut_total") == 1;
            },
            "the end of it");
        Assert.True(sent > ConnectionLimits.MessageOverheadBytes, $"cut off after {sent} bytes");
        Assert.Single(heard.Warnings);
        honest.SendMessage([1, 2, 3]);
        Waiting.Until(take, "an honest message");
    }

    [Fact]
    public void Who_sends_many_whole_messages_is_not_cut_off()
    {
        var options = new ZmqTransportOptions { FrameSizeBytesMax = 1_000 };
        using ZmqClientTransport transport = new(_context, AnyPort, options: options);
        using DealerSocket dealer = new(_context);
        dealer.Connect(transport.LocalEndpoint);
        byte[] frame = new byte[1_000];
        int taken = 0;
        int sent = 0;
        Waiting.Until(
            () =>
            {
                for (int i = 0; i < 100; i++)
                    sent += dealer.TrySendFrame(frame) ? 1 : 0;
                // The loop is away for longer than it takes to look, now and then.
                if (sent % 7 == 0)
                    Thread.Yield();
                while (transport.TryReceive(out _, out _))
                    taken++;
                return taken > 5_000;
            },
            "five megabytes");
        Waiting.Until(() => !transport.TryReceive(out _, out _) || ++taken == sent, "the rest");
        Assert.Equal(0, Count("chorus_connections_cut_total"));
    }

    [Fact]
    public void Who_sends_one_message_after_the_other_is_not_cut_off()
    {
        var options = new ZmqTransportOptions { FrameSizeBytesMax = 10_000 };
        using ZmqClientTransport transport = new(_context, AnyPort, options: options);
        using DealerSocket dealer = new(_context);
        dealer.Connect(transport.LocalEndpoint);
        // A message that is found by waiting may be handed out in another way than one that is found by asking.
        Poller poller = new();
        poller.Add(transport.Socket);
        byte[] frame = new byte[10_000];
        long untilMs = Environment.TickCount64 + 500;
        int taken = 0;
        while (taken < 100 || Environment.TickCount64 < untilMs)
        {
            dealer.SendFrame(frame);
            Waiting.Until(() => poller.Wait(100) > 0 && transport.TryReceive(out _, out _), "a frame");
            Assert.False(transport.TryReceive(out _, out _));
            taken++;
        }
        Assert.Equal(0, Count("chorus_connections_cut_total"));
        poller.Remove(transport.Socket);
    }

    [Fact]
    public void Who_asks_and_never_reads_the_answers_is_cut_off_and_others_are_answered()
    {
        const long Limit = 16 << 20;
        var options = new ZmqTransportOptions { SendQueueFrames = 100_000, WaitingBytesMax = Limit };
        using ZmqClientTransport transport = new(_context, AnyPort, options: options);
        using RawSubscriber deaf = new(transport.LocalEndpoint, type: "DEALER");
        deaf.SendMessage([7]);
        ClientConnection asker = Take(transport);
        byte[] answer = new byte[64 << 10];
        long sent = 0;
        Waiting.Until(
            () =>
            {
                for (; sent < 2 * Limit; sent += answer.Length)
                    transport.Send(asker, answer);
                Assert.False(transport.TryReceive(out _, out _));
                return Count("chorus_connections_cut_total") == 1;
            },
            "the end of its patience");
        using DealerSocket honest = new(_context);
        honest.Connect(transport.LocalEndpoint);
        honest.SendFrame("question"u8);
        transport.Send(Take(transport), answer);
        Assert.True(honest.ReceiveFrame(_message));
        Assert.Equal(answer.Length, _message.Length);
    }

    [Fact]
    public void Of_many_who_do_not_read_together_those_are_cut_off_for_whom_most_waits()
    {
        const long Limit = 32 << 20;
        var options = new ZmqTransportOptions { SendQueueFrames = 100_000, WaitingBytesInAllMax = Limit };
        using ZmqClientTransport transport = new(_context, AnyPort, options: options);
        byte[] answer = new byte[64 << 10];
        List<RawSubscriber> deaf = [];
        for (int i = 0; i < 4; i++)
        {
            deaf.Add(new RawSubscriber(transport.LocalEndpoint, type: "DEALER"));
            deaf[^1].SendMessage([7]);
            ClientConnection asker = Take(transport);
            // 32, 16, 8 and 4 MiB: without the first one it is little enough.
            for (long sent = 0; sent < Limit >> i; sent += answer.Length)
                transport.Send(asker, answer);
        }
        Waiting.Until(
            () => !transport.TryReceive(out _, out _) && Count("chorus_connections_cut_total") == 1, "one to go");
        Assert.True(deaf[0].IsClosedByPublisher);
        deaf.ForEach(one => one.Dispose());
    }

    [Fact]
    public void All_that_stands_before_a_question_goes_back_before_its_answer()
    {
        using ZmqClientTransport transport = new(_context, AnyPort);
        using DealerSocket dealer = new(_context);
        dealer.Connect(transport.LocalEndpoint);
        // REQ, REQ with ZMQ_REQ_CORRELATE, REQ through two proxies, DEALER through a proxy.
        byte[][] envelopes = [[], [1, 2, 3, 4], [0, 9, 9, 9, 9], "chosen"u8.ToArray()];
        byte[][][] all =
        [
            [[]], [envelopes[1], []], [envelopes[2], envelopes[3], envelopes[1], []], [envelopes[2]],
        ];
        foreach (byte[][] envelope in all)
        {
            foreach (byte[] part in envelope)
                Assert.True(dealer.SendFrame(part, more: true));
            dealer.SendFrame("question"u8);
            ClientConnection asker = Take(transport);
            transport.Send(asker, "answer"u8);
            foreach (byte[] part in envelope)
            {
                Assert.True(dealer.ReceiveFrame(_message));
                Assert.Equal(part, _message.ToArray());
            }
            Assert.True(dealer.ReceiveFrame(_message));
            Assert.Equal("answer", Encoding.UTF8.GetString(_message.Span));
            Assert.False(_message.More);
        }
        Assert.Equal(0, transport.GarbageTotal);
    }

    [Fact]
    public void Who_comes_under_the_name_of_another_one_is_heard_and_gets_no_answer_of_his()
    {
        using ZmqClientTransport transport = new(_context, AnyPort);
        using DealerSocket old = Named("c");
        old.Connect(transport.LocalEndpoint);
        old.SendFrame("old"u8);
        ClientConnection before = Take(transport);
        using DealerSocket newcomer = Named("c");
        newcomer.Connect(transport.LocalEndpoint);
        newcomer.SendFrame("new"u8);
        ClientConnection now = Take(transport);
        Assert.NotSame(before, now);
        transport.Send(before, "to the old question"u8);
        transport.Send(now, "to the new question"u8);
        Assert.Equal(1, transport.DroppedTotal);
        Assert.True(newcomer.ReceiveFrame(_message));
        Assert.Equal("to the new question", Encoding.UTF8.GetString(_message.Span));
    }

    // The system gives a new connection the descriptor of the one that has just ended.
    [LinuxFact]
    public void A_new_connection_does_not_end_with_the_one_that_had_its_descriptor()
    {
        using ZmqClientTransport transport = new(_context, AnyPort);
        List<ConnectionTraffic> seen = [];
        for (int i = 0; i < 50; i++)
        {
            using DealerSocket client = new(_context);
            client.Connect(transport.LocalEndpoint);
            client.SendFrame("hello"u8);
            ConnectionTraffic traffic = Take(transport).Traffic!;
            Assert.DoesNotContain(traffic, seen);
            Assert.False(traffic.IsEnded);
            seen.Add(traffic);
        }
    }

    // tcpi_total_retrans of Linux's struct tcp_info.
    private static long TriedAgain(Socket socket)
    {
        byte[] info = new byte[104];
        socket.GetRawSocketOption(6, 11, info);
        return BinaryPrimitives.ReadUInt32LittleEndian(info.AsSpan(100));
    }

    private DealerSocket Named(string name)
    {
        DealerSocket socket = new(_context);
        socket.Options.Identity = Encoding.UTF8.GetBytes(name);
        // Who was displaced stays away for the length of the test.
        socket.Options.ReconnectIntervalMs = 60_000;
        socket.Options.ReconnectIntervalMaxMs = 0;
        socket.Options.ReceiveTimeoutMs = Waiting.PatienceMs;
        return socket;
    }

    private long Count(string counter) => _context.Counters.All().Single(one => one.Key == counter).Value;

    private static ClientConnection Take(ZmqClientTransport transport)
    {
        ClientConnection? connection = null;
        Waiting.Until(() => transport.TryReceive(out connection, out _), "a client's frame");
        return connection!;
    }
}
