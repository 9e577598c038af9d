using Chorus.Common.Log;

namespace Chorus.Common.Past;

/// <summary>A Bloom filter of the keys that the commands of one block name.</summary>
internal readonly struct BlockKeys
{
    // About one block in 7,000 is read in vain.
    private const int BitsPerKey = 20;
    private const int Probes = 8;
    private const ulong Golden = 0x9E37_79B9_7F4A_7C15;

    private readonly ulong[] _words;

    /// <summary>Makes the filter of some results of <see cref="HashOf"/>.</summary>
    public BlockKeys(HashSet<uint> hashes)
    {
        // Small filters get a floor, because their few bits would fill unevenly.
        _words = hashes.Count == 0 ? [] : new ulong[4 + (hashes.Count * BitsPerKey / 64)];
        foreach (uint hash in hashes)
        {
            ulong state = hash;
            for (int i = 0; i < Probes; i++)
            {
                int bit = NextBit(ref state);
                _words[bit / 64] |= 1ul << (bit % 64);
            }
        }
    }

    public bool IsEmpty => _words.Length == 0;

    public int SizeBytes => _words.Length * sizeof(ulong);

    public static uint HashOf(ReadOnlySpan<byte> key) => Crc32C.Compute(key);

    /// <summary>Stands for a key in its plain increments, so that a search can pass over those of a counter.</summary>
    public static uint IncrementHashOf(ReadOnlySpan<byte> key) => ~HashOf(key);

    /// <summary>False only if the key is not among them.</summary>
    public bool MayHave(uint hash)
    {
        ulong state = hash;
        for (int i = 0; i < Probes; i++)
        {
            int bit = NextBit(ref state);
            if (IsEmpty || (_words[bit / 64] & (1ul << (bit % 64))) == 0)
                return false;
        }
        return true;
    }

    private int NextBit(ref ulong state)
    {
        state = unchecked(((state ^ (state >> 29)) + 1) * Golden);
        return (int)(((state >> 32) * (ulong)(_words.Length * 64)) >> 32);
    }
}
