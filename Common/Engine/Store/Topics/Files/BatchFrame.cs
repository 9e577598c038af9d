using System.Numerics;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.KeyValue;

/// <summary>
/// One batch in the file of an extent, which is nothing but batches. A header of 40 bytes, little-endian: 0 CRC-32C of
/// all that follows u32, 4 length of the messages u32, 8 their number u32, 12 partition u16, 14 form u16, 16 topic
/// u64, 24 offset of the first message u64, 32 time of the record i64. Then in form 0 a serialized
/// <see cref="TopicMessages"/>, and in form 1 a <see cref="CompressedBatch"/>.
/// </summary>
/// <param name="bytes">Begins with the header.</param>
internal readonly ref struct BatchFrame(ReadOnlySpan<byte> bytes)
{
    /// <summary>Length of the header.</summary>
    public const int HeaderBytes = 40;

    private readonly ReadOnlySpan<byte> _bytes = bytes;

    /// <summary>The checksum.</summary>
    public uint Checksum => ReadUInt32LittleEndian(_bytes);

    /// <summary>Its length with the header.</summary>
    public int Length =>
        HeaderBytes + (int)Math.Min(ReadUInt32LittleEndian(_bytes[4..]), TopicLimits.LargeMessageBytesMax);

    /// <summary>The offset of its first message.</summary>
    public ulong First => ReadUInt64LittleEndian(_bytes[24..]);

    /// <summary>The offset after its last message.</summary>
    public ulong End => First + ReadUInt32LittleEndian(_bytes[8..]);

    /// <summary>The time of its record.</summary>
    public long TimeMicros => ReadInt64LittleEndian(_bytes[32..]);

    /// <summary>The messages, plain or compressed.</summary>
    public ReadOnlySpan<byte> Messages => _bytes[HeaderBytes..Length];

    /// <summary>Sums up the messages of a valid frame, without decompressing them.</summary>
    public BatchSummary Summary =>
        new CompressedBatch(Messages) is { IsValid: true } batch ? batch.Summary : MessageBatch.Measure(Messages);

    /// <summary>Whether the bytes are long enough for the header, and for what that announces.</summary>
    public bool IsWhole => _bytes.Length >= HeaderBytes && _bytes.Length >= Length;

    /// <summary>Whether it is whole, undamaged, and the batch that belongs at an offset of an extent.</summary>
    public bool IsValid(ExtentKey key, ulong offset) => IsWhole && IsValid(key, offset, Messages);

    /// <summary>The same for a header whose messages lie elsewhere in memory.</summary>
    public bool IsValid(ExtentKey key, ulong offset, ReadOnlySpan<byte> messages) =>
        First == offset && ReadInt32LittleEndian(_bytes[12..]) == PlaceOf(key, messages)
        && ReadUInt64LittleEndian(_bytes[16..]) == key.Files
        && Crc32C.Compute(messages, Crc32C.Compute(_bytes[4..HeaderBytes])) == Checksum;

    /// <summary>Where the first valid batch of an extent begins whose offset is above another; -1 if nowhere.</summary>
    public static int Find(ReadOnlySpan<byte> bytes, ExtentKey key, ulong after)
    {
        Span<byte> files = stackalloc byte[sizeof(ulong)];
        WriteUInt64LittleEndian(files, key.Files);
        for (int at = 0; at + HeaderBytes <= bytes.Length && bytes[(at + 16)..].IndexOf(files) is >= 0 and var skip;)
        {
            var batch = new BatchFrame(bytes[(at += skip)..]);
            if (batch.IsWhole && batch.First > after && batch.IsValid(key, batch.First))
                return at;
            at++;
        }
        return -1;
    }

    /// <summary>Writes a header. Given the checksum of the messages, it does not read them through.</summary>
    /// <returns>The checksum.</returns>
    public static uint WriteHeader(
        Span<byte> header, ExtentKey key, ulong offset, int count, long timeMicros, ReadOnlySpan<byte> messages,
        uint? messagesChecksum = null)
    {
        WriteInt32LittleEndian(header[4..], messages.Length);
        WriteInt32LittleEndian(header[8..], count);
        WriteInt32LittleEndian(header[12..], PlaceOf(key, messages));
        WriteUInt64LittleEndian(header[16..], key.Files);
        WriteUInt64LittleEndian(header[24..], offset);
        WriteInt64LittleEndian(header[32..], timeMicros);
        uint checksum = Crc32C.Compute(header[4..HeaderBytes]);
        checksum = messagesChecksum is { } known
            ? Crc32C.Combine(checksum, known, messages.Length)
            : Crc32C.Compute(messages, checksum);
        WriteUInt32LittleEndian(header, checksum);
        return checksum;
    }

    /// <summary>The hash of an extent after one more batch; it begins as 0. Finds accidents, not forgeries.</summary>
    public static ulong AddToHash(ulong hash, uint checksum) =>
        (BitOperations.RotateLeft(hash, 29) + checksum + 1) * 0x9E3779B97F4A7C15;

    // The partition and the form.
    private static int PlaceOf(ExtentKey key, ReadOnlySpan<byte> messages) =>
        key.Partition | (CompressedBatch.Begins(messages) ? 1 << 16 : 0);
}
