using System.Buffers.Binary;
using System.IO.Compression;
using System.Runtime.InteropServices;
using K4os.Compression.LZ4.Streams;
using Snappier;

namespace Chorus.Kafka.Wire;

/// <summary>Undoes the four compressions of Kafka's record batches.</summary>
internal static class BatchCompression
{
    private const int Gzip = 1, SnappyBlocks = 2, Lz4 = 3, Zstd = 4;
    private const int XerialHeaderBytes = 16;

    [ThreadStatic]
    private static ZstdSharp.Decompressor? _zstd;

    // Java frames its snappy blocks; librdkafka sends a bare one.
    private static ReadOnlySpan<byte> XerialMagic => [0x82, (byte)'S', (byte)'N', (byte)'A', (byte)'P', (byte)'P'];

    /// <summary>Decompresses records. It never allocates by a size that the input names.</summary>
    /// <param name="codec">From the attributes of the batch; not 0.</param>
    /// <param name="input">The compressed records, in an array.</param>
    /// <param name="output">Gets the records, which must be shorter.</param>
    /// <param name="length">Their length.</param>
    public static KafkaError Decompress(int codec, ReadOnlyMemory<byte> input, Span<byte> output, out int length)
    {
        length = 0;
        if (codec > Zstd)
            return KafkaError.UnsupportedCompressionType;
        try
        {
            length = codec switch
            {
                Gzip => Read(new GZipStream(StreamOf(input), CompressionMode.Decompress), output),
                SnappyBlocks => Unsnap(input.Span, output),
                Lz4 => Read(LZ4Stream.Decode(StreamOf(input)), output),
                _ => (_zstd ??= new()).TryUnwrap(input.Span, output, out int written) ? written : output.Length,
            };
        }
        // The libraries report damage with many types of exception.
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return KafkaError.CorruptMessage;
        }
        return length < output.Length ? KafkaError.None : KafkaError.MessageTooLarge;
    }

    private static MemoryStream StreamOf(ReadOnlyMemory<byte> input) =>
        MemoryMarshal.TryGetArray(input, out ArraySegment<byte> array)
            ? new MemoryStream(array.Array!, array.Offset, array.Count, writable: false)
            : new MemoryStream(input.ToArray());

    private static int Read(Stream stream, Span<byte> output)
    {
        using (stream)
            return stream.ReadAtLeast(output, output.Length, throwOnEndOfStream: false);
    }

    private static int Unsnap(ReadOnlySpan<byte> input, Span<byte> output)
    {
        if (!input.StartsWith(XerialMagic))
            return UnsnapBlock(input, output);
        int length = 0;
        for (input = input[XerialHeaderBytes..]; !input.IsEmpty && length < output.Length;)
        {
            ReadOnlySpan<byte> block = input.Slice(sizeof(int), BinaryPrimitives.ReadInt32BigEndian(input));
            length += UnsnapBlock(block, output[length..]);
            input = input[(sizeof(int) + block.Length)..];
        }
        return length;
    }

    private static int UnsnapBlock(ReadOnlySpan<byte> block, Span<byte> output) =>
        (uint)Snappy.GetUncompressedLength(block) < output.Length ? Snappy.Decompress(block, output) : output.Length;
}
