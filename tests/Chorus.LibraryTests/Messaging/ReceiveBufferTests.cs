using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

public sealed class ReceiveBufferTests
{
    [Theory]
    [InlineData(1, 20_000)]
    [InlineData(2, 300_000)]
    [InlineData(3, 5_000_000)]
    public void Long_and_short_frames_arrive_whole_however_the_reads_cut_them(int seed, int readBytesMax)
    {
        var random = new Random(seed);
        int[] lengths = [0, 10, 70_000, 256 << 10, 400_000, 1_000_000, 1 << 20, 1_500_000, 5 << 20];
        lengths = [.. lengths, .. lengths];
        random.Shuffle(lengths);
        var expected = new Queue<byte[]>(lengths.Select(length => new byte[length]));
        using var wire = new MemoryStream();
        byte[] header = new byte[FrameFormat.HeaderBytesMax];
        foreach (byte[] frame in expected)
        {
            random.NextBytes(frame);
            wire.Write(header, 0, FrameFormat.WriteHeader(header, 0, frame.Length));
            wire.Write(frame);
        }
        wire.Position = 0;

        var buffer = new ReceiveBuffer(descriptor: -1);
        using var message = new ZmqMessage();
        while (wire.Position < wire.Length)
        {
            Span<byte> room = buffer.Room();
            Assert.False(room.IsEmpty);
            buffer.Add(wire.Read(room[..Math.Min(room.Length, random.Next(1, readBytesMax))]));
            while (buffer.See(long.MaxValue, out _, out _) > 0)
            {
            }
            while (buffer.Messages > 0 && (wire.Position == wire.Length || random.Next(3) > 0))
            {
                buffer.Take(message);
                Assert.True(message.Span.SequenceEqual(expected.Dequeue()));
            }
        }
        Assert.Empty(expected);
    }

    [Fact]
    public void The_header_of_a_long_frame_reserves_no_memory_for_it()
    {
        var buffer = new ReceiveBuffer(descriptor: -1);
        buffer.Add(FrameFormat.WriteHeader(buffer.Room(), 0, 4 << 20));
        Assert.InRange(buffer.Room().Length, 1, 128 << 10);
    }
}
