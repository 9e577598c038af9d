using System.Security.Cryptography;

namespace Chorus.Common.Messaging;

/// <summary>A pair of Curve25519 keys. Disposing it erases the secret half.</summary>
internal sealed class CurveKeyPair : IDisposable
{
    internal const int KeyBytes = 32;

    // Pinned, so that the garbage collector leaves no copy behind.
    private readonly byte[] _secret = GC.AllocateArray<byte>(KeyBytes, pinned: true);
    private readonly byte[] _public = new byte[KeyBytes];
    private bool _isErased;

    private CurveKeyPair() => Libsodium.Require();

    internal ReadOnlySpan<byte> Public => _public;

    internal ReadOnlySpan<byte> Secret => _isErased ? throw new ObjectDisposedException(nameof(CurveKeyPair)) : _secret;

    /// <summary>Makes a transient pair.</summary>
    internal static CurveKeyPair Generate()
    {
        var pair = new CurveKeyPair();
        if (Libsodium.MakePair(pair._public, pair._secret) != 0)
            throw new CryptographicException("libsodium failed to make a pair of keys");
        return pair;
    }

    /// <summary>Completes a secret key.</summary>
    internal static CurveKeyPair Of(ReadOnlySpan<byte> secretKey)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(secretKey.Length, KeyBytes);
        var pair = new CurveKeyPair();
        secretKey.CopyTo(pair._secret);
        if (Libsodium.DerivePublicKey(pair._public, pair._secret) != 0)
            throw new CryptographicException("libsodium failed to derive a public key");
        return pair;
    }

    public void Dispose()
    {
        _isErased = true;
        CryptographicOperations.ZeroMemory(_secret);
    }
}
