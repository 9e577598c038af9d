using System.Buffers.Binary;

namespace Chorus.Common.Log;

/// <summary>What a replica's process stores with its hard state for the next process on the same directory.</summary>
/// <remarks>
/// It stands at the end of each slot of <see cref="HardStateFile"/>.
/// Little-endian: crc32c u32 of the rest, then the three numbers as i64.
/// </remarks>
/// <param name="PromiseMicros">For how long after a start the node must not help to elect another leader.</param>
/// <param name="LogTimeMicros">A time that the log had reached while the process ran; 0 if it knew none.</param>
/// <param name="LagMicros">How far that time was behind the voters' clocks.</param>
internal sealed record RunRecord(long PromiseMicros, long LogTimeMicros, long LagMicros = 0)
{
    /// <summary>Bytes of the encoded record.</summary>
    public const int SizeBytes = 28;

    /// <summary>Reads a record; null if there is none, or it is damaged.</summary>
    public static RunRecord? Decode(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length != SizeBytes || BinaryPrimitives.ReadUInt32LittleEndian(bytes) != Crc32C.Compute(bytes[4..]))
            return null;
        return new RunRecord(
            BinaryPrimitives.ReadInt64LittleEndian(bytes[4..]), BinaryPrimitives.ReadInt64LittleEndian(bytes[12..]),
            BinaryPrimitives.ReadInt64LittleEndian(bytes[20..]));
    }

    /// <summary>What is safe to assume if the two slots differ, because a write was torn.</summary>
    public static RunRecord? Merge(RunRecord? one, RunRecord? other)
    {
        if (one is null || other is null)
            return one ?? other;
        return new RunRecord(
            Math.Max(one.PromiseMicros, other.PromiseMicros), Math.Max(one.LogTimeMicros, other.LogTimeMicros),
            Math.Max(one.LagMicros, other.LagMicros));
    }

    /// <summary>Writes the record into <see cref="SizeBytes"/> bytes.</summary>
    public void Encode(Span<byte> into)
    {
        BinaryPrimitives.WriteInt64LittleEndian(into[4..], PromiseMicros);
        BinaryPrimitives.WriteInt64LittleEndian(into[12..], LogTimeMicros);
        BinaryPrimitives.WriteInt64LittleEndian(into[20..], LagMicros);
        BinaryPrimitives.WriteUInt32LittleEndian(into, Crc32C.Compute(into[4..SizeBytes]));
    }
}
