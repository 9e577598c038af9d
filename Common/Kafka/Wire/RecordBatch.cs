using Chorus.Common.Log;

namespace Chorus.Kafka.Wire;

/// <summary>
/// The places in the header of Kafka's record batch, whose numbers are big-endian. The records follow it; see
/// <see cref="Common.Protocol.RecordDecoder"/>.
/// </summary>
internal static class RecordBatch
{
    public const int BaseOffsetAt = 0;
    public const int LengthAt = 8;
    public const int LeaderEpochAt = 12;
    public const int MagicAt = 16;
    public const int ChecksumAt = 17;
    public const int AttributesAt = 21;
    public const int LastOffsetDeltaAt = 23;
    public const int BaseTimeAt = 27;
    public const int HighestTimeAt = 35;
    public const int ProducerAt = 43;
    public const int EpochAt = 51;
    public const int SequenceAt = 53;
    public const int CountAt = 57;
    public const int HeaderBytes = 61;

    /// <summary>The format since Kafka 0.11.</summary>
    public const byte Magic = 2;

    /// <summary>The attribute which says that all records have the batch's highest time, and that it is the log's.
    /// </summary>
    public const short LogAppendTime = 0x08;

    /// <summary>The checksum that a whole batch should have.</summary>
    public static uint ChecksumOf(ReadOnlySpan<byte> batch) => Crc32C.Compute(batch[AttributesAt..]);
}
