using System.Buffers;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Kafka.Wire;

/// <summary>
/// Checks a <see cref="RecordBatch"/>, and encodes its records as a <see cref="TopicMessages"/>, without an object
/// for each.
/// </summary>
internal ref struct RecordBatchReader(ReadOnlySpan<byte> bytes)
{
    /// <summary>The refusal of all that belongs to a transaction. librdkafka would retry after other codes.</summary>
    public static readonly KafkaOutcome NoTransactions = new(
        KafkaError.TransactionalIdAuthorizationFailed, "Chorus has no Kafka transactions; leave transactional.id out");

    private const int CodecBits = 0x07, TransactionBits = 0x30;
    private const long NoTime = -1;

    private static readonly KafkaOutcome Malformed = new(KafkaError.InvalidRecord, "the records are malformed");

    private static readonly KafkaOutcome TooLarge = new(
        KafkaError.MessageTooLarge,
        $"a message can have {TopicLimits.BatchBytesMax} bytes, and a batch {TopicLimits.AppendBytesMax} when it is "
            + "decompressed; send less at once");

    private readonly ReadOnlySpan<byte> _bytes = bytes;
    private int _position;
    private bool _isMalformed;

    private readonly bool IsWhole => !_isMalformed && _position == _bytes.Length;

    /// <summary>Reads the records of one partition of a Produce.</summary>
    /// <param name="records">Unchecked.</param>
    /// <param name="messages">Empty; gets the messages.</param>
    /// <param name="batch">Gets their number and their producer.</param>
    public static KafkaOutcome Read(ReadOnlyMemory<byte> records, PooledBuffer messages, KafkaBatch batch)
    {
        ReadOnlySpan<byte> header = records.Span;
        if (header.Length < RecordBatch.HeaderBytes || header[RecordBatch.MagicAt] != RecordBatch.Magic
            || ReadInt32BigEndian(header[RecordBatch.LengthAt..]) != header.Length - RecordBatch.LeaderEpochAt)
            return new(KafkaError.InvalidRecord, "each partition needs one record batch of Kafka 0.11 or later");
        if (ReadUInt32BigEndian(header[RecordBatch.ChecksumAt..]) != RecordBatch.ChecksumOf(header))
            return new(KafkaError.CorruptMessage, "the checksum of the batch is wrong");
        int attributes = ReadInt16BigEndian(header[RecordBatch.AttributesAt..]);
        if ((attributes & TransactionBits) != 0)
            return NoTransactions;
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
        long baseTimeMs = ReadInt64BigEndian(header[RecordBatch.BaseTimeAt..]);
        if ((attributes & CodecBits) == 0)
            return Encode(header[RecordBatch.HeaderBytes..], count, baseTimeMs, messages);
        // Held only while this thread runs, so it needs no room in the budget.
        byte[] plain = ArrayPool<byte>.Shared.Rent(TopicLimits.AppendBytesMax);
        try
        {
            KafkaError error = BatchCompression.Decompress(
                attributes & CodecBits, records[RecordBatch.HeaderBytes..], plain, out int length);
            return error == KafkaError.None ? Encode(plain.AsSpan(0, length), count, baseTimeMs, messages)
                : error == KafkaError.MessageTooLarge ? TooLarge
                : new(error, "the batch cannot be decompressed with gzip, snappy, lz4 or zstd");
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(plain);
        }
    }

    private static KafkaOutcome Encode(ReadOnlySpan<byte> records, int count, long baseTimeMs, PooledBuffer messages)
    {
        if (records.Length > TopicLimits.AppendBytesMax)
            return TooLarge;
        messages.GetSpan(records.Length + (records.Length / 8));
        var reader = new RecordBatchReader(records);
        for (int i = 0; i < count; i++)
        {
            var record = new RecordBatchReader(reader.Bytes(out _));
            if (record.EncodeRecord(baseTimeMs, messages) is { Error: not KafkaError.None } failure)
                return failure;
        }
        return reader.IsWhole ? default : Malformed;
    }

    private static int LengthOf(int fieldBytes) => 1 + WireWriter.VarintLength((ulong)fieldBytes) + fieldBytes;

    // Also an empty one, which differs from null.
    private static void Put(Span<byte> into, ref int at, int field, ReadOnlySpan<byte> content)
    {
        at += WireWriter.WriteDelimiter(into[at..], field, content.Length);
        content.CopyTo(into[at..]);
        at += content.Length;
    }

    private KafkaOutcome EncodeRecord(long baseTimeMs, PooledBuffer messages)
    {
        // The attributes, which Kafka does not use.
        _position++;
        long timeMs = baseTimeMs + Number();
        // Its place in the batch gives it its offset.
        Number();
        ReadOnlySpan<byte> key = Bytes(out bool hasKey), value = Bytes(out bool hasValue);
        ulong time = timeMs == NoTime ? 0 : (ulong)timeMs;
        (long headers, int headersAt) = (Number(), _position);
        int length = (hasKey ? LengthOf(key.Length) : 0) + (hasValue ? LengthOf(value.Length) : 0)
            + WireWriter.FieldLength(time);
        for (long i = 0; i < headers && !_isMalformed; i++)
            length += LengthOf(Header(out _, out _, out _));
        if (!IsWhole || headers < 0)
            return Malformed;
        if (LengthOf(length) > Math.Min(TopicLimits.BatchBytesMax, TopicLimits.AppendBytesMax - messages.Length))
            return TooLarge;
        Span<byte> into = messages.Append(LengthOf(length));
        int at = WireWriter.WriteDelimiter(into, TopicMessages.MessagesFieldNumber, length);
        if (hasKey)
            Put(into, ref at, TopicMessage.KeyFieldNumber, key);
        if (hasValue)
            Put(into, ref at, TopicMessage.ValueFieldNumber, value);
        for (_position = headersAt; headers > 0; headers--)
        {
            int headerBytes = Header(out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> content, out bool hasContent);
            at += WireWriter.WriteDelimiter(into[at..], TopicMessage.HeadersFieldNumber, headerBytes);
            at += WireWriter.WriteField(into[at..], TopicHeader.NameFieldNumber, name);
            if (hasContent)
                Put(into, ref at, TopicHeader.ValueFieldNumber, content);
        }
        WireWriter.WriteField(into[at..], TopicMessage.TimeMsFieldNumber, time);
        return default;
    }

    // Returns its length as a TopicHeader.
    private int Header(out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> content, out bool hasContent)
    {
        name = Bytes(out bool hasName);
        content = Bytes(out hasContent);
        _isMalformed |= !hasName;
        return WireWriter.FieldLength(name.Length) + (hasContent ? LengthOf(content.Length) : 0);
    }

    private long Number()
    {
        _isMalformed |= !WireReader.TryReadVarint(_bytes, ref _position, out ulong zigZag);
        return (long)(zigZag >> 1) ^ -(long)(zigZag & 1);
    }

    private ReadOnlySpan<byte> Bytes(scoped out bool isPresent)
    {
        long length = Number();
        _isMalformed |= length < -1 || length > _bytes.Length - _position;
        if (!(isPresent = length >= 0 && !_isMalformed))
            return default;
        _position += (int)length;
        return _bytes.Slice(_position - (int)length, (int)length);
    }
}
