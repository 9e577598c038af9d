using System.Security.Cryptography;
using System.Text;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Commands;

/// <summary>The PEM file with the key of a signer.</summary>
internal static class SignerPem
{
    /// <summary>Reads a private key.</summary>
    /// <exception cref="ChorusException">The file has none.</exception>
    public static void ImportPrivate(ECDsa key, string path) => Import(
        key, path, needsPrivate: true, "Save the output of Client access signer, and name that file with -pem");

    /// <summary>Reads a public key.</summary>
    /// <exception cref="ChorusException">The file has none.</exception>
    public static void ImportPublic(ECDsa key, string path) => Import(
        key, path, needsPrivate: false, "Name a PEM file with a key on the curve P-256, as from openssl pkey -pubout");

    /// <summary>Writes a private key into a new file that only its owner can read.</summary>
    /// <exception cref="ChorusException">The file exists, or cannot be written.</exception>
    public static void Save(ECDsa key, string path)
    {
        if (Path.Exists(path))
            throw ChorusException.Failed("file_exists", $"{path} already exists", "Give -out a new file");
        try
        {
            using FileStream file = PrivateFile.Create(path);
            file.Write(Encoding.ASCII.GetBytes(key.ExportPkcs8PrivateKeyPem() + "\n"));
            file.Flush(flushToDisk: true);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw ChorusException.Failed("disk", $"{path} cannot be written: {error.Message}", "Give another -out");
        }
    }

    private static void Import(ECDsa key, string path, bool needsPrivate, string cure)
    {
        if (!File.Exists(path))
            throw ChorusException.Usage($"there is no file {path}", cure);
        string pem = UserText.Read(path);
        if (TryImport(key, pem, needsPrivate))
            return;
        if (pem.Contains(@"-----\n", StringComparison.Ordinal))
        {
            throw ChorusException.Usage(
                $@"{path} has the characters \n in place of line breaks, as in a JSON string",
                "Replace them with line breaks, and remove any quotes around the key");
        }
        string kind = needsPrivate ? "unencrypted private" : "public";
        throw ChorusException.Usage($"{path} holds no {kind} key for ES256", cure);
    }

    private static bool TryImport(ECDsa key, string pem, bool needsPrivate)
    {
        try
        {
            key.ImportFromPem(pem);
            return SignerFile.IsSuitable(key)
                && (!needsPrivate || key.ExportParameters(includePrivateParameters: true).D is not null);
        }
        catch (Exception error) when (error is ArgumentException or CryptographicException or NotSupportedException)
        {
            return false;
        }
    }
}
