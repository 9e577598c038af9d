using System.Buffers.Binary;
using Chorus.Common.Log;

namespace Chorus.Common.Protocol;

/// <summary>
/// Which process of a member speaks, and how far its data directory goes. The second frame of every message between
/// replicas that carries no records: crc32c u32 of the rest, version u32, then the three numbers, little-endian. Nodes
/// that do not know it pass that frame over.
/// </summary>
/// <param name="Process">Random number of the process.</param>
/// <param name="Found">Number of the newest hard state in the data directory when the process started.</param>
/// <param name="Newest">
/// Number of the newest one that is durable now, above <paramref name="Found"/>: every start writes one.
/// </param>
internal readonly record struct ProcessMark(ulong Process, ulong Found, ulong Newest)
{
    /// <summary>Bytes of the frame.</summary>
    public const int SizeBytes = 32;

    private const uint Version = 1;

    /// <summary>Writes it.</summary>
    /// <param name="into">At least <see cref="SizeBytes"/> bytes.</param>
    public void Encode(Span<byte> into) => Write(into[..SizeBytes], Version);

    /// <summary>Reads it; false where there is none, as from a node that does not know it.</summary>
    public static bool TryDecode(ReadOnlySpan<byte> frame, out ProcessMark mark)
    {
        mark = default;
        return frame.Length == SizeBytes && TryRead(frame, Version, out mark);
    }

    /// <summary>Writes it at the beginning of a frame whose rest is complete; the checksum covers all of it.</summary>
    internal void Write(Span<byte> frame, uint version)
    {
        BinaryPrimitives.WriteUInt32LittleEndian(frame[4..], version);
        BinaryPrimitives.WriteUInt64LittleEndian(frame[8..], Process);
        BinaryPrimitives.WriteUInt64LittleEndian(frame[16..], Found);
        BinaryPrimitives.WriteUInt64LittleEndian(frame[24..], Newest);
        BinaryPrimitives.WriteUInt32LittleEndian(frame, Crc32C.Compute(frame[4..]));
    }

    /// <summary>Reads it from the beginning of a frame of at least <see cref="SizeBytes"/> bytes.</summary>
    internal static bool TryRead(ReadOnlySpan<byte> frame, uint version, out ProcessMark mark)
    {
        mark = default;
        if (BinaryPrimitives.ReadUInt32LittleEndian(frame) != Crc32C.Compute(frame[4..])
            || BinaryPrimitives.ReadUInt32LittleEndian(frame[4..]) != version)
            return false;
        mark = new ProcessMark(
            BinaryPrimitives.ReadUInt64LittleEndian(frame[8..]), BinaryPrimitives.ReadUInt64LittleEndian(frame[16..]),
            BinaryPrimitives.ReadUInt64LittleEndian(frame[24..]));
        return mark.Newest > mark.Found;
    }
}
