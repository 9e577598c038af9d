using System.Buffers.Binary;
using System.Net.Sockets;
using Chorus.Common.Messaging;
using CsCheck;

namespace Chorus.Tests.Properties;

/// <summary>A ROUTER of the project's own ZMTP, and a peer on loopback that writes the bytes by hand.</summary>
public sealed class ZmtpProperties : IDisposable
{
    private const int PatienceMs = 30_000;

    // Around the limit of the short header, too.
    private static readonly Gen<byte[]> Body = Gen.OneOf(Gen.Byte.Array[0, 4], Gen.Byte.Array[253, 258]);

    private readonly ZmqContext _context = new(ZmqLibrary.Direct);
    private readonly ZmqMessage _message = new();
    private readonly RouterSocket _router;
    private readonly int _port;

    public ZmtpProperties()
    {
        _router = new RouterSocket(_context);
        _router.Options.ReceiveTimeoutMs = PatienceMs;
        _port = _router.Bind(new Endpoint(Endpoint.Loopback, 0)).Port;
    }

    public void Dispose()
    {
        _router.Dispose();
        _message.Dispose();
        _context.Dispose();
    }

    [Fact]
    public void A_header_is_read_back_and_no_part_of_it_is_taken_for_one() =>
        Gen.Select(
            Gen.OneOf(0, FrameFormat.More, FrameFormat.Command), Gen.OneOf(Gen.Int[0, 300], Gen.Int.Positive))
        .Holds(1000, input =>
        {
            byte[] header = new byte[FrameFormat.HeaderBytesMax];
            int size = FrameFormat.WriteHeader(header, input.Item1, input.Item2);
            Assert.Equal(size, FrameFormat.ReadHeader(header, out int flags, out long length));
            Assert.Equal((input.Item1, input.Item2), (flags, length));
            for (int part = 0; part < size; part++)
                Assert.Equal(0, FrameFormat.ReadHeader(header.AsSpan(0, part), out _, out _));
        });

    [Fact]
    public void Messages_arrive_whole_however_their_bytes_are_split() =>
        Gen.Select(Gen.Select(Body, Gen.Bool).Array[1, 4].Array[1, 4], Gen.Int[1, 300]).Holds(100, input =>
        {
            ((byte[] Body, bool IsLong)[][] messages, int chunk) = input;
            byte[] wire =
            [
                .. Handshake(),
                .. messages.SelectMany(frames => frames.SelectMany(
                    (frame, i) => Frame(i < frames.Length - 1 ? FrameFormat.More : 0, frame.Body, frame.IsLong))),
            ];
            using TcpClient peer = Connect();
            foreach (byte[] part in wire.Chunk(chunk))
                peer.Client.Send(part);
            foreach ((byte[] Body, bool IsLong)[] frames in messages)
                Assert.Equal(frames.Select(frame => frame.Body), Receive());
        });

    [Fact]
    public void A_malformed_peer_does_not_disturb_the_next_one()
    {
        Gen<byte[]> command = Gen.Select(
            Gen.OneOf("\u0004PING", "\u0004PONG", "\u0005READY", "\u0005ERROR", "\u0009SUBSCRIBE", ""),
            Property.Bytes("\0\u0001\u0008", 0, 24),
            (name, rest) => Frame(FrameFormat.Command, [.. name.Select(letter => (byte)letter), .. rest], false));
        Gen<byte[]> noise = Gen.OneOf(command, Property.Bytes("\0\u0001\u0002\u0004\u0006\u00ff", 1, 20));
        Gen.Select(Gen.OneOf(Gen.Int[0, 100], Gen.Const(64), Gen.Const(100)), noise.Array[1, 3]).Holds(150, input =>
        {
            byte[] marker = Guid.NewGuid().ToByteArray();
            using TcpClient bad = Connect();
            bad.Client.Send([.. Handshake().Take(input.Item1), .. input.Item2.SelectMany(bytes => bytes)]);
            using TcpClient good = Connect();
            good.Client.Send([.. Handshake(), .. Frame(0, marker, isLong: false)]);
            List<byte[]> frames;
            // The noise may happen to be a message.
            do
                frames = Receive();
            while (!frames[^1].AsSpan().SequenceEqual(marker));
            Assert.Single(frames);
        });
    }

    private static byte[] Handshake() =>
        [.. FrameFormat.Greeting, .. FrameFormat.ReadyFrame(FrameFormat.Metadata("DEALER"u8, default))];

    private static byte[] Frame(int flags, byte[] body, bool isLong)
    {
        if (!isLong && body.Length <= byte.MaxValue)
            return [(byte)flags, (byte)body.Length, .. body];
        byte[] length = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(length, body.Length);
        return [(byte)(flags | 2), .. length, .. body];
    }

    private TcpClient Connect() => new("127.0.0.1", _port) { NoDelay = true };

    // The frames after the peer's identity.
    private List<byte[]> Receive()
    {
        Assert.True(_router.ReceiveFrame(_message));
        List<byte[]> frames = [];
        while (_message.More)
        {
            Assert.True(_router.ReceiveFrame(_message));
            frames.Add(_message.Span.ToArray());
        }
        return frames;
    }
}
