using System.Buffers;
using System.Buffers.Binary;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Entries of a key-value state in the pieces of a snapshot, one behind the other, little-endian: length of the key
/// u32, length of the value u32, key, value. In no order; no key comes twice. Kvstore and DiskStorage write the same.
/// </summary>
/// <remarks>
/// From <see cref="Snapshots.SnapshotSection.Versions"/> on, the highest bit of the key's length says
/// that version u64, expiry i64 and flags u32 stand between the lengths and the key. There an entry without a key is
/// a record of the <see cref="StorePart"/> that its flags name. Records come before the keys. That of the keys is the
/// index from which on versions are counted u64, and the time of the state i64; that of the shards is a serialized
/// <see cref="ShardState"/>; each of the topics is a serialized <see cref="TopicRecord"/>, and each of Kafka's groups
/// a <see cref="KafkaGroupInfo"/>. Only the records of timers, each a <see cref="TimerInfo"/>, stand among the keys.
/// </remarks>
internal static class KvPieces
{
    private const int FrameBytes = 8;
    private const int AttributesBytes = 20;
    private const int VersionsBytes = 16;
    private const uint HasAttributes = 1u << 31;

    /// <summary>Bytes that an entry takes.</summary>
    public static int LengthOf(
        ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, in KvAttributes attributes = default) =>
        FrameBytes + (attributes.IsDefault ? 0 : AttributesBytes) + key.Length + value.Length;

    /// <summary>Writes an entry.</summary>
    public static void Write(
        IBufferWriter<byte> into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value,
        in KvAttributes attributes = default)
    {
        int length = LengthOf(key, value, attributes);
        Span<byte> bytes = into.GetSpan(length);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, (uint)key.Length | (attributes.IsDefault ? 0 : HasAttributes));
        BinaryPrimitives.WriteInt32LittleEndian(bytes[4..], value.Length);
        bytes = bytes[FrameBytes..];
        if (!attributes.IsDefault)
        {
            BinaryPrimitives.WriteUInt64LittleEndian(bytes, attributes.Version);
            BinaryPrimitives.WriteInt64LittleEndian(bytes[8..], attributes.ExpiresMs);
            BinaryPrimitives.WriteUInt32LittleEndian(bytes[16..], attributes.Flags);
            bytes = bytes[AttributesBytes..];
        }
        key.CopyTo(bytes);
        value.CopyTo(bytes[key.Length..]);
        into.Advance(length);
    }

    /// <summary>Writes a record of a part.</summary>
    public static void WriteRecord(IBufferWriter<byte> into, StorePart part, ReadOnlySpan<byte> record) =>
        Write(into, default, record, new KvAttributes { Flags = (uint)part });

    /// <summary>The record of keys whose versions are counted.</summary>
    public static byte[] EncodeVersions(ulong versionsFrom, long timeMicros)
    {
        byte[] record = new byte[VersionsBytes];
        BinaryPrimitives.WriteUInt64LittleEndian(record, versionsFrom);
        BinaryPrimitives.WriteInt64LittleEndian(record.AsSpan(8), timeMicros);
        return record;
    }

    /// <summary>Reads what <see cref="EncodeVersions"/> wrote.</summary>
    public static bool TryReadVersions(ReadOnlySpan<byte> value, out ulong versionsFrom, out long timeMicros)
    {
        (versionsFrom, timeMicros) = (0, 0);
        if (value.Length != VersionsBytes)
            return false;
        versionsFrom = BinaryPrimitives.ReadUInt64LittleEndian(value);
        timeMicros = BinaryPrimitives.ReadInt64LittleEndian(value[8..]);
        return versionsFrom > 0;
    }

    /// <summary>
    /// Reads an entry without attributes and moves behind it; false for bytes that are none, and for any other.
    /// </summary>
    public static bool TryRead(
        ref ReadOnlySpan<byte> piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value) =>
        TryRead(ref piece, out key, out value, out KvAttributes attributes) && attributes.IsDefault && !key.IsEmpty;

    /// <summary>Reads any entry, also the one without a key, and moves behind it; false for bytes that are none.
    /// </summary>
    public static bool TryRead(
        ref ReadOnlySpan<byte> piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value,
        out KvAttributes attributes)
    {
        key = value = default;
        attributes = default;
        if (piece.Length < FrameBytes)
            return false;
        uint keyLength = BinaryPrimitives.ReadUInt32LittleEndian(piece);
        uint valueLength = BinaryPrimitives.ReadUInt32LittleEndian(piece[4..]);
        bool hasAttributes = (keyLength & HasAttributes) != 0;
        keyLength &= ~HasAttributes;
        int begin = FrameBytes + (hasAttributes ? AttributesBytes : 0);
        if ((ulong)begin + keyLength + valueLength > (ulong)piece.Length)
            return false;
        if (hasAttributes)
        {
            attributes.Version = BinaryPrimitives.ReadUInt64LittleEndian(piece[FrameBytes..]);
            attributes.ExpiresMs = BinaryPrimitives.ReadInt64LittleEndian(piece[(FrameBytes + 8)..]);
            attributes.Flags = BinaryPrimitives.ReadUInt32LittleEndian(piece[(FrameBytes + 16)..]);
        }
        key = piece.Slice(begin, (int)keyLength);
        value = piece.Slice(begin + (int)keyLength, (int)valueLength);
        piece = piece[(begin + (int)keyLength + (int)valueLength)..];
        return true;
    }
}
