using System.Buffers.Binary;
using System.IO.Compression;
using System.Runtime.InteropServices;
using K4os.Compression.LZ4.Streams;
using Snappier;

namespace Chorus.Common.Protocol;

/// <summary>The compressions of Kafka's record batches, with their numbers there.</summary>
internal enum BatchCodec : byte
{
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

/// <summary>Calls the libraries of the four codecs. Thread-safe.</summary>
internal static class BatchCodecs
{
    private const int XerialHeaderBytes = 16;
    private const int Lz4HeaderBytes = 7;
    private const int Lz4FlagsAt = 4;

    // One thread of the leader compresses for all topics, so speed counts most.
    private const int ZstdLevel = 1;
    private const int GzipLevel = 2;

    [ThreadStatic]
    private static ZstdSharp.Decompressor? _zstd;

    [ThreadStatic]
    private static ZstdSharp.Compressor? _zstdCompressor;

    // Java frames its snappy blocks; librdkafka sends a bare one.
    private static ReadOnlySpan<byte> XerialMagic =>
        [0x82, (byte)'S', (byte)'N', (byte)'A', (byte)'P', (byte)'P', (byte)'Y', 0];

    // The end of a member without content, which is its checksum and size, and the beginning of the next.
    private static ReadOnlySpan<byte> EmptyGzipMemberEnd => [0, 0, 0, 0, 0, 0, 0, 0, 0x1F, 0x8B, 0x08];

    /// <summary>Decompresses records. It never allocates by a size that the input names.</summary>
    /// <param name="codec">One of the four.</param>
    /// <param name="input">The compressed records, in an array.</param>
    /// <param name="output">Gets the records, which must be shorter.</param>
    /// <returns>Their length; that of the output if they are not shorter, and -1 if they are damaged.</returns>
    public static int Decompress(BatchCodec codec, ReadOnlyMemory<byte> input, Span<byte> output)
    {
        try
        {
            return codec switch
            {
                BatchCodec.Gzip => Read(new GZipStream(StreamOf(input), CompressionMode.Decompress), output),
                BatchCodec.Snappy => Unsnap(input.Span, output),
                BatchCodec.Lz4 => Read(LZ4Stream.Decode(StreamOf(input)), output),
                _ => (_zstd ??= new()).TryUnwrap(input.Span, output, out int written) ? written : output.Length,
            };
        }
        // The libraries report damage with many types of exception.
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return -1;
        }
    }

    /// <summary>
    /// Whether Kafka's consumers get the same from an input that <see cref="Decompress"/> has read. Our libraries
    /// accept more than theirs, such as several frames, or a stream without its end.
    /// </summary>
    public static bool IsPortable(BatchCodec codec, ReadOnlySpan<byte> input, int plainBytes) => codec switch
    {
        // The size in the trailer is that of the last member, so all others are empty.
        BatchCodec.Gzip => BinaryPrimitives.ReadInt32LittleEndian(input[^sizeof(int)..]) == plainBytes
            && input.IndexOf(EmptyGzipMemberEnd) < 0,
        BatchCodec.Lz4 => IsOneLz4Frame(input),
        _ => true,
    };

    /// <summary>Compresses in the form that Kafka's consumers read; false if the output is too short.</summary>
    public static bool TryCompress(BatchCodec codec, ReadOnlySpan<byte> input, Span<byte> output, out int length)
    {
        if (codec == BatchCodec.Zstd)
            return (_zstdCompressor ??= new(ZstdLevel)).TryWrap(input, output, out length);
        ReadOnlySpan<byte> compressed =
            codec == BatchCodec.Snappy ? Snappy.CompressToArray(input) : CompressFramed(codec, input);
        length = compressed.Length;
        return compressed.TryCopyTo(output);
    }

    private static ReadOnlySpan<byte> CompressFramed(BatchCodec codec, ReadOnlySpan<byte> input)
    {
        using var output = new MemoryStream();
        using (Stream encoder = codec == BatchCodec.Gzip
            ? new GZipStream(output, new ZLibCompressionOptions { CompressionLevel = GzipLevel }, leaveOpen: true)
            : LZ4Stream.Encode(output, new LZ4EncoderSettings { ChainBlocks = false }, leaveOpen: true))
        {
            encoder.Write(input);
        }
        return output.GetBuffer().AsSpan(0, (int)output.Length);
    }

    // Of blocks that do not depend on each other, and with nothing behind it.
    private static bool IsOneLz4Frame(ReadOnlySpan<byte> input)
    {
        const int IndependentBlocks = 0x20, BlockChecksums = 0x10, ContentSize = 0x08, ContentChecksum = 0x04;
        const int Dictionary = 0x01;
        int flags = input[Lz4FlagsAt];
        if ((flags & (IndependentBlocks | Dictionary)) != IndependentBlocks)
            return false;
        long at = Lz4HeaderBytes + ((flags & ContentSize) != 0 ? sizeof(long) : 0);
        while (at + sizeof(int) <= input.Length)
        {
            // The highest bit marks a block that is not compressed.
            int blockBytes = BinaryPrimitives.ReadInt32LittleEndian(input[(int)at..]) & int.MaxValue;
            at += sizeof(int);
            if (blockBytes == 0)
                return at + ((flags & ContentChecksum) != 0 ? sizeof(int) : 0) == input.Length;
            at += (long)blockBytes + ((flags & BlockChecksums) != 0 ? sizeof(int) : 0);
        }
        return false;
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
