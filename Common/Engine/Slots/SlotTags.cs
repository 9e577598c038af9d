using System.Buffers.Binary;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Two bytes in memory for each slot that say what the file must hold there. Checksums cannot show that a slot was
/// zeroed or set back to an earlier content, because both are valid slots.
/// </summary>
/// <remarks>
/// A tag is 0 for an empty slot, and otherwise a part of the header's checksum other than 0. So a slot that was emptied
/// is always detected, and an earlier content with a chance of 65,534 in 65,535. One thread sets tags; others may read
/// those of other slots meanwhile.
/// </remarks>
/// <param name="slots">Number of slots.</param>
internal sealed class SlotTags(long slots)
{
    private const int PageSlots = 4096;

    // Ranges that were never written take no memory.
    private readonly ushort[]?[] _pages = new ushort[(slots + PageSlots - 1) / PageSlots][];

    /// <summary>Notes the header that the file holds for a slot.</summary>
    public void Set(long key, ReadOnlySpan<byte> header)
    {
        ushort tag = TagOf(header);
        ref ushort[]? page = ref _pages[key / PageSlots];
        if (page is null && tag != 0)
            Volatile.Write(ref page, new ushort[PageSlots]);
        page?[key % PageSlots] = tag;
    }

    /// <summary>Whether a header that was read is the one that was noted.</summary>
    public bool Matches(long key, ReadOnlySpan<byte> header) =>
        TagOf(header) == (Volatile.Read(ref _pages[key / PageSlots])?[key % PageSlots] ?? 0);

    private static ushort TagOf(ReadOnlySpan<byte> header) => header[..SlotHeader.SizeBytes].ContainsAnyExcept((byte)0)
        ? Math.Max((ushort)1, BinaryPrimitives.ReadUInt16LittleEndian(header))
        : (ushort)0;
}
