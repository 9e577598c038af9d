using Chorus.Common.Feed;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Tests.Messaging;

/// <summary>Connections of libzmq that end while messages wait. A failure here aborts the whole test process.</summary>
[Trait("Needs", "libzmq")]
public sealed class FullQueueTests : IDisposable
{
    private static readonly Endpoint AnyPort = new(Endpoint.Loopback, 0);

    private readonly ZmqContext _context = new(ZmqLibrary.Native);

    public void Dispose() => _context.Dispose();

    [LinuxFact]
    public void A_client_that_pings_and_dies_with_many_unread_requests_does_not_stop_the_server()
    {
        using var server = new ZmqClientTransport(_context, AnyPort);
        int taken = 0;
        FloodAndReset(server.LocalEndpoint, "DEALER", () => server.TryReceive(out _, out _) && ++taken > 0);
        Assert.True(taken >= ZmqTransferServer.DefaultLimits.ReceiveQueueFrames);
    }

    [LinuxFact]
    public void The_same_holds_for_the_transfer_port()
    {
        using var server = new ZmqTransferServer(_context, AnyPort);
        FloodAndReset(server.LocalEndpoint, "DEALER", () => server.TryReceive(out _, out _, out _));
    }

    [LinuxFact]
    public void The_same_holds_for_the_feed()
    {
        using var feed = new ZmqFeedOutlet(_context, AnyPort);
        FloodAndReset(feed.LocalEndpoint, "SUB", () => feed.TryReceiveSubscription(out _, out _));
    }

    [LinuxFact]
    [Trait("Run", "long")]
    public void A_backlog_beyond_its_limit_is_dropped_and_later_requests_are_served()
    {
        const int Sent = 2_500_000;
        using var server = new ZmqClientTransport(_context, AnyPort);
        using var client = new RawSubscriber(server.LocalEndpoint, type: "DEALER");
        byte[] frames = [.. Enumerable.Repeat<byte[]>([0, 1, 1], Sent / 100).SelectMany(frame => frame)];
        for (int i = 0; i < 100; i++)
            client.SendRaw(frames);
        client.SendMessage([2]);
        WaitUntilRead(client, server.LocalEndpoint);
        int taken = 0;
        Waiting.Until(
            () =>
            {
                while (server.TryReceive(out _, out ReadOnlySpan<byte> frame))
                {
                    taken++;
                    if (frame[0] == 2)
                        return true;
                }
                return false;
            },
            "the last request");
        Assert.InRange(taken, 1, Sent - 100_000);
    }

    [LinuxFact]
    [Trait("Run", "long")]
    public void Large_requests_beyond_the_limit_of_the_backlog_are_refused_so_that_their_client_tries_again()
    {
        using var server = new ZmqClientTransport(_context, AnyPort);
        var request = new Request { Id = 7, Write = ByteString.CopyFrom(new byte[1 << 20]) };
        byte[] frame = new Requests { Requests_ = { request } }.ToByteArray();
        using var client = new RawSubscriber(server.LocalEndpoint, type: "DEALER");
        for (int i = 0; i < 300; i++)
            client.SendMessage(frame);
        WaitUntilRead(client, server.LocalEndpoint);
        Assert.True(server.TryReceive(out _, out _));
        Response response = Assert.Single(Responses.Parser.ParseFrom(client.ReadShortMessage()).Responses_);
        Assert.Equal((7ul, Code.Overloaded), (response.Id, response.Code));
    }

    [LinuxFact]
    public void A_client_that_does_not_read_is_cut_off_before_the_next_look_and_its_other_requests_are_dropped()
    {
        var options = new ZmqTransportOptions { WaitingBytesInAllMax = 1 << 20 };
        using var server = new ZmqClientTransport(_context, AnyPort, options: options);
        using var deaf = new RawSubscriber(server.LocalEndpoint, type: "DEALER");
        for (int i = 0; i < 100; i++)
            deaf.SendMessage([1]);
        ClientConnection asker = null!;
        Waiting.Until(() => server.TryReceive(out asker, out _), "a request");
        for (int i = 0; i < 20; i++)
            server.Send(asker, new byte[1 << 20]);
        Assert.True(asker.Traffic!.IsEnded);
        Assert.False(server.TryReceive(out _, out _));
    }

    [Fact]
    public void A_feed_reader_that_is_cut_off_with_a_full_queue_delivers_again()
    {
        using var feed = new ZmqFeedOutlet(_context, AnyPort);
        using var inlet = new ZmqFeedInlet(_context);
        inlet.Follow(feed.LocalEndpoint.ToString(), FeedInterest.Heartbeats);
        Waiting.Until(() => Delivers(1), "a first message");
        byte[] records = new byte[16 << 10];
        Waiting.Until(
            () =>
            {
                feed.Send(FeedTopics.Heartbeat, [2], records);
                return feed.TryReceiveSubscription(out bool isAdded, out _) && !isAdded;
            },
            "the feed ends the connection");
        Waiting.Until(() => Delivers(3), "a new message");

        bool Delivers(byte header)
        {
            feed.TryReceiveSubscription(out _, out _);
            feed.Send(FeedTopics.Heartbeat, [header], default);
            while (inlet.TryReceive(out FeedMessage message))
            {
                if (message.Header[0] == header)
                    return true;
            }
            return false;
        }
    }

    // The server's receive queue can be empty for a moment while megabytes still wait in the client's send buffer.
    private static void WaitUntilRead(RawSubscriber client, Endpoint server) => Waiting.Until(
        () => client.HasDeliveredAll && AcceptedConnections.UnreadAt(server.Port) == 0,
        "the server has read everything");

    // A ping that libzmq has read, but not handled because the queue was full, made it write to the dead connection.
    private static void FloodAndReset(Endpoint server, string type, Func<bool> take)
    {
        byte[] messageAndPing = [0, 2, 1, (byte)'x', 4, 7, 4, .. "PING"u8, 0, 0];
        using (var client = new RawSubscriber(server, type: type))
        {
            // Lets the socket take the connection on.
            take();
            client.SendRaw([.. Enumerable.Repeat(messageAndPing, 1_100).SelectMany(frames => frames)]);
            SpinWait.SpinUntil(() => AcceptedConnections.UnreadAt(server.Port) == 0, TimeSpan.FromSeconds(1));
            client.Reset();
        }
        SpinWait.SpinUntil(() => AcceptedConnections.At(server.Port).Count == 0, TimeSpan.FromSeconds(1));
        Waiting.Until(take, "a message");
        while (take())
        {
        }
        using var next = new RawSubscriber(server, type: type);
        next.SendMessage([1, (byte)'y']);
        Waiting.Until(take, "a message of the next client");
    }
}
