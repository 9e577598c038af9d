using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Kafka.Wire;

/// <summary>What the header of a record batch says about its topic, and what its consumer can read.</summary>
/// <param name="LeaderEpoch">Consumers keep it with their position; -1: none.</param>
/// <param name="UsesLogTime">Whether messages without a time of their own are labelled LogAppendTime.</param>
/// <param name="KnowsZstd">Whether the consumer can decompress zstd.</param>
/// <param name="Codec">The codec that a compacted topic names for all its messages.</param>
internal readonly record struct BatchLabels(
    int LeaderEpoch, bool UsesLogTime, bool KnowsZstd = false, BatchCodec Codec = BatchCodec.None);

/// <summary>
/// Writes stored messages as <see cref="RecordBatch"/>es. A compressed batch only gets a new header, if the consumer
/// reads the right messages from it. All others are encoded anew, and compressed only if compaction has taken them
/// out of their codec.
/// </summary>
internal struct RecordBatchWriter
{
    // Of the record batch that has no header yet.
    private int _start;
    private int _count;
    private long _baseOffset;
    private int _lastOffsetDelta;
    private long _baseTimeMs;
    private long _highestTimeMs;
    private bool _hasOwnTimes;
    private BatchCodec _wantedCodec;

    /// <summary>Writes the messages of a page. It ends only with a stored batch, so that none is read twice.</summary>
    /// <param name="output">Gets the record batches.</param>
    /// <param name="page">The page.</param>
    /// <param name="from">Messages before this offset are left out.</param>
    /// <param name="bytesMax">The limit of all that is written.</param>
    /// <param name="firstBytesMax">That limit while there is only the first stored batch.</param>
    /// <param name="labels">With the log's time, each stored batch becomes a record batch of its own.</param>
    /// <returns>The offset after the last message; <paramref name="from"/> if nothing fits.</returns>
    public static ulong Write(
        PooledBuffer output, FetchedPage page, ulong from, int bytesMax, int firstBytesMax, BatchLabels labels)
    {
        int start = output.Length;
        ulong next = from;
        RecordBatchWriter writer = default;
        if (page.Batches is [{ } first, ..] && !CanPassOn(first, labels))
            output.GetSpan(RecordBatch.HeaderBytes + page.Bytes + (page.Bytes / 16));
        foreach (PageBatch batch in page.Batches)
        {
            bool passesOn = CanPassOn(batch, labels);
            BatchCodec codec = CodecFor(batch, labels);
            if (passesOn || labels.UsesLogTime || writer.IsFarFrom(batch) || codec != writer._wantedCodec)
                writer.End(output, labels);
            writer._wantedCodec = codec;
            RecordBatchWriter before = writer;
            int lengthBefore = output.Length;
            ulong end = passesOn ? PassOn(output, batch, labels) : writer.Add(output, batch, from);
            if (output.Length - start > (next == from ? firstBytesMax : bytesMax))
            {
                writer = before;
                output.Length = lengthBefore;
                break;
            }
            next = Math.Max(next, end);
        }
        writer.End(output, labels);
        return next;
    }

    // Messages without a time get that of the log, which a header can give only to all records alike.
    private static bool CanPassOn(PageBatch batch, BatchLabels labels) =>
        new CompressedBatch(batch.Stored.Span) is { IsValid: true, Skipped: 0 } compressed
        && (compressed.Codec != BatchCodec.Zstd || labels.KnowsZstd)
        && (compressed.Times is BatchTimes.All or BatchTimes.None
            || (compressed.Times == BatchTimes.Ignored && labels.UsesLogTime));

    private static BatchCodec CodecFor(PageBatch batch, BatchLabels labels)
    {
        BatchCodec codec = labels.Codec == BatchCodec.None ? batch.FormerCodec : labels.Codec;
        return codec == BatchCodec.Zstd && !labels.KnowsZstd ? BatchCodec.None : codec;
    }

