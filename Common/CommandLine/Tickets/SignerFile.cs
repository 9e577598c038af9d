using System.Security.Cryptography;
using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>A signer of tickets as servers know it: the file <c>trusted/NAME.signer</c>, which has no secret.</summary>
/// <param name="Name">The name of the file without its end, and the <c>kid</c> of its tickets.</param>
/// <param name="Grant">Always that of a reader. Its prefixes limit the topics of the tickets.</param>
/// <param name="PublicKey">A key on the curve P-256, as a SubjectPublicKeyInfo in base 64.</param>
internal sealed record SignerFile(string Name, Grant Grant, string PublicKey)
{
    /// <summary>End of the names of these files.</summary>
    public const string End = ".signer";

    /// <summary>Identifies the signer in <see cref="Revocations"/>.</summary>
    public string Fingerprint => Revocations.FingerprintOf(PublicKey);

    /// <summary>Describes the owner of a key.</summary>
    public static SignerFile Of(string name, IReadOnlyList<string> prefixes, ECDsa key) =>
        new(name, new Grant(KeyRole.Reader, prefixes), Convert.ToBase64String(key.ExportSubjectPublicKeyInfo()));

    /// <summary>Whether a key is on the curve of ES256.</summary>
    public static bool IsSuitable(ECDsa key) =>
        key.ExportParameters(includePrivateParameters: false).Curve.Oid?.Value
            == ECCurve.NamedCurves.nistP256.Oid.Value;

    /// <summary>Reads the text of a file; null unless it has a suitable key and the role of a reader.</summary>
    public static SignerFile? Parse(string text, string name)
    {
        Dictionary<string, string> values = KeyFile.ValuesOf(text);
        if (Grant.Parse(values.GetValueOrDefault("role", "")) is not { Role: KeyRole.Reader } grant)
            return null;
        var file = new SignerFile(name, grant, values.GetValueOrDefault("es256", ""));
        try
        {
            using ECDsa key = file.OpenKey();
            return IsSuitable(key) ? file : null;
        }
        catch (Exception error) when (error is FormatException or CryptographicException or NotSupportedException)
        {
            return null;
        }
    }

    public ECDsa OpenKey()
    {
        var key = ECDsa.Create();
        key.ImportSubjectPublicKeyInfo(Convert.FromBase64String(PublicKey), out _);
        return key;
    }

    /// <exception cref="KeyringException">The file cannot be written.</exception>
    public void Write(string path) => KeyFile.Write(
        path, $"metadata\n    role = \"{Grant}\"\nsigner\n    es256 = \"{PublicKey}\"\n", isPrivate: false);
}
