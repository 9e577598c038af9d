using System.Buffers;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Kafka.Wire;

/// <summary>Checks a <see cref="RecordBatch"/>, and gives its messages in the forms that a topic can store.</summary>
internal static class RecordBatchReader
{
    private const int CodecBits = 0x07, TransactionBit = 0x10, ControlBit = 0x20;
    private const string UndecodableText = "the batch cannot be decompressed with gzip, snappy, lz4 or zstd";

    private static readonly KafkaOutcome Malformed = new(KafkaError.InvalidRecord, "the records are malformed");

    /// <summary>Reads the records of one partition of a Produce.</summary>
    /// <param name="records">Unchecked.</param>
    /// <param name="messages">Empty; gets the messages.</param>
    /// <param name="batch">Gets their number and their producer.</param>
    /// <param name="compressed">Empty; also gets them if they can be stored as a <see cref="CompressedBatch"/>.</param>
    /// <param name="excess">What is unusual about the messages.</param>
    /// <param name="isTransactional">Whether the request has a transactional id.</param>
    public static KafkaOutcome Read(
        ReadOnlyMemory<byte> records, PooledBuffer messages, KafkaBatch batch, PooledBuffer? compressed,
        out BatchExcess excess, bool isTransactional = false)
    {
        excess = BatchExcess.None;
        ReadOnlySpan<byte> header = records.Span;
        if (header.Length < RecordBatch.HeaderBytes || header[RecordBatch.MagicAt] != RecordBatch.Magic
            || ReadInt32BigEndian(header[RecordBatch.LengthAt..]) != header.Length - RecordBatch.LeaderEpochAt)
            return new(KafkaError.InvalidRecord, "each partition needs one record batch of Kafka 0.11 or later");
        if (ReadUInt32BigEndian(header[RecordBatch.ChecksumAt..]) != RecordBatch.ChecksumOf(header))
            return new(KafkaError.CorruptMessage, "the checksum of the batch is wrong");
        int attributes = ReadInt16BigEndian(header[RecordBatch.AttributesAt..]);
        if ((attributes & ControlBit) != 0)
            return new(KafkaError.InvalidRecord, "a producer cannot send control records");
        if ((attributes & TransactionBit) != (isTransactional ? TransactionBit : 0))
            return new(KafkaError.InvalidRecord, "a batch and its request must both be transactional, or neither");
        int count = ReadInt32BigEndian(header[RecordBatch.CountAt..]);
        if (count <= 0 || ReadInt32BigEndian(header[RecordBatch.LastOffsetDeltaAt..]) != count - 1)
            return Malformed;
        batch.Count = (uint)count;
        if (ReadInt64BigEndian(header[RecordBatch.ProducerAt..]) is > 0 and var producer)
        {
            (short epoch, int sequence) = (
                ReadInt16BigEndian(header[RecordBatch.EpochAt..]),
                ReadInt32BigEndian(header[RecordBatch.SequenceAt..]));
            if (epoch < 0 || sequence < 0)
                return new(KafkaError.InvalidRecord, "a batch with a producer id needs an epoch and a sequence");
            (batch.Producer, batch.Epoch, batch.Sequence) = ((ulong)producer, (uint)epoch, (uint)sequence);
        }
        if (isTransactional && batch.Producer == 0)
            return new(KafkaError.InvalidRecord, "a transactional batch needs a producer id");
        var decoder = new RecordDecoder(ReadInt64BigEndian(header[RecordBatch.BaseTimeAt..])) { IsProduced = true };
        var codec = (BatchCodec)(attributes & CodecBits);
        ReadOnlyMemory<byte> body = records[RecordBatch.HeaderBytes..];
        if (codec > BatchCodec.Zstd)
            return new(KafkaError.UnsupportedCompressionType, UndecodableText);
        DecodedRecords? read = codec == BatchCodec.None
            ? Decode(decoder, body.Span, count, messages)
            : Decompress(codec, body, decoder, count, messages, compressed);
        if (read is not { } decoded)
            return new(KafkaError.CorruptMessage, UndecodableText);
        if (decoded.Fault == RecordsFault.TooLarge && codec != BatchCodec.None)
        {
            messages.Dispose();
            decoded = ExpandingBatch.Divide(codec, body, decoder, count, messages);
            excess = BatchExcess.Divided;
        }
        if (decoded.HasLargeMessage)
            excess |= BatchExcess.LargeMessage;
        return OutcomeOf(decoded);
    }

    // Null if the codec finds damage.
    private static DecodedRecords? Decompress(
        BatchCodec codec, ReadOnlyMemory<byte> body, RecordDecoder decoder, int count, PooledBuffer messages,
        PooledBuffer? compressed)
    {
        // Held only while this thread runs, so it needs no room in the budget.
        byte[] plain = ArrayPool<byte>.Shared.Rent(TopicLimits.AppendBytesMax);
        try
        {
            int length = BatchCodecs.Decompress(codec, body, plain);
            if (length < 0)
                return null;
            if (length == plain.Length)
                return new(RecordsFault.TooLarge);
            DecodedRecords decoded = Decode(decoder, plain.AsSpan(0, length), count, messages);
            bool isWorthKeeping = decoded.IsRegular
                && CompressedBatch.HeaderBytes + body.Length <= Math.Min(messages.Length, TopicLimits.BatchBytesMax);
            if (compressed is not null && isWorthKeeping && BatchCodecs.IsPortable(codec, body.Span, length))
                CompressedBatch.Write(compressed, codec, decoded, body.Span);
            return decoded;
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(plain);
        }
    }

    private static DecodedRecords Decode(
        RecordDecoder decoder, ReadOnlySpan<byte> records, int count, PooledBuffer messages)
    {
        // Room for all, so that the buffer need not grow and copy.
        if (records.Length <= TopicLimits.AppendBytesMax)
            messages.GetSpan(records.Length + (records.Length / 8));
        return decoder.Decode(records, count, messages);
    }

    private static KafkaOutcome OutcomeOf(in DecodedRecords decoded) => decoded.Fault switch
    {
        RecordsFault.Malformed => Malformed,
        RecordsFault.TooLarge => ExpandingBatch.TooLarge,
        _ => default,
    };
}