    // Consumers skip the records before their offset. Returns the offset after the batch.
    private static ulong PassOn(PooledBuffer output, PageBatch batch, BatchLabels labels)
    {
        var compressed = new CompressedBatch(batch.Stored.Span);
        bool hasOwnTimes = compressed.Times == BatchTimes.All;
        var writer = new RecordBatchWriter
        {
            _start = output.Length,
            _count = compressed.Count,
            _lastOffsetDelta = compressed.Count - 1,
            _baseOffset = (long)batch.Offset,
            _baseTimeMs = hasOwnTimes ? compressed.BaseTimeMs : batch.TimeMicros / 1_000,
            _highestTimeMs = compressed.Summary.HighestTimeMs(batch.TimeMicros),
            _hasOwnTimes = hasOwnTimes,
        };
        Span<byte> into = output.Append(RecordBatch.HeaderBytes + compressed.Records.Length);
        compressed.Records.CopyTo(into[RecordBatch.HeaderBytes..]);
        writer.End(output, labels, compressed.Codec);
        return batch.Offset + (ulong)compressed.Count;
    }

    // Offsets are differences of 32 bits, which the holes of a compacted topic can exceed.
    private readonly bool IsFarFrom(PageBatch batch) => (long)batch.Offset - _baseOffset > int.MaxValue / 2;

    // Returns the offset after the batch.
    private ulong Add(PooledBuffer output, PageBatch batch, ulong from)
    {
        ulong end = batch.Offset;
        foreach ((ulong offset, ReadOnlyMemory<byte> message) in batch.From(from))
        {
            Add(output, new RecordEncoder(message.Span), (long)offset, batch.TimeMicros / 1_000);
            end = offset + 1;
        }
        return end;
    }

    private void Add(PooledBuffer output, in RecordEncoder record, long offset, long logTimeMs)
    {
        long timeMs = record.TimeMs ?? logTimeMs;
        _hasOwnTimes |= record.TimeMs is not null;
        if (_count++ == 0)
        {
            _start = output.Length;
            _baseOffset = offset;
            _baseTimeMs = _highestTimeMs = timeMs;
            output.Append(RecordBatch.HeaderBytes);
        }
        _highestTimeMs = Math.Max(_highestTimeMs, timeMs);
        _lastOffsetDelta = (int)(offset - _baseOffset);
        record.Write(output, timeMs - _baseTimeMs, _lastOffsetDelta);
    }

    // In place, and only if the records become shorter.
    private readonly bool TryCompress(PooledBuffer output)
    {
        int recordsAt = _start + RecordBatch.HeaderBytes;
        Span<byte> records = output.Written.Span[recordsAt..];
        byte[] buffer = ArrayPool<byte>.Shared.Rent(records.Length);
        bool isShorter =
            BatchCodecs.TryCompress(_wantedCodec, records, buffer.AsSpan(0, records.Length - 1), out int length);
        if (isShorter)
        {
            buffer.AsSpan(0, length).CopyTo(records);
            output.Length = recordsAt + length;
        }
        ArrayPool<byte>.Shared.Return(buffer);
        return isShorter;
    }

    // Writes the header, so that the next message begins another record batch.
    private void End(PooledBuffer output, BatchLabels labels, BatchCodec codec = BatchCodec.None)
    {
        if (_count == 0)
            return;
        if (_wantedCodec != BatchCodec.None && TryCompress(output))
            codec = _wantedCodec;
        Span<byte> batch = output.Written.Span[_start..];
        // -1 stands for no producer.
        batch[..RecordBatch.HeaderBytes].Fill(0xFF);
        WriteInt64BigEndian(batch[RecordBatch.BaseOffsetAt..], _baseOffset);
        WriteInt32BigEndian(batch[RecordBatch.LengthAt..], batch.Length - RecordBatch.LeaderEpochAt);
        WriteInt32BigEndian(batch[RecordBatch.LeaderEpochAt..], labels.LeaderEpoch);
        batch[RecordBatch.MagicAt] = RecordBatch.Magic;
        short attributes = labels.UsesLogTime && !_hasOwnTimes ? RecordBatch.LogAppendTime : default;
        WriteInt16BigEndian(batch[RecordBatch.AttributesAt..], (short)(attributes | (short)codec));
        WriteInt32BigEndian(batch[RecordBatch.LastOffsetDeltaAt..], _lastOffsetDelta);
        WriteInt64BigEndian(batch[RecordBatch.BaseTimeAt..], _baseTimeMs);
        WriteInt64BigEndian(batch[RecordBatch.HighestTimeAt..], _highestTimeMs);
        WriteInt32BigEndian(batch[RecordBatch.CountAt..], _count);
        WriteUInt32BigEndian(batch[RecordBatch.ChecksumAt..], RecordBatch.ChecksumOf(batch));
        this = default;
    }
}
