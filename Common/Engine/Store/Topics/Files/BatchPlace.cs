using Chorus.Common.Log;
using Chorus.Raft;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.KeyValue;

/// <summary>Where the messages of a batch are that was left in its segment: one slot of an extent's list.</summary>
/// <remarks>
/// A slot has 64 bytes, so that none spans two sectors. Little-endian: 0 CRC-32C of the rest u32, 4 position u32,
/// 8 first index of the link u64, 16 its number u32, 20 position in the segment u32, 24 the header of the batch. A slot
/// with a wrong checksum is empty.
/// </remarks>
/// <param name="Slot">Its number in the list.</param>
/// <param name="Position">Where the batch begins in its extent.</param>
/// <param name="Link">The segment.</param>
/// <param name="SegmentPosition">Where its messages begin there.</param>
/// <param name="Header">See <see cref="BatchFrame"/>.</param>
internal sealed record BatchPlace(int Slot, int Position, SegmentLink Link, uint SegmentPosition, byte[] Header)
{
    /// <summary>The length of a slot.</summary>
    public const int SlotBytes = 64;

    // Far more than any extent needs.
    private const int ListBytesMax = 1 << 20;

    /// <summary>The length of the batch, with its header.</summary>
    public int Length => new BatchFrame(Header).Length;

    /// <summary>Where the batch ends in its extent.</summary>
    public long End => (long)Position + Length;

    /// <summary>Where its messages end in the segment.</summary>
    public long SegmentEnd => (long)SegmentPosition + Length - BatchFrame.HeaderBytes;

    /// <summary>Reads the list of an extent, ordered by position. It is empty if there is none.</summary>
    /// <returns>Null if it cannot be read.</returns>
    public static List<BatchPlace>? ReadList(IStorage storage, ExtentKey key, bool isCold = false) =>
        ReadSlots(storage, key, isCold) is { } slots ? Parse(slots) : null;

    /// <summary>The same, as the bytes of the file.</summary>
    public static byte[]? ReadSlots(IStorage storage, ExtentKey key, bool isCold = false)
    {
        try
        {
            using IStorageFile? file = ExtentBytes.OpenIfPresent(storage, key.ListName, isCold);
            if (file is null)
                return [];
            byte[] slots = new byte[Math.Min(file.Length, ListBytesMax)];
            Array.Resize(ref slots, file.Read(0, slots));
            return slots;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>The places in the bytes of a list, ordered by position.</summary>
    public static List<BatchPlace> Parse(ReadOnlySpan<byte> slots)
    {
        List<BatchPlace> places = [];
        for (int slot = 0; slot < slots.Length / SlotBytes; slot++)
        {
            ReadOnlySpan<byte> bytes = slots.Slice(slot * SlotBytes, SlotBytes);
            int position = ReadInt32LittleEndian(bytes[4..]);
            if (!SmallFiles.TryCheck(bytes, out _) || position < 0)
                continue;
            var link = new SegmentLink(
                new LogIndex(ReadUInt64LittleEndian(bytes[8..])), ReadUInt32LittleEndian(bytes[16..]));
            places.Add(new(slot, position, link, ReadUInt32LittleEndian(bytes[20..]), bytes[24..].ToArray()));
        }
        places.Sort((one, other) => one.Position.CompareTo(other.Position));
        return places;
    }

    /// <summary>How far an extent reaches without a gap, with a message file of some length.</summary>
    /// <param name="fileBytes">That length.</param>
    /// <param name="places">Ordered by position.</param>
    public static long Reach(long fileBytes, IEnumerable<BatchPlace> places) =>
        places.Aggregate(fileBytes, (end, place) => place.Position <= end ? Math.Max(end, place.End) : end);

    /// <summary>Whether the batch has a byte in a range of its extent.</summary>
    public bool Overlaps(long position, int length) => Math.Max(Position, position) < Math.Min(End, position + length);

    /// <summary>The bytes of its slot.</summary>
    public byte[] Encode()
    {
        byte[] bytes = new byte[SlotBytes];
        WriteInt32LittleEndian(bytes.AsSpan(4), Position);
        WriteUInt64LittleEndian(bytes.AsSpan(8), Link.First.Value);
        WriteUInt32LittleEndian(bytes.AsSpan(16), Link.Number);
        WriteUInt32LittleEndian(bytes.AsSpan(20), SegmentPosition);
        Header.CopyTo(bytes, 24);
        WriteUInt32LittleEndian(bytes, Crc32C.Compute(bytes.AsSpan(4)));
        return bytes;
    }
}
