using System.Buffers;
using System.IO.Compression;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Tests.Kafka;

/// <summary>Small record batches with large messages, for a <see cref="KafkaWire"/>.</summary>
internal static class GzipBatch
{
    public const int ValueBytes = 100_000;

    private const short TransactionalFlag = 0x10;

    public static byte[] Of(int count)
    {
        byte[] message = new TopicMessage { Value = ByteString.CopyFrom(new byte[ValueBytes]) }.ToByteArray();
        var records = new ArrayBufferWriter<byte>();
        for (int i = 0; i < count; i++)
            new RecordEncoder(message).Write(records, 0, i);
        using var output = new MemoryStream();
        // -1 stands for no producer and no time.
        output.Write([.. Enumerable.Repeat((byte)0xFF, RecordBatch.HeaderBytes)]);
        using (var gzip = new GZipStream(output, CompressionLevel.Optimal))
            gzip.Write(records.WrittenSpan);
        byte[] batch = output.ToArray();
        WriteInt64BigEndian(batch.AsSpan(RecordBatch.BaseOffsetAt), 0);
        WriteInt32BigEndian(batch.AsSpan(RecordBatch.LengthAt), batch.Length - RecordBatch.LeaderEpochAt);
        batch[RecordBatch.MagicAt] = RecordBatch.Magic;
        WriteInt16BigEndian(batch.AsSpan(RecordBatch.AttributesAt), (short)BatchCodec.Gzip);
        WriteInt32BigEndian(batch.AsSpan(RecordBatch.LastOffsetDeltaAt), count - 1);
        WriteInt32BigEndian(batch.AsSpan(RecordBatch.CountAt), count);
        WriteUInt32BigEndian(batch.AsSpan(RecordBatch.ChecksumAt), RecordBatch.ChecksumOf(batch));
        return batch;
    }

    /// <summary>The first batch of a transactional producer.</summary>
    public static byte[] OfTransaction(int count, long producer, short epoch)
    {
        byte[] batch = Of(count);
        WriteInt16BigEndian(batch.AsSpan(RecordBatch.AttributesAt), (short)BatchCodec.Gzip | TransactionalFlag);
        WriteInt64BigEndian(batch.AsSpan(RecordBatch.ProducerAt), producer);
        WriteInt16BigEndian(batch.AsSpan(RecordBatch.EpochAt), epoch);
        WriteInt32BigEndian(batch.AsSpan(RecordBatch.SequenceAt), 0);
        WriteUInt32BigEndian(batch.AsSpan(RecordBatch.ChecksumAt), RecordBatch.ChecksumOf(batch));
        return batch;
    }
}
