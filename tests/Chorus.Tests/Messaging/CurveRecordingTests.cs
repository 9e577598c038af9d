using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>What a proxy records of encrypted connections, which it stalls until queues are full, and cuts.</summary>
[Trait("Needs", "direct-driver")]
public sealed class CurveRecordingTests
{
    private const int Connections = 24;
    private const int QueueMessages = 20;

    private static readonly int[] Lengths = [20, 20, 300, 5_000, 20, 40_000, 20, 400_000];

    private readonly ConcurrentQueue<(byte[] ToServer, byte[] ToClient)> _recorded = [];
    private int _timesFull;

    private static ReadOnlySpan<byte> Secret => "a secret"u8;

    [Fact]
    public async Task No_clear_text_travels_and_no_nonce_is_used_twice_with_a_key()
    {
        using var keys = new SocketKeys();
        using var context = new ZmqContext(ZmqLibrary.Direct, keys.Keyring);
        using var router = new RouterSocket(context) { Options = { SendHighWatermark = QueueMessages } };
        using var dealer = new DealerSocket(context) { Options = { SendHighWatermark = QueueMessages } };
        dealer.Options.Identity = Secret;
        router.Options.RouterHandover = true;
        dealer.Options.ReconnectIntervalMs = dealer.Options.ReconnectIntervalMaxMs = 1;
        (dealer.Options.HeartbeatIntervalMs, dealer.Options.HeartbeatTimeoutMs) = (1, Waiting.PatienceMs);
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        Endpoint server = router.Bind(new Endpoint(Endpoint.Loopback, 0));
        dealer.Connect(Endpoint.Parse(listener.LocalEndpoint.ToString()!));
        Task proxy = Task.Factory.StartNew(() => Proxy(listener, server), TaskCreationOptions.LongRunning);

        int echoes = Echo(dealer, router, until: () => proxy.IsCompleted);
        await proxy;

        Assert.InRange(echoes, Connections, int.MaxValue);
        HashSet<string> fresh = [];
        foreach ((byte[] toServer, byte[] toClient) in _recorded)
        {
            Check(toServer, firstCounter: 3, fresh);
            Check(toClient, firstCounter: 2, fresh);
        }
    }

    // The transient key or long nonce of each handshake, and the tag of each box, occur once. Counters rise by one.
    private static void Check(byte[] stream, ulong firstCounter, HashSet<string> fresh)
    {
        Assert.Equal(-1, stream.AsSpan().IndexOf(Secret));
        ReadOnlySpan<byte> rest = stream.AsSpan(Math.Min(stream.Length, FrameFormat.GreetingBytes));
        ulong counter = firstCounter;
        for (int frames = 0; FrameFormat.ReadHeader(rest, out _, out long length) is > 0 and var header; frames++)
        {
            ReadOnlySpan<byte> body = rest[header..Math.Min(rest.Length, header + (int)length)];
            rest = rest[(header + body.Length)..];
            Range unique = body.StartsWith("\u0005HELLO"u8) ? 80..112 : 8..24;
            if (frames == 0 && body.Length == length)
                Assert.True(fresh.Add(Convert.ToHexString(body[unique])));
            if (frames < 2 || body.Length < 32)
                continue;
            Assert.True(body.StartsWith("\u0007MESSAGE"u8));
            Assert.Equal(counter++, BinaryPrimitives.ReadUInt64BigEndian(body[8..]));
            Assert.True(fresh.Add(Convert.ToHexString(body[16..32])));
        }
    }

    // Messages may be lost with a connection, but none comes twice or in part.
    private int Echo(DealerSocket dealer, RouterSocket router, Func<bool> until)
    {
        byte[] payload = [.. Enumerable.Repeat(Secret.ToArray(), Lengths.Max() / 8).SelectMany(bytes => bytes)];
        HashSet<int> taken = [];
        int sent = 0, echoes = 0;
        Waiting.Until(
            () =>
            {
                while (dealer.TrySendFrame(BitConverter.GetBytes(sent), more: true))
                    dealer.TrySendFrame(payload.AsSpan(0, Lengths[sent++ % Lengths.Length]));
                Interlocked.Increment(ref _timesFull);
                while (router.HasMessage())
                {
                    byte[][] message = router.ReceiveMessage();
                    int number = BitConverter.ToInt32(message[1]);
                    Assert.True(taken.Add(number));
                    Assert.True(payload.AsSpan(0, Lengths[number % Lengths.Length]).SequenceEqual(message[2]));
                    router.TryAnswer(message[0], message[1..]);
                }
                for (; dealer.HasMessage(); echoes++)
                    Assert.Equal(2, dealer.ReceiveMessage().Length);
                return until();
            },
            "the last connection");
        return echoes;
    }

    private void Proxy(TcpListener listener, Endpoint address)
    {
        var random = new Random(1);
        for (int i = 0; i < Connections; i++)
        {
            using Socket client = listener.AcceptSocket();
            using var server = new TcpClient(address.Host, address.Port);
            using MemoryStream toServer = new(), toClient = new();
            // Some end within the handshake. The others end after so many bytes have come back.
            int bytes = i % 3 == 0 ? random.Next(300) : random.Next(50_000, 1_500_000);
            while (toClient.Length < bytes)
            {
                List<Socket> readable = [client, server.Client];
                Socket.Select(readable, null, null, Waiting.Patience);
                Assert.NotEmpty(readable);
                if (readable.Contains(client))
                    Forward(client, server.Client, toServer);
                if (readable.Contains(server.Client))
                    Forward(server.Client, client, toClient);
            }
            int timesFull = Volatile.Read(ref _timesFull);
            Waiting.Until(() => Volatile.Read(ref _timesFull) > timesFull + 1, "a full queue");
            _recorded.Enqueue((toServer.ToArray(), toClient.ToArray()));
        }
    }

    private static void Forward(Socket from, Socket to, MemoryStream record)
    {
        byte[] buffer = new byte[32 << 10];
        int count = from.Receive(buffer);
        Assert.NotEqual(0, count);
        record.Write(buffer, 0, count);
        to.Send(buffer.AsSpan(0, count));
    }
}
