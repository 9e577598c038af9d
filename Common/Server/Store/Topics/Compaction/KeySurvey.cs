using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>
/// Finds out which messages a pass would remove. It gets them in order, each with a rising number. If their keys do not
/// fit into its memory it needs further rounds, each for a range of hashes. Used by one thread at a time.
/// </summary>
/// <param name="keysMax">Most keys of a round.</param>
/// <param name="tombstonesUntil">The tombstones below this offset have expired.</param>
internal sealed class KeySurvey(int keysMax, ulong tombstonesUntil)
{
    private const int WordBits = 64;

    private readonly List<ulong> _removed = [];
    private Dictionary<KeyHash, Newest>? _newest;
    private ulong _lowest;
    private ulong _highest = ulong.MaxValue;
    private long _lastNumber;

    private enum Fate : byte
    {
        Value,
        Tombstone,
        Expired,
    }

    /// <summary>The length of all messages.</summary>
    public long TotalBytes { get; private set; }

    /// <summary>The length of those that stay.</summary>
    public long KeptBytes { get; private set; }

    /// <summary>The part of that which is tombstones, without the last message.</summary>
    public long TombstoneBytes { get; private set; }

    private bool IsFirstRound => _lowest == 0;

    /// <summary>Takes the next message of a round.</summary>
    public void Add(long number, ulong offset, ReadOnlySpan<byte> message)
    {
        bool hasKey = MessageBatch.TryGetKey(message, out ReadOnlySpan<byte> key, out bool hasValue);
        if (IsFirstRound)
        {
            _lastNumber = number;
            TotalBytes += message.Length;
            KeptBytes += hasKey ? 0 : message.Length;
        }
        if (!hasKey)
            return;
        var hash = KeyHash.Of(key);
        _newest ??= new(keysMax);
        while (IsInRound(hash) && _newest.Count >= keysMax && !_newest.ContainsKey(hash))
            HalveRange();
        if (!IsInRound(hash))
            return;
        ref Newest newest = ref CollectionsMarshal.GetValueRefOrAddDefault(_newest, hash, out bool exists);
        if (exists)
            Remove(newest.Number);
        Fate ofTombstone = offset < tombstonesUntil ? Fate.Expired : Fate.Tombstone;
        newest = new Newest(number, message.Length, hasValue ? Fate.Value : ofTombstone);
    }

    /// <summary>All messages were added.</summary>
    /// <returns>Whether they are needed once more.</returns>
    public bool EndRound()
    {
        foreach (Newest newest in _newest?.Values ?? Enumerable.Empty<Newest>())
            Decide(newest);
        if (_highest == ulong.MaxValue)
        {
            _newest = null;
            return false;
        }
        _newest?.Clear();
        // Each round finds its own width: a range that was narrowed for one crowded spot would not suit the rest.
        _lowest = _highest + 1;
        _highest = ulong.MaxValue;
        return true;
    }

    /// <summary>The first message from a number on that stays.</summary>
    public long NextKept(long number)
    {
        for (int word = (int)(number / WordBits); word < _removed.Count; word++)
        {
            ulong kept = ~_removed[word] >> (int)(number % WordBits);
            if (kept != 0)
                return number + BitOperations.TrailingZeroCount(kept);
            number = (word + 1L) * WordBits;
        }
        return number;
    }

    /// <summary>Whether a message goes.</summary>
    public bool IsRemoved(long number) =>
        number / WordBits < _removed.Count && (_removed[(int)(number / WordBits)] & BitOf(number)) != 0;

    private static ulong BitOf(long number) => 1UL << (int)(number % WordBits);

    // The last message stays in any case, so that a fetch below the end of a partition always finds one.
    private void Decide(Newest newest)
    {
        bool isLast = newest.Number == _lastNumber;
        if (newest.Fate == Fate.Expired && !isLast)
        {
            Remove(newest.Number);
            return;
        }
        KeptBytes += newest.Bytes;
        if (newest.Fate == Fate.Tombstone && !isLast)
            TombstoneBytes += newest.Bytes;
    }

    private bool IsInRound(KeyHash hash) => _lowest <= hash.High && hash.High <= _highest;

    private void HalveRange()
    {
        _highest = _lowest + ((_highest - _lowest) / 2);
        foreach (KeyHash hash in _newest!.Keys)
        {
            if (!IsInRound(hash))
                _newest.Remove(hash);
        }
    }

    private void Remove(long number)
    {
        int word = (int)(number / WordBits);
        while (_removed.Count <= word)
            _removed.Add(0);
        _removed[word] |= BitOf(number);
    }

    private readonly record struct Newest(long Number, int Bytes, Fate Fate);

    // Of SHA-256, so that nobody can make a key that deletes the messages of another.
    private readonly record struct KeyHash(ulong High, ulong Low)
    {
        public static KeyHash Of(ReadOnlySpan<byte> key)
        {
            Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
            SHA256.HashData(key, hash);
            return new(BinaryPrimitives.ReadUInt64BigEndian(hash), BinaryPrimitives.ReadUInt64BigEndian(hash[8..]));
        }

        // Randomized, so that nobody can fill one bucket either.
        public override int GetHashCode() => HashCode.Combine(High, Low);
    }
}
