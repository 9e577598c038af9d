namespace Chorus.Common.Protocol;

/// <summary>Assigns keys to slots: CRC-16/XMODEM of the key, or of its <c>{tag}</c>, modulo 1,024.</summary>
internal static class ShardSlots
{
    /// <summary>Slots of a store.</summary>
    public const int Count = 1024;

    private const int Polynomial = 0x1021;

    private static readonly ushort[] Remainders = [.. Enumerable.Range(0, 256).Select(RemainderOf)];

    /// <summary>The slot of a key.</summary>
    public static int Of(ReadOnlySpan<byte> key)
    {
        if (TagOf(key) is { IsEmpty: false } tag)
            key = tag;
        ushort[] remainders = Remainders;
        int crc = 0;
        foreach (byte next in key)
            crc = ((crc << 8) & 0xFFFF) ^ remainders[(crc >> 8) ^ next];
        return crc % Count;
    }

    /// <summary>The slots that keys with a prefix can have: one if it contains a tag, and otherwise all.</summary>
    public static int[] OfPrefix(ReadOnlySpan<byte> prefix) =>
        TagOf(prefix).IsEmpty ? [.. Enumerable.Range(0, Count)] : [Of(prefix)];

    /// <summary>Slots as text, such as "0-63, 100".</summary>
    public static string Text(IEnumerable<uint> slots)
    {
        List<(uint First, uint Last)> runs = [];
        foreach (uint slot in slots.Order())
        {
            if (runs.Count > 0 && runs[^1].Last + 1 == slot)
                runs[^1] = (runs[^1].First, slot);
            else
                runs.Add((slot, slot));
        }
        return string.Join(
            ", ", runs.Select(run => run.First == run.Last ? $"{run.First}" : $"{run.First}-{run.Last}"));
    }

    /// <summary>The text in the first braces of a name; empty if it has none.</summary>
    public static ReadOnlySpan<byte> TagOf(ReadOnlySpan<byte> key) =>
        key.IndexOf((byte)'{') is >= 0 and var open && key[(open + 1)..].IndexOf((byte)'}') is > 0 and var length
            ? key.Slice(open + 1, length)
            : default;

    private static ushort RemainderOf(int value)
    {
        int crc = value << 8;
        for (int bit = 0; bit < 8; bit++)
            crc = (crc & 0x8000) != 0 ? (crc << 1) ^ Polynomial : crc << 1;
        return (ushort)crc;
    }
}
