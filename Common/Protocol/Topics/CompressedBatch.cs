using System.Buffers;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.Protocol;

/// <summary>Which messages of a <see cref="CompressedBatch"/> have their own time. The numbers are stored.</summary>
internal enum BatchTimes : byte
{
    /// <summary>All.</summary>
    All = 0,

    /// <summary>None, and all records have the base time.</summary>
    None = 1,

    /// <summary>Not all; only the records tell which.</summary>
    Some = 2,

    /// <summary>None, whatever the records say.</summary>
    Ignored = 3,
}

/// <summary>
/// Messages as Kafka compresses them, so that they can pass from its producers to its consumers unchanged. A header of
/// 36 bytes, little-endian: 0 <see cref="BatchCodec"/> u8, 1 <see cref="BatchTimes"/> u8, 2 zero u16, 4 length of the
/// compressed records u32, 8 their number u32, 12 <see cref="Skipped"/> u32, 16 <see cref="PlainBytes"/> u32, 20 base
/// time i64, 28 highest time i64. Then the compressed records.
/// </summary>
/// <remarks>The first byte tells it from a serialized <see cref="TopicMessages"/>, which begins with 10.</remarks>
/// <param name="bytes">Begins with the header.</param>
internal readonly ref struct CompressedBatch(ReadOnlySpan<byte> bytes)
{
    /// <summary>Length of the header.</summary>
    public const int HeaderBytes = 36;

    private const int TimesAt = 1;
    private const int ReservedAt = 2;
    private const int LengthAt = 4;
    private const int CountAt = 8;
    private const int SkippedAt = 12;
    private const int PlainBytesAt = 16;
    private const int BaseTimeAt = 20;
    private const int HighestTimeAt = 28;

    private readonly ReadOnlySpan<byte> _bytes = bytes;

    /// <summary>How the records are compressed.</summary>
    public BatchCodec Codec => (BatchCodec)_bytes[0];

    /// <summary>Which messages have a time.</summary>
    public BatchTimes Times => (BatchTimes)_bytes[TimesAt];

    /// <summary>Its length with the header.</summary>
    public int Length => HeaderBytes + ReadInt32LittleEndian(_bytes[LengthAt..]);

    /// <summary>The number of records.</summary>
    public int Count => ReadInt32LittleEndian(_bytes[CountAt..]);

    /// <summary>How many of the first records were duplicates. They have no offsets, and no reader gets them.</summary>
    public int Skipped => ReadInt32LittleEndian(_bytes[SkippedAt..]);

    /// <summary>The most that it expands to, as records or as a <see cref="TopicMessages"/>.</summary>
    public int PlainBytes => ReadInt32LittleEndian(_bytes[PlainBytesAt..]);

    /// <summary>The time to which those of the records are added.</summary>
    public long BaseTimeMs => ReadInt64LittleEndian(_bytes[BaseTimeAt..]);

    /// <summary>As <see cref="BatchSummary.HighestOwnTimeMs"/>.</summary>
    public long HighestTimeMs => ReadInt64LittleEndian(_bytes[HighestTimeAt..]);

    /// <summary>The compressed records.</summary>
    public ReadOnlySpan<byte> Records => _bytes[HeaderBytes..Length];

    /// <summary>Whether it is whole, and its header is within the limits. Says nothing about the records.</summary>
    public bool IsValid => Begins(_bytes) && _bytes.Length >= HeaderBytes
        && Times <= BatchTimes.Ignored && ReadUInt16LittleEndian(_bytes[ReservedAt..]) == 0
        && Length > HeaderBytes && Length <= Math.Min(_bytes.Length, TopicLimits.BatchBytesMax)
        && Skipped >= 0 && Skipped < Count && Count <= PlainBytes && PlainBytes <= TopicLimits.AppendBytesMax;

    /// <summary>What a walk over its messages would find.</summary>
    public BatchSummary Summary => new(Length, Count - Skipped, HighestTimeMs, HasUntimed: Times != BatchTimes.All);

    /// <summary>Whether bytes begin with a compressed batch, and not with a message.</summary>
    public static bool Begins(ReadOnlySpan<byte> bytes) =>
        bytes is [>= (byte)BatchCodec.Gzip and <= (byte)BatchCodec.Zstd, ..];

    /// <summary>Writes a batch whose records were decoded without a fault.</summary>
    public static void Write(
        IBufferWriter<byte> output, BatchCodec codec, in DecodedRecords decoded, ReadOnlySpan<byte> compressed)
    {
        Span<byte> into = output.GetSpan(HeaderBytes + compressed.Length);
        into[..HeaderBytes].Clear();
        into[0] = (byte)codec;
        into[TimesAt] = (byte)decoded.Times;
        WriteInt32LittleEndian(into[LengthAt..], compressed.Length);
        WriteInt32LittleEndian(into[CountAt..], decoded.Count);
        WriteInt32LittleEndian(into[PlainBytesAt..], decoded.PlainBytes);
        WriteInt64LittleEndian(into[BaseTimeAt..], decoded.BaseTimeMs);
        WriteInt64LittleEndian(into[HighestTimeAt..], decoded.HighestOwnTimeMs);
        compressed.CopyTo(into[HeaderBytes..]);
        output.Advance(HeaderBytes + compressed.Length);
    }

    /// <summary>Takes the times of its messages from a valid batch, in place.</summary>
    public static void RemoveTimes(Span<byte> batch)
    {
        batch[TimesAt] = (byte)BatchTimes.Ignored;
        WriteInt64LittleEndian(batch[HighestTimeAt..], BatchSummary.NoTime);
    }

    /// <summary>The messages of a batch as a serialized <see cref="TopicMessages"/>; a plain batch as it is.</summary>
    /// <exception cref="InvalidDataException">It is not what its header says.</exception>
    public static ReadOnlyMemory<byte> Expand(ReadOnlyMemory<byte> stored)
    {
        if (!Begins(stored.Span))
            return stored;
        var batch = new CompressedBatch(stored.Span);
        if (!batch.IsValid)
            throw Damaged();
        var messages = new ArrayBufferWriter<byte>(batch.PlainBytes);
        if (Decode(stored, messages).Fault != RecordsFault.None)
            throw Damaged();
        int keptBytes = MessageBatch.Skip(messages.WrittenSpan, batch.Skipped).Length;
        return messages.WrittenMemory[^keptBytes..];
    }

    /// <summary>Whether a valid batch is what Kafka's port would have made of its records.</summary>
    /// <param name="stored">Begins with the batch.</param>
    /// <param name="messages">Gets its messages.</param>
    public static bool Verify(ReadOnlyMemory<byte> stored, IBufferWriter<byte> messages)
    {
        var batch = new CompressedBatch(stored.Span);
        DecodedRecords decoded = Decode(stored, messages);
        return decoded is { Fault: RecordsFault.None, IsRegular: true } && batch.Skipped == 0
            && decoded.PlainBytes <= batch.PlainBytes && decoded.HighestOwnTimeMs == batch.HighestTimeMs
            && (decoded.Times == batch.Times || batch.Times == BatchTimes.Ignored);
    }

    /// <summary>A copy of a valid batch whose first messages are duplicates.</summary>
    public byte[] Skip(int count)
    {
        byte[] copy = _bytes[..Length].ToArray();
        WriteInt32LittleEndian(copy.AsSpan(SkippedAt), Skipped + count);
        return copy;
    }

    private static DecodedRecords Decode(ReadOnlyMemory<byte> stored, IBufferWriter<byte> messages)
    {
        var batch = new CompressedBatch(stored.Span);
        byte[] records = ArrayPool<byte>.Shared.Rent(batch.PlainBytes + 1);
        try
        {
            int length = BatchCodecs.Decompress(
                batch.Codec, stored[HeaderBytes..batch.Length], records.AsSpan(0, batch.PlainBytes + 1));
            if (length < 0 || length > batch.PlainBytes)
                return new(RecordsFault.Malformed);
            var decoder = new RecordDecoder(batch.BaseTimeMs, ignoresTimes: batch.Times == BatchTimes.Ignored);
            DecodedRecords decoded = decoder.Decode(records.AsSpan(0, length), batch.Count, messages);
            bool isRegular = decoded.IsRegular && BatchCodecs.IsPortable(batch.Codec, batch.Records, length);
            return decoded with { IsRegular = isRegular };
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(records);
        }
    }

    private static InvalidDataException Damaged() => new("a compressed batch cannot be decompressed");
}
