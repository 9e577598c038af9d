using System.Runtime.InteropServices;

namespace Chorus.Common.Messaging;

/// <summary>
/// The functions of libsodium that CURVE needs. They take the lengths of keys and nonces on trust, so only
/// <see cref="BoxKey"/> and <see cref="CurveKeyPair"/> call them. Those with a result return 0 for success.
/// </summary>
internal static partial class Libsodium
{
    private const string Library = "libsodium";

    private static volatile bool _isInitialized;

    /// <summary>Loads and initializes the library, once. A process without keys never calls this.</summary>
    /// <exception cref="KeyringException">It cannot be loaded.</exception>
    internal static void Require()
    {
        const string Cure = "Install Chorus again, with the file libsodium.so that comes with it";
        if (_isInitialized)
            return;
        try
        {
            if (Initialize() < 0)
                throw new KeyringException("libsodium, which encrypts connections, failed to initialize", Cure);
        }
        catch (DllNotFoundException)
        {
            throw new KeyringException("libsodium, which encrypts connections, cannot be loaded", Cure);
        }
        _isInitialized = true;
    }

    [LibraryImport(Library, EntryPoint = "randombytes_buf")]
    internal static partial void FillRandom(Span<byte> bytes, nuint length);

    [LibraryImport(Library, EntryPoint = "crypto_box_keypair")]
    internal static partial int MakePair(Span<byte> publicKey, Span<byte> secretKey);

    [LibraryImport(Library, EntryPoint = "crypto_scalarmult_base")]
    internal static partial int DerivePublicKey(Span<byte> publicKey, ReadOnlySpan<byte> secretKey);

    [LibraryImport(Library, EntryPoint = "crypto_box_beforenm")]
    internal static partial int Agree(Span<byte> key, ReadOnlySpan<byte> publicKey, ReadOnlySpan<byte> secretKey);

    [LibraryImport(Library, EntryPoint = "crypto_box_easy_afternm")]
    internal static partial int Seal(
        Span<byte> box, ReadOnlySpan<byte> clear, ulong clearBytes, ReadOnlySpan<byte> nonce, ReadOnlySpan<byte> key);

    [LibraryImport(Library, EntryPoint = "crypto_box_open_easy_afternm")]
    internal static partial int Open(
        Span<byte> clear, ReadOnlySpan<byte> box, ulong boxBytes, ReadOnlySpan<byte> nonce, ReadOnlySpan<byte> key);

    [LibraryImport(Library, EntryPoint = "sodium_init")]
    private static partial int Initialize();
}
