using System.Buffers.Binary;

namespace Chorus.Common.Log;

/// <summary>
/// The time to which the log has last jumped over a lag. Records from before it may bear times that are too old, so
/// retention counts their age from the jump.
/// </summary>
/// <remarks>
/// It is not part of the replicated state: it only makes leaders and Loggers remove data later. A leader announces it
/// in a <see cref="TimeNote"/>, and each node keeps it in <see cref="HardStateFile"/>, as crc32c u32 and time i64.
/// </remarks>
internal static class LagSkip
{
    /// <summary>Its length in the hard state.</summary>
    public const int StoredBytes = 12;

    /// <summary>Whether an age limit must remove nothing yet.</summary>
    /// <param name="skippedAtMicros">The time of the jump; 0 if there was none.</param>
    /// <param name="ageMicros">The limit.</param>
    /// <param name="timeMicros">The time of the log.</param>
    public static bool Suspends(long skippedAtMicros, long ageMicros, long timeMicros) =>
        skippedAtMicros > 0 && timeMicros - skippedAtMicros <= ageMicros;

    /// <summary>Writes <see cref="StoredBytes"/> bytes, or nothing if there was no jump.</summary>
    public static void Encode(long skippedAtMicros, Span<byte> into)
    {
        if (skippedAtMicros == 0)
            return;
        BinaryPrimitives.WriteInt64LittleEndian(into[4..], skippedAtMicros);
        BinaryPrimitives.WriteUInt32LittleEndian(into, Crc32C.Compute(into[4..StoredBytes]));
    }

    /// <summary>Reads what <see cref="Encode"/> has written; 0 if that is missing or damaged.</summary>
    public static long Decode(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= StoredBytes && SmallFiles.TryCheck(bytes[..StoredBytes], out ReadOnlySpan<byte> time)
            ? BinaryPrimitives.ReadInt64LittleEndian(time)
            : 0;
}
