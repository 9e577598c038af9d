namespace Chorus.Tests.Curve;

/// <summary>Random bytes, and random changes of bytes, for the fuzzers.</summary>
internal static class Damage
{
    private static readonly ulong[] Extremes =
        [0, 1, 32, 33, 255, 256, int.MaxValue, 1ul << 31, uint.MaxValue, long.MaxValue, 1ul << 63, ulong.MaxValue];

    public static byte[] Bytes(this Random random, int length)
    {
        byte[] bytes = new byte[length];
        random.NextBytes(bytes);
        return bytes;
    }

    /// <summary>Makes one to three changes. They may cancel out, or change nothing.</summary>
    public static byte[] Damaged(this Random random, byte[] bytes)
    {
        for (int changes = random.Next(4) == 0 ? random.Next(2, 4) : 1; changes > 0; changes--)
            bytes = Change(random, bytes);
        return bytes;
    }

    /// <summary>Cuts a stream into pieces, as TCP may.</summary>
    public static IEnumerable<byte[]> Split(this Random random, byte[] stream)
    {
        int longest = 1 << random.Next(2, 14);
        for (int at = 0, end; at < stream.Length; at = end)
        {
            end = Math.Min(stream.Length, at + random.Next(1, longest));
            yield return stream[at..end];
        }
    }

    private static byte[] Change(Random random, byte[] bytes)
    {
        if (bytes.Length == 0)
            return random.Bytes(random.Next(40));
        // Lengths and names stand at the beginning.
        int from = random.Next(random.Next(3) == 0 ? Math.Min(bytes.Length, 20) : bytes.Length);
        int until = Math.Min(bytes.Length, from + random.Next(1, 1 << random.Next(1, 8)));
        byte[] extreme = ScriptedPeer.BigEndian(Extremes[random.Next(Extremes.Length)])[(4 * random.Next(2))..];
        return random.Next(9) switch
        {
            0 => [.. bytes[..from], (byte)(bytes[from] ^ (1 << random.Next(8))), .. bytes[(from + 1)..]],
            1 => bytes[..from],
            2 => [.. bytes, .. random.Bytes(random.Next(1, 40))],
            3 => [.. bytes[..from], .. bytes[until..]],
            4 => [.. bytes[..until], .. bytes[from..]],
            5 => [.. bytes[..from], .. random.Bytes(until - from), .. bytes[until..]],
            6 => [.. bytes[..from], .. new byte[until - from], .. bytes[until..]],
            7 => [.. bytes[..from], .. extreme, .. bytes[Math.Min(bytes.Length, from + extreme.Length)..]],
            _ => [.. bytes[..from], 2, .. extreme, .. bytes[from..]],
        };
    }
}
