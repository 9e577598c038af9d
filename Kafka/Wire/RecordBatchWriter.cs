using Chorus.Common.Client;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Kafka.Wire;

/// <summary>What the header of a record batch says about its topic.</summary>
/// <param name="LeaderEpoch">Consumers keep it with their position; -1: none.</param>
/// <param name="UsesLogTime">Whether messages without a time of their own are labelled LogAppendTime.</param>
internal readonly record struct BatchLabels(int LeaderEpoch, bool UsesLogTime);

/// <summary>Encodes stored messages as an uncompressed <see cref="RecordBatch"/>, without allocating.</summary>
internal struct RecordBatchWriter
{
    private int _count;
    private long _baseOffset;
    private long _baseTimeMs;
    private long _highestTimeMs;
    private bool _hasOwnTimes;

    /// <summary>Writes the messages of a page. It ends only with a stored batch, so that none is read twice.</summary>
    /// <param name="output">Gets the record batches.</param>
    /// <param name="page">The page.</param>
    /// <param name="from">Messages before this offset are left out.</param>
    /// <param name="bytesMax">The limit of all that is written.</param>
    /// <param name="firstBytesMax">That limit while there is only the first stored batch.</param>
    /// <param name="labels">With the log's time, each stored batch becomes a record batch of its own.</param>
    /// <returns>The number of messages; 0 if nothing fits.</returns>
    public static int Write(
        PooledBuffer output, FetchedPage page, ulong from, int bytesMax, int firstBytesMax, BatchLabels labels)
    {
        int start = output.Length;
        int batchStart = start;
        int count = 0;
        output.GetSpan(RecordBatch.HeaderBytes + page.Bytes + (page.Bytes / 16));
        RecordBatchWriter writer = default;
        foreach ((ulong first, long timeMicros, ReadOnlyMemory<byte> batch) in page.Batches)
        {
            RecordBatchWriter before = writer;
            int lengthBefore = output.Length;
            ulong offset = first;
            for (var messages = new WireReader(batch.Span); messages.Read(); offset++)
            {
                if (offset >= from)
                    writer.Add(output, messages.Bytes, (long)offset, timeMicros / 1_000);
            }
            if (output.Length - start > (count == 0 ? firstBytesMax : bytesMax))
            {
                writer = before;
                output.Length = lengthBefore;
                break;
            }
            count += writer._count - before._count;
            if (!labels.UsesLogTime)
                continue;
            writer.WriteHeader(output.Written.Span[batchStart..], labels);
            writer = default;
            batchStart = output.Length;
        }
        writer.WriteHeader(output.Written.Span[batchStart..], labels);
        return count;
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
        _hasOwnTimes |= timeMs != 0;
        timeMs = timeMs == 0 ? logTimeMs : timeMs;
        if (_count++ == 0)
        {
            output.Append(RecordBatch.HeaderBytes);
            (_baseOffset, _baseTimeMs, _highestTimeMs) = (offset, timeMs, timeMs);
        }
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

    private readonly void WriteHeader(Span<byte> batch, BatchLabels labels)
    {
        if (_count == 0)
            return;
        // -1 stands for no producer.
        batch[..RecordBatch.HeaderBytes].Fill(0xFF);
        WriteInt64BigEndian(batch[RecordBatch.BaseOffsetAt..], _baseOffset);
        WriteInt32BigEndian(batch[RecordBatch.LengthAt..], batch.Length - RecordBatch.LeaderEpochAt);
        WriteInt32BigEndian(batch[RecordBatch.LeaderEpochAt..], labels.LeaderEpoch);
        batch[RecordBatch.MagicAt] = RecordBatch.Magic;
        short attributes = labels.UsesLogTime && !_hasOwnTimes ? RecordBatch.LogAppendTime : default;
        WriteInt16BigEndian(batch[RecordBatch.AttributesAt..], attributes);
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
