using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Chorus.Common.Messaging;

/// <summary>
/// The key of the boxes between two pairs of keys. Disposing it erases it, and it then neither seals nor opens.
/// </summary>
/// <remarks>
/// A nonce has 24 bytes: a prefix that names the kind of the box and is not sent, and a rest that always travels right
/// before the box. A <i>field</i> here is that rest together with the box.
/// </remarks>
internal sealed class BoxKey : IDisposable
{
    /// <summary>A box is this much longer than its content.</summary>
    internal const int TagBytes = 16;

    /// <summary>A short nonce: a counter, big-endian.</summary>
    internal const int CounterBytes = 8;

    private const int LongNonceBytes = 16;
    private const int NonceBytes = 24;

    // Pinned, so that the garbage collector leaves no copy behind.
    private readonly byte[] _key = GC.AllocateArray<byte>(CurveKeyPair.KeyBytes, pinned: true);
    private bool _isErased;

    private BoxKey() => Libsodium.Require();

    private ReadOnlySpan<byte> Key => _isErased ? throw new ObjectDisposedException(nameof(BoxKey)) : _key;

    /// <summary>Computes the key; null for a public key of small order, which would make it public.</summary>
    internal static BoxKey? Between(ReadOnlySpan<byte> publicKey, ReadOnlySpan<byte> secretKey)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(publicKey.Length, CurveKeyPair.KeyBytes);
        ArgumentOutOfRangeException.ThrowIfNotEqual(secretKey.Length, CurveKeyPair.KeyBytes);
        var key = new BoxKey();
        return Libsodium.Agree(key._key, publicKey, secretKey) == 0 ? key : null;
    }

    /// <summary>Makes a key for boxes that only their maker opens.</summary>
    internal static BoxKey Generate()
    {
        var key = new BoxKey();
        Libsodium.FillRandom(key._key, CurveKeyPair.KeyBytes);
        return key;
    }

    /// <summary>The short nonce of a field.</summary>
    internal static ulong CounterOf(ReadOnlySpan<byte> field) => BinaryPrimitives.ReadUInt64BigEndian(field);

    /// <summary>The same key, for an owner who erases it at another time.</summary>
    internal BoxKey Copy()
    {
        var copy = new BoxKey();
        Key.CopyTo(copy._key);
        return copy;
    }

    /// <summary>Makes a field with a long nonce, which is random.</summary>
    internal byte[] Seal(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> content)
    {
        byte[] field = new byte[LongNonceBytes + TagBytes + content.Length];
        Libsodium.FillRandom(field, LongNonceBytes);
        Seal(prefix, field.AsSpan(0, LongNonceBytes), content, field.AsSpan(LongNonceBytes));
        return field;
    }

    /// <summary>Makes a field with a short nonce. A counter must be used only once with a prefix.</summary>
    internal byte[] Seal(ReadOnlySpan<byte> prefix, ulong counter, ReadOnlySpan<byte> content)
    {
        byte[] field = [.. new byte[CounterBytes + TagBytes], .. content];
        SealInPlace(prefix, counter, field);
        return field;
    }

    /// <summary>The same, for a field that already has its content behind the room for counter and tag.</summary>
    internal void SealInPlace(ReadOnlySpan<byte> prefix, ulong counter, Span<byte> field)
    {
        BinaryPrimitives.WriteUInt64BigEndian(field, counter);
        Seal(prefix, field[..CounterBytes], field[(CounterBytes + TagBytes)..], field[CounterBytes..]);
    }

    /// <summary>Opens a field, whose length the caller has checked.</summary>
    /// <param name="prefix">Of the nonce.</param>
    /// <param name="field">The rest of the nonce, and the box.</param>
    /// <param name="content">Receives the content, and has exactly its length.</param>
    /// <returns>False if the box was not sealed with this key and nonce, or was changed since.</returns>
    internal bool TryOpen(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> field, Span<byte> content)
    {
        int restBytes = NonceBytes - prefix.Length;
        ReadOnlySpan<byte> nonce = Join(prefix, field[..restBytes], stackalloc byte[NonceBytes]);
        ReadOnlySpan<byte> box = field[restBytes..];
        ArgumentOutOfRangeException.ThrowIfNotEqual(box.Length, TagBytes + content.Length);
        return Libsodium.Open(content, box, (ulong)box.Length, nonce, Key) == 0;
    }

    public void Dispose()
    {
        _isErased = true;
        CryptographicOperations.ZeroMemory(_key);
    }

    private void Seal(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> rest, ReadOnlySpan<byte> content, Span<byte> box)
    {
        ReadOnlySpan<byte> nonce = Join(prefix, rest, stackalloc byte[NonceBytes]);
        ArgumentOutOfRangeException.ThrowIfNotEqual(box.Length, TagBytes + content.Length);
        if (Libsodium.Seal(box, content, (ulong)content.Length, nonce, Key) != 0)
            throw new CryptographicException("libsodium failed to seal a box");
    }

    private static Span<byte> Join(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> rest, Span<byte> nonce)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(prefix.Length + rest.Length, nonce.Length);
        prefix.CopyTo(nonce);
        rest.CopyTo(nonce[prefix.Length..]);
        return nonce;
    }
}
