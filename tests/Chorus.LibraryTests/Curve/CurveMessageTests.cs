using Chorus.Common.Messaging;
using static Chorus.Tests.Curve.ScriptedPeer;

namespace Chorus.Tests.Curve;

/// <summary>Sealing and opening after the handshake, against a peer that shares no code with them.</summary>
public sealed class CurveMessageTests
{
    private const int OuterMore = 1, OuterCommand = 4, InnerMore = 1, InnerCommand = 2;

    private static readonly (int, int)[] Kinds = [(0, 0), (OuterMore, InnerMore), (OuterCommand, InnerCommand)];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Frames_of_each_kind_and_length_pass_in_both_directions(bool isServer)
    {
        var session = new Session(isServer);
        foreach (int length in (int[])[0, 1, 222, 223, 255, 256, 70_000])
        {
            foreach ((int outer, int inner) in Kinds)
            {
                byte[] data = new byte[length];
                Random.Shared.NextBytes(data);
                Assert.Equal(Frame(data, outer), session.Open(Frame(session.Peer.Seal(data, inner))));
                byte[] frame = session.Seal(Frame(data, outer));
                byte[] command = frame[^(length + 33)..];
                Assert.Equal(Frame(command), frame);
                (int flags, byte[] opened) = session.Peer.Open(command);
                Assert.Equal(inner, flags);
                Assert.Equal(data, opened);
            }
        }
    }

    [Theory]
    [InlineData(OuterMore)]
    [InlineData(OuterCommand)]
    public void Flags_outside_the_box_mean_nothing(int flags)
    {
        var session = new Session(isServer: true);
        Assert.Equal(Frame([7]), session.Open(Frame(session.Peer.Seal([7]), flags)));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(128)]
    public void Unknown_flags_inside_the_box_fail(int flags)
    {
        var session = new Session(isServer: true);
        Assert.Null(session.Open(Frame(session.Peer.Seal([7], flags))));
    }

    [Fact]
    public void A_box_without_its_byte_of_flags_fails()
    {
        var session = new Session(isServer: true);
        Assert.Null(session.Open(Frame(session.Peer.SealContent([]))));
    }

    [Theory]
    [InlineData("replayed", 0, 0)]
    [InlineData("missing", 0, 2)]
    [InlineData("swapped", 1, 0)]
    public void A_frame_out_of_order_fails(string fault, int first, int second)
    {
        foreach (bool isServer in (bool[])[true, false])
        {
            var session = new Session(isServer);
            byte[][] frames = [.. Enumerable.Range(0, 3).Select(i => Frame(session.Peer.Seal([(byte)i])))];
            byte[] stream = [.. frames[first], .. frames[second]];
            Assert.False(session.Established.Opener.TryOpen(stream, new byte[stream.Length], out int written), fault);
            Assert.Equal(first == 0 ? Frame([0]).Length : 0, written);
        }
    }

    [Fact]
    public void A_reflected_frame_fails_although_its_counter_fits()
    {
        var session = new Session(isServer: true);
        session.Seal(Frame([1]));
        byte[] own = session.Seal(Frame([2]));
        Assert.Equal(BigEndian(session.Peer.Counter), own[10..18]);
        Assert.Null(session.Open(own));
    }

    [Fact]
    public void A_frame_of_another_connection_fails() =>
        Assert.Null(new Session(isServer: true).Open(Frame(new Session(isServer: true).Peer.Seal([1]))));

    [Fact]
    public void Every_flipped_bit_and_every_truncation_of_a_message_fail()
    {
        using BoxKey key = BoxKey.Generate();
        byte[] frame = new byte[100];
        int length = new CurveSealer(key.Copy(), isServer: false, 2).Seal(Frame([1, 2, 3]), frame);
        byte[] command = frame[2..length];
        Assert.True(Opens(command));
        for (int bit = 0; bit < 8 * command.Length; bit++)
            Assert.False(Opens(CurveHandshakeTests.Flipped(command, bit)), $"bit {bit}");
        for (int kept = 0; kept < command.Length; kept++)
            Assert.False(Opens(command[..kept]), $"{kept} bytes");

        bool Opens(byte[] body) => new CurveOpener(key.Copy(), isServer: true, 2).TryOpen(Frame(body), frame, out _);
    }

