using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;

namespace Chorus.Kafka.Wire;

/// <summary>
/// Reads a compressed batch whose messages would not fit into a command. Kafka limits only the compressed size, and
/// few clients split a batch. It is divided into parts that are compressed one by one, so that no reader has to expand
/// more than usual. Thread-safe.
/// </summary>
internal static class ExpandingBatch
{
    /// <summary>The most that its records may have. A small process allows less.</summary>
    public static readonly int PlainBytesMax = (int)MemoryBudget.Share(8, 64 << 20);

    /// <summary>The refusal of a batch that no command can hold.</summary>
    public static readonly KafkaOutcome TooLarge = new(
        KafkaError.MessageTooLarge,
        $"a message or a batch can have {TopicLimits.AppendBytesMax} bytes as it is stored, and a compressed batch "
            + $"{PlainBytesMax} when it is decompressed; send less at once");

    // One at a time, because no budget counts their memory.
    private static readonly Lock Turn = new();

    /// <summary>Writes the parts. A part that its codec cannot hold or shorten stays plain.</summary>
    /// <param name="codec">That of the batch, and of the parts.</param>
    /// <param name="body">The compressed records, unchecked.</param>
    /// <param name="decoder">Has decoded nothing.</param>
    /// <param name="count">How many records they should be.</param>
    /// <param name="parts">Empty.</param>
    public static DecodedRecords Divide(
        BatchCodec codec, ReadOnlyMemory<byte> body, RecordDecoder decoder, int count, PooledBuffer parts)
    {
        lock (Turn)
        {
            for (int bytesMax = TopicLimits.AppendBytesMax; bytesMax < PlainBytesMax;)
            {
                bytesMax = Math.Min(2 * bytesMax, PlainBytesMax);
                byte[] records = GC.AllocateUninitializedArray<byte>(bytesMax + 1);
                int length = BatchCodecs.Decompress(codec, body, records);
                if (length < 0)
                    return new(RecordsFault.Malformed);
                if (length <= bytesMax)
                    return DivideRecords(codec, records.AsSpan(0, length), decoder, count, parts);
            }
            return new(RecordsFault.TooLarge);
        }
    }

    /// <summary>Gives the parts another codec, unless they have it already.</summary>
    public static void Convert(PooledBuffer parts, BatchCodec codec)
    {
        byte[] before = parts.Written.ToArray();
        parts.Length = 0;
        foreach (Memory<byte> part in StepCompression.PartsOf(before))
        {
            if (CompressedBatch.Begins(part.Span) && new CompressedBatch(part.Span).Codec != codec)
                Write(codec, CompressedBatch.Expand(part).Span, parts);
            else
                parts.Write(part.Span);
        }
    }

    private static DecodedRecords DivideRecords(
        BatchCodec codec, ReadOnlySpan<byte> records, RecordDecoder unused, int count, PooledBuffer parts)
    {
        var messages = new ArrayBufferWriter<byte>();
        bool hasLargeMessage = false;
        while (!records.IsEmpty)
        {
            int length = RecordDecoder.Measure(records, TopicLimits.AppendedPartBytes, out int partCount);
            if (length == 0)
                return new(RecordsFault.Malformed);
            messages.ResetWrittenCount();
            RecordDecoder decoder = unused;
            DecodedRecords decoded = decoder.Decode(records[..length], partCount, messages);
            if (decoded.Fault != RecordsFault.None)
                return decoded;
            Write(codec, messages.WrittenSpan, parts);
            if (parts.Length > TopicLimits.AppendBytesMax)
                return new(RecordsFault.TooLarge);
            hasLargeMessage |= decoded.HasLargeMessage;
            records = records[length..];
            count -= partCount;
        }
        return new(count == 0 ? RecordsFault.None : RecordsFault.Malformed) { HasLargeMessage = hasLargeMessage };
    }

    private static void Write(BatchCodec codec, ReadOnlySpan<byte> messages, PooledBuffer parts)
    {
        if (!StepCompression.TryCompress(codec, messages, parts))
            parts.Write(messages);
    }
}
