using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;

namespace Chorus.Common.Messaging;

/// <summary>A token as servers know it: <c>trusted/NAME.token</c> holds its owner, its role and its hash.</summary>
/// <param name="Name">The owner.</param>
/// <param name="Grant">What the owner may do.</param>
/// <param name="Hash">SHA-256 of the token, in hexadecimal. A token is 256 random bits, so it needs no salt.</param>
internal sealed record TokenFile(string Name, Grant Grant, string Hash)
{
    /// <summary>End of the names of these files.</summary>
    public const string End = ".token";

    /// <summary>Longest text that is taken for a token.</summary>
    public const int TokenCharsMax = 256;

    // Lets secret scanners recognize a token.
    private const string Mark = "chorus_";

    /// <summary>Identifies the token in <see cref="Revocations"/>.</summary>
    public string Fingerprint => Revocations.FingerprintOf(Hash);

    /// <summary>Whether a token can have this role. Nodes use CURVE keys.</summary>
    public static bool Allows(KeyRole role) => role is not (KeyRole.Member or KeyRole.Observer);

    /// <summary>Creates a token.</summary>
    public static TokenFile Create(string name, Grant grant, out string token)
    {
        token = Mark + Base64Url.EncodeToString(RandomNumberGenerator.GetBytes(32));
        return new TokenFile(name, grant, HashOf(Encoding.ASCII.GetBytes(token)));
    }

    /// <summary>The hash of a token, as in <see cref="Hash"/>.</summary>
    public static string HashOf(ReadOnlySpan<byte> token)
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        SHA256.HashData(token, hash);
        return Convert.ToHexStringLower(hash);
    }

    /// <summary>Reads the text of a file; null unless it has a hash and a role.</summary>
    public static TokenFile? Parse(string text, string name)
    {
        Dictionary<string, string> values = KeyFile.ValuesOf(text);
        return values.GetValueOrDefault("sha256") is { Length: 2 * SHA256.HashSizeInBytes } hash
            && hash.All(char.IsAsciiHexDigit)
            && Grant.FromValues(values) is { } grant && Allows(grant.Role)
                ? new TokenFile(values.GetValueOrDefault("name", name), grant, hash.ToLowerInvariant())
                : null;
    }

    /// <summary>Writes the file. It holds no secret, so a server that runs as another user may read it.</summary>
    /// <exception cref="KeyringException">It cannot be written.</exception>
    public void Write(string path) => KeyFile.Write(
        path, $"metadata\n    name = \"{Name}\"\n{Grant.ToLines()}token\n    sha256 = \"{Hash}\"\n",
        isPrivate: false);
}