    [Theory]
    [InlineData(125ul)]
    [InlineData(253ul)]
    [InlineData((1ul << 31) - 3)]
    [InlineData((1ul << 32) - 3)]
    [InlineData((1ul << 63) - 3)]
    public void Counters_pass_the_ends_of_shorter_numbers(ulong first)
    {
        var session = new Session(isServer: false, first);
        using var sealer = new CurveSealer(BoxKey.Generate(), isServer: true, first);
        byte[] frame = new byte[100];
        for (ulong i = 1; i <= 6; i++)
        {
            Assert.Equal(Frame([7]), session.Open(Frame(session.Peer.Seal([7]))));
            sealer.Seal(Frame([7]), frame);
            Assert.Equal(BigEndian(first + i), frame[10..18]);
        }
    }

    [Fact]
    public void A_counter_never_begins_again()
    {
        var session = new Session(isServer: false, ulong.MaxValue);
        Assert.Equal(0ul, session.Peer.Counter);
        Assert.Null(session.Open(Frame(session.Peer.Seal([7]))));
        using var sealer = new CurveSealer(BoxKey.Generate(), isServer: true, ulong.MaxValue);
        Assert.Throws<OverflowException>(() => sealer.Seal(Frame([7]), new byte[100]));
    }

    [Fact]
    public void An_erased_key_neither_seals_nor_opens_and_a_failure_erases_it()
    {
        var session = new Session(isServer: true);
        session.Established.Sealer.Dispose();
        Assert.Throws<ObjectDisposedException>(() => session.Seal(Frame([7])));
        Assert.Null(session.Open(Frame([7])));
        Assert.Throws<ObjectDisposedException>(() => session.Open(Frame(session.Peer.Seal([7]))));
    }

    [Theory]
    [InlineData(1_033ul, 1_000L, 0)]
    [InlineData(1_034ul, 1_000L, -1)]
    [InlineData((1ul << 63) - 1, 1_000L, -1)]
    [InlineData((1ul << 63) - 1, long.MaxValue, 0)]
    [InlineData(1ul << 63, long.MaxValue, -1)]
    [InlineData(ulong.MaxValue, long.MaxValue, -1)]
    public void A_header_may_announce_33_bytes_more_than_the_limit(ulong length, long limit, int expected)
    {
        byte[] header = [2, .. BigEndian(length), 0];
        Assert.Equal(expected, CurveOpener.MeasureWholeFrames(header, limit));
        Assert.Equal(3, CurveOpener.MeasureWholeFrames([.. Frame([7]), .. header], limit));
    }

    [Fact]
    public void A_header_with_reserved_flags_fails() => Assert.Equal(-1, CurveOpener.MeasureWholeFrames([8, 0], 100));

    private sealed class Session
    {
        public Session(bool isServer, ulong firstCounter = 1)
        {
            Peer = Handshakes.PeerOf(isServer);
            Peer.Counter = firstCounter;
            Established = Assert.IsType<HandshakeStep.Established>(Handshakes.Run(isServer, Peer));
        }

        public ScriptedPeer Peer { get; }

        public HandshakeStep.Established Established { get; }

        public byte[] Seal(byte[] frames)
        {
            byte[] room = new byte[CurveSealer.RoomFor(frames)];
            return room[..Established.Sealer.Seal(frames, room)];
        }

        // Null if it fails.
        public byte[]? Open(byte[] frames)
        {
            Assert.Equal(frames.Length, CurveOpener.MeasureWholeFrames(frames, long.MaxValue));
            byte[] room = new byte[frames.Length];
            return Established.Opener.TryOpen(frames, room, out int written) ? room[..written] : null;
        }
    }
}
