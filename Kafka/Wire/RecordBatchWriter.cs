using Chorus.Common.Client;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Kafka.Wire;

/// <summary>Encodes stored messages as one uncompressed <see cref="RecordBatch"/>, without allocating.</summary>
internal struct RecordBatchWriter
{
    private int _count;
    private long _baseOffset;
    private long _baseTimeMs;
    private long _highestTimeMs;

    /// <summary>Writes the messages of a page. It ends only with a stored batch, so that none is read twice.</summary>
    /// <param name="output">Gets the record batch.</param>
    /// <param name="page">The page.</param>
    /// <param name="from">Messages before this offset are left out.</param>
    /// <param name="bytesMax">The limit of the record batch.</param>
    /// <param name="firstBytesMax">Its limit while it has only the first stored batch.</param>
    /// <returns>The bytes written; 0 if nothing fits.</returns>
    public static int Write(PooledBuffer output, FetchedPage page, ulong from, int bytesMax, int firstBytesMax)
    {
        int start = output.Length;
        output.GetSpan(RecordBatch.HeaderBytes + page.Bytes + (page.Bytes / 16));
        output.Advance(RecordBatch.HeaderBytes);
        RecordBatchWriter writer = default;
        foreach ((ulong first, long timeMicros, ReadOnlyMemory<byte> batch) in page.Batches)
        {
            (RecordBatchWriter before, int length, ulong offset) = (writer, output.Length, first);
            for (var messages = new WireReader(batch.Span); messages.Read(); offset++)
            {
                if (offset >= from)
                    writer.Add(output, messages.Bytes, (long)offset, timeMicros / 1_000);
            }
            if (output.Length - start <= (before._count == 0 ? firstBytesMax : bytesMax))
                continue;
            (writer, output.Length) = (before, length);
            break;
        }
        if (writer._count == 0)
            output.Length = start;
        else
            writer.WriteHeader(output.Written.Span[start..]);
        return output.Length - start;
    }

    private static ulong ZigZag(long value) => (ulong)((value << 1) ^ (value >> 63));

    private static int LengthOf(long value) => WireWriter.VarintLength(ZigZag(value));

    private static void Put(Span<byte> into, ref int at, long value) =>
        at += WireWriter.WriteVarint(into[at..], ZigZag(value));

    private static void Put(Span<byte> into, ref int at, Field field)
    {
        Put(into, ref at, field.Length);
        field.Bytes.CopyTo(into[at..]);
        at += field.Bytes.Length;
    }

    private static void ReadHeader(ReadOnlySpan<byte> header, out Field name, out Field value)
    {
        name = new Field([]);
        value = default;
        for (var fields = new WireReader(header); fields.Read();)
        {
            if (fields.Field == TopicHeader.NameFieldNumber)
                name = new Field(fields.Bytes);
            else
                value = new Field(fields.Bytes);
        }
    }

    private void Add(PooledBuffer output, ReadOnlySpan<byte> message, long offset, long logTimeMs)
    {
        Field key = default, value = default;
        (long timeMs, int headers, int headerBytes) = (0, 0, 0);
        for (var fields = new WireReader(message); fields.Read();)
        {
            switch (fields.Field)
            {
                case TopicMessage.KeyFieldNumber:
                    key = new Field(fields.Bytes);
                    break;
                case TopicMessage.ValueFieldNumber:
                    value = new Field(fields.Bytes);
                    break;
                case TopicMessage.TimeMsFieldNumber:
                    timeMs = (long)fields.Number;
                    break;
                case TopicMessage.HeadersFieldNumber:
                    ReadHeader(fields.Bytes, out Field name, out Field content);
                    (headers, headerBytes) = (headers + 1, headerBytes + name.EncodedBytes + content.EncodedBytes);
                    break;
            }
        }
        timeMs = timeMs == 0 ? logTimeMs : timeMs;
        if (_count++ == 0)
            (_baseOffset, _baseTimeMs, _highestTimeMs) = (offset, timeMs, timeMs);
        _highestTimeMs = Math.Max(_highestTimeMs, timeMs);
        int length = 1 + LengthOf(timeMs - _baseTimeMs) + LengthOf(offset - _baseOffset) + key.EncodedBytes
            + value.EncodedBytes + LengthOf(headers) + headerBytes;
        Span<byte> into = output.Append(LengthOf(length) + length);
        int at = 0;
        Put(into, ref at, length);
        into[at++] = 0;
        Put(into, ref at, timeMs - _baseTimeMs);
        Put(into, ref at, offset - _baseOffset);
        Put(into, ref at, key);
        Put(into, ref at, value);
        Put(into, ref at, headers);
        for (var fields = new WireReader(message); headers > 0 && fields.Read();)
        {
            if (fields.Field != TopicMessage.HeadersFieldNumber)
                continue;
            ReadHeader(fields.Bytes, out Field name, out Field content);
            Put(into, ref at, name);
            Put(into, ref at, content);
        }
    }

    private readonly void WriteHeader(Span<byte> batch)
    {
        // -1 stands for no leader epoch and no producer.
        batch[..RecordBatch.HeaderBytes].Fill(0xFF);
        WriteInt64BigEndian(batch[RecordBatch.BaseOffsetAt..], _baseOffset);
        WriteInt32BigEndian(batch[RecordBatch.LengthAt..], batch.Length - RecordBatch.LeaderEpochAt);
        batch[RecordBatch.MagicAt] = RecordBatch.Magic;
        WriteInt16BigEndian(batch[RecordBatch.AttributesAt..], 0);
        WriteInt32BigEndian(batch[RecordBatch.LastOffsetDeltaAt..], _count - 1);
        WriteInt64BigEndian(batch[RecordBatch.BaseTimeAt..], _baseTimeMs);
        WriteInt64BigEndian(batch[RecordBatch.HighestTimeAt..], _highestTimeMs);
        WriteInt32BigEndian(batch[RecordBatch.CountAt..], _count);
        WriteUInt32BigEndian(batch[RecordBatch.ChecksumAt..], RecordBatch.ChecksumOf(batch));
    }

    // A key, a value or a part of a header. The default is null.
    private readonly ref struct Field(ReadOnlySpan<byte> bytes)
    {
        private readonly bool _isPresent = true;

        public ReadOnlySpan<byte> Bytes { get; } = bytes;

        public int Length => _isPresent ? Bytes.Length : -1;

        public int EncodedBytes => LengthOf(Length) + Bytes.Length;
    }
}
