using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Chorus.Common.Messaging;
using Chorus.Tests.Curve;
using Chorus.Tests.Hosting;
using Xunit.Abstractions;
using static Chorus.Tests.Curve.ScriptedPeer;

namespace Chorus.Tests.Messaging;

/// <summary>
/// Sends damaged streams to real sockets with keys, in random pieces: from any stage of the handshake on, and with
/// nonsense inside valid boxes. No exception may be logged, only what was sealed may arrive, and no memory may stay.
/// </summary>
[Collection(nameof(MeasuringAlone))]
[Trait("Needs", "direct-driver")]
public sealed class CurveSocketFuzzTests : IDisposable
{
    private const int FrameBytesMax = 100_000;
    private const long GrowthBytesMax = 64 << 20;

    private static readonly Endpoint AnyPort = new(Endpoint.Loopback, 0);
    private static readonly string[] Commands =
        ["PING", "PONG", "SUBSCRIBE", "CANCEL", "READY", "ERROR", "MESSAGE", ""];

    private readonly ITestOutputHelper _output;
    private readonly SocketKeys _keys = new();
    private readonly Heard _heard = new();
    private readonly ZmqContext _context;

    public CurveSocketFuzzTests(ITestOutputHelper output)
    {
        _output = output;
        _context = new ZmqContext(ZmqLibrary.Direct, _keys.Keyring) { Logger = _heard };
    }

    public void Dispose()
    {
        _context.Dispose();
        _keys.Dispose();
    }

    [Fact]
    public void Damaged_streams_end_only_their_connections() => Fuzz(0, seed => seed < 300);

    // FUZZ_SECONDS and FUZZ_SEED make a longer run, or another one.
    [Fact]
    [Trait("Run", "long")]
    public void Damaged_streams_end_only_their_connections_in_a_long_run()
    {
        int seconds = int.Parse(Environment.GetEnvironmentVariable("FUZZ_SECONDS") ?? "300");
        var watch = Stopwatch.StartNew();
        int firstSeed = int.Parse(Environment.GetEnvironmentVariable("FUZZ_SEED") ?? "300");
        Fuzz(firstSeed, _ => watch.Elapsed.TotalSeconds < seconds);
    }

    [Fact]
    public void Long_topics_and_stray_messages_at_the_feed_leave_no_memory_behind()
    {
        using var feed = new ZmqFeedOutlet(_context, AnyPort);
        var random = new Random(1);
        Visit();
        long before = GC.GetTotalMemory(forceFullCollection: true);
        // Together they send 16 MB.
        for (int i = 0; i < 20; i++)
            Visit();
        Assert.InRange(GC.GetTotalMemory(forceFullCollection: true) - before, long.MinValue, 4 << 20);

        void Visit()
        {
            const int Topics = 20;
            int subscribed = 0;
            using (var visitor = ScriptedConnection.Introduce(feed.LocalEndpoint, _keys, "SUB"))
            {
                for (int i = 0; i < 400; i++)
                    visitor.SendMessage([7, .. random.Bytes(1_000)], [7, .. random.Bytes(1_000)]);
                for (int i = 0; i < Topics; i++)
                    visitor.SendMessage([1, .. random.Bytes(1_000)]);
                AwaitSubscribed(Topics);
            }
            AwaitSubscribed(0);

            void AwaitSubscribed(int count) => Waiting.Until(
                () => feed.TryReceiveSubscription(out bool isAdded, out _) && (subscribed += isAdded ? 1 : -1) == count,
                $"{count} topics");
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2_200)]
    public void A_stranger_gets_little_more_memory_than_it_has_sent(int bytes)
    {
        const int Strangers = 300;
        using var router = new RouterSocket(_context) { Options = { HandshakeTimeoutMs = 0, Backlog = Strangers } };
        using var events = new SocketMonitor(router);
        Endpoint server = router.Bind(AnyPort);
        IConnectionGauge gauge = router.Direct!;
        byte[] begun = [.. Greeting(), .. Frame(new byte[8_000])];
        long before = GC.GetTotalMemory(forceFullCollection: true);
        List<TcpClient> strangers = [];
        for (int i = 0; i < Strangers; i++)
        {
            strangers.Add(new TcpClient(server.Host, server.Port));
            strangers[i].Client.Send(begun.AsSpan(0, bytes));
            SocketEvent accepted = default;
            Waiting.Until(() => events.TryReceive(out accepted), "the connection");
            Waiting.Until(() => gauge.TryMeasure(accepted.Value, out long read, out _) && read == bytes, "its bytes");
        }

        long growth = GC.GetTotalMemory(forceFullCollection: true) - before;
        strangers.ForEach(stranger => stranger.Dispose());
        Assert.InRange(growth / Strangers, long.MinValue, 12 << 10);
    }

