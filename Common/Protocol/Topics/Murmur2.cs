using System.Buffers.Binary;

namespace Chorus.Common.Protocol;

/// <summary>MurmurHash2 with the seed of Kafka's Java producer.</summary>
internal static class Murmur2
{
    private const uint Seed = 0x9747B28C, Factor = 0x5BD1E995;

    /// <summary>The hash of a key without its sign bit, as Kafka uses it.</summary>
    public static int Of(ReadOnlySpan<byte> key)
    {
        uint hash = Seed ^ (uint)key.Length;
        for (; key.Length >= sizeof(uint); key = key[sizeof(uint)..])
        {
            uint word = BinaryPrimitives.ReadUInt32LittleEndian(key) * Factor;
            hash = (hash * Factor) ^ ((word ^ (word >> 24)) * Factor);
        }
        for (int i = 0; i < key.Length; i++)
            hash ^= (uint)key[i] << (8 * i);
        if (!key.IsEmpty)
            hash *= Factor;
        hash = (hash ^ (hash >> 13)) * Factor;
        return (int)((hash ^ (hash >> 15)) & int.MaxValue);
    }
}
