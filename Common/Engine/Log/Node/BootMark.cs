using System.Buffers.Binary;

namespace Chorus.Common.Log;

/// <summary>When a machine has booted, according to its wall clock.</summary>
/// <remarks>
/// Within one boot, that time changes only when the wall clock is set. So a replica that has stored it can tell a
/// correction of the clock from an outage. In <see cref="HardStateFile"/> it is crc32c u32, the id, and the time i64.
/// </remarks>
/// <param name="BootId">Differs after each boot.</param>
/// <param name="BootedAtMicros">The wall clock less the uptime.</param>
internal sealed record BootMark(Guid BootId, long BootedAtMicros)
{
    /// <summary>Its length in the hard state.</summary>
    public const int StoredBytes = sizeof(uint) + IdBytes + sizeof(long);

    private const int IdBytes = 16;

    /// <summary>Reads what <see cref="Encode"/> has written; null if that is missing or damaged.</summary>
    public static BootMark? Decode(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= StoredBytes && SmallFiles.TryCheck(bytes[..StoredBytes], out ReadOnlySpan<byte> mark)
            ? new BootMark(new Guid(mark[..IdBytes]), BinaryPrimitives.ReadInt64LittleEndian(mark[IdBytes..]))
            : null;

    /// <summary>How far the wall clock was set ahead since an earlier mark; 0 if that is of another boot.</summary>
    public long StepMicrosSince(BootMark? earlier) =>
        earlier?.BootId == BootId ? BootedAtMicros - earlier.BootedAtMicros : 0;

    /// <summary>Writes <see cref="StoredBytes"/> bytes.</summary>
    public void Encode(Span<byte> into)
    {
        Span<byte> mark = into[sizeof(uint)..StoredBytes];
        _ = BootId.TryWriteBytes(mark);
        BinaryPrimitives.WriteInt64LittleEndian(mark[IdBytes..], BootedAtMicros);
        BinaryPrimitives.WriteUInt32LittleEndian(into, Crc32C.Compute(mark));
    }
}
