using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.KeyValue;

/// <summary>The unit that the index points to: whole batches, or consecutive messages of one long batch.</summary>
/// <remarks>
/// Little-endian: 0 position u32, 4 length u32, 8 first offset u64, 16 number of messages u32, 20 checksum u32, 24 time
/// i64, which has its lowest value for whole batches.
/// </remarks>
/// <param name="Position">Where it begins in its extent.</param>
/// <param name="Length">Its length.</param>
/// <param name="First">The offset of its first message.</param>
/// <param name="End">The offset after its last message.</param>
/// <param name="Checksum">The CRC-32C of its bytes, which were verified when it was computed.</param>
/// <param name="BatchMicros">The time of the batch that it is a part of; null if it has whole batches.</param>
internal readonly record struct IndexSlice(
    int Position, int Length, ulong First, ulong End, uint Checksum, long? BatchMicros)
{
    public const int EncodedBytes = 32;

    private const long NoTime = long.MinValue;

    public int EndPosition => Position + Length;

    public static IndexSlice Decode(ReadOnlySpan<byte> bytes)
    {
        ulong first = ReadUInt64LittleEndian(bytes[8..]);
        long timeMicros = ReadInt64LittleEndian(bytes[24..]);
        return new IndexSlice(
            Position: ReadInt32LittleEndian(bytes),
            Length: ReadInt32LittleEndian(bytes[4..]),
            First: first,
            End: first + ReadUInt32LittleEndian(bytes[16..]),
            Checksum: ReadUInt32LittleEndian(bytes[20..]),
            BatchMicros: timeMicros == NoTime ? null : timeMicros);
    }

    public void Encode(Span<byte> into)
    {
        WriteInt32LittleEndian(into, Position);
        WriteInt32LittleEndian(into[4..], Length);
        WriteUInt64LittleEndian(into[8..], First);
        WriteUInt32LittleEndian(into[16..], (uint)(End - First));
        WriteUInt32LittleEndian(into[20..], Checksum);
        WriteInt64LittleEndian(into[24..], BatchMicros ?? NoTime);
    }
}