    private void Fuzz(int firstSeed, Func<int, bool> goesOn)
    {
        using var router = new RouterSocket(_context) { Options = { MaxMessageSizeBytes = FrameBytesMax } };
        using var publisher = new XPublisherSocket(_context) { Options = { MaxMessageSizeBytes = FrameBytesMax } };
        Endpoint[] servers = [router.Bind(AnyPort), publisher.Bind(AnyPort)];
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        long before = GC.GetTotalMemory(forceFullCollection: true);
        int seed = firstSeed;
        for (; goesOn(seed); seed++)
        {
            using var dealer = new DealerSocket(_context) { Options = { MaxMessageSizeBytes = FrameBytesMax } };
            dealer.Options.ReconnectIntervalMs = dealer.Options.ReconnectIntervalMaxMs = int.MaxValue / 4;
            if (seed % 3 == 2)
                dealer.Connect(Endpoint.Parse(listener.LocalEndpoint.ToString()!));
            using ScriptedConnection peer = seed % 3 == 2
                ? ScriptedConnection.Accept(listener, _keys)
                : ScriptedConnection.Connect(servers[seed % 3], _keys, seed % 3 == 0 ? "DEALER" : "SUB");
            List<byte[]> frames = Disturb(peer, new Random(seed), isServer: seed % 3 == 2);
            while (publisher.HasMessage())
                publisher.ReceiveMessage();
            List<byte[]> taken = [];
            while (router.HasMessage())
                taken.AddRange(router.ReceiveMessage()[1..]);
            while (dealer.HasMessage())
                taken.AddRange(dealer.ReceiveMessage());
            Assert.True(taken.Count <= frames.Count, $"seed {seed}");
            Assert.All(taken.Zip(frames), pair => Assert.True(pair.First.SequenceEqual(pair.Second), $"seed {seed}"));
        }

        Assert.Empty(_heard.Warnings);
        Assert.InRange(GC.GetTotalMemory(forceFullCollection: true) - before, long.MinValue, GrowthBytesMax);
        using var honest = ScriptedConnection.Introduce(servers[0], _keys);
        honest.SendMessage([42]);
        Assert.Equal([42], router.ReceiveMessage()[1]);
        _output.WriteLine($"{seed - firstSeed} connections, until seed {seed}");
    }

    // Returns the frames of messages that were sealed, when the other side has closed the connection.
    private List<byte[]> Disturb(ScriptedConnection peer, Random random, bool isServer)
    {
        int steps = Math.Min(random.Next(7), ScriptedConnection.Steps);
        if (steps > 0)
            peer.Introduce(steps);
        if (random.Next(2) == 0)
            peer.Peer.Edit = Changing("metadata", random.Damaged);
        List<byte> stream = steps switch
        {
            0 => [.. Greeting()],
            1 => [.. Frame(isServer ? peer.Peer.Welcome(peer.LastCommand) : peer.Peer.Hello(_keys.Server.Public))],
            2 => [.. Frame(isServer ? peer.Peer.Ready(peer.LastCommand) : peer.Peer.Initiate(peer.LastCommand))],
            _ => [],
        };
        List<byte[]> frames = [];
        for (int count = steps < 2 ? 0 : random.Next(12); count > 0; count--)
        {
            byte[] data = random.Bytes(random.Next(1 << random.Next(random.Next(10) == 0 ? 18 : 9)));
            int flags = random.GetItems([0, 0, ScriptedConnection.More, ScriptedConnection.Command], 1)[0];
            if (flags == ScriptedConnection.Command)
                data = random.Damaged(Command(random.GetItems(Commands, 1)[0], data));
            else if (data.Length > 0)
                data[0] = (byte)random.Next(3);
            if (flags != ScriptedConnection.Command)
                frames.Add(data);
            stream.AddRange(peer.Frame(data, flags));
        }
        foreach (byte[] piece in random.Split(random.Next(2) == 0 ? random.Damaged([.. stream]) : [.. stream]))
            peer.TryWrite(piece);
        peer.EndSending();
        peer.AwaitEnd();
        return frames;
    }
}
