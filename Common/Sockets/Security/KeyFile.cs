using System.Text;
using NetMQ;

namespace Chorus.Common.Messaging;

/// <summary>
/// A key in a file, in the form that pyzmq and CZMQ read and write: <c>NAME.key</c> holds the public half,
/// <c>NAME.key_secret</c> both.
/// </summary>
public sealed class KeyFile
{
    /// <summary>End of the names of files with a public key.</summary>
    public const string PublicEnd = ".key";

    /// <summary>End of the names of files with a secret key, which nobody but the owner may read.</summary>
    public const string SecretEnd = ".key_secret";

    internal const int KeyBytes = 32;

    private const int FileBytesMax = 64 << 10;

    private KeyFile(string name, Grant? grant, NetMQCertificate keys) => (Name, Grant, Keys) = (name, grant, keys);

    /// <summary>Whose key it is.</summary>
    public string Name { get; }

    /// <summary>What its owner may do, where that is said.</summary>
    public KeyRole? Role => Grant?.Role;

    /// <summary>The role with its prefix limit; null if the file names no role.</summary>
    internal Grant? Grant { get; }

    /// <summary>The public key: 40 characters of Z85.</summary>
    public string PublicKey => Keys.PublicKeyZ85!;

    /// <summary>Identifies the key in <see cref="Revocations"/>.</summary>
    internal string Fingerprint => Revocations.FingerprintOf(PublicKey);

    /// <summary>Whether the secret half is there, too.</summary>
    public bool IsSecret => Keys.HasSecretKey;

    /// <summary>The keys as the sockets take them.</summary>
    internal NetMQCertificate Keys { get; }

    /// <summary>Makes a new pair.</summary>
    public static KeyFile Make(string name) => new(name, null, new NetMQCertificate());

    /// <summary>Reads a file.</summary>
    /// <exception cref="KeyringException">It holds no key, or everybody may read a secret one.</exception>
    public static KeyFile Read(string path)
    {
        try
        {
            bool isSecret = path.EndsWith(SecretEnd, StringComparison.Ordinal);
            if (isSecret && !OperatingSystem.IsWindows()
                && (File.GetUnixFileMode(path) & (UnixFileMode.OtherRead | UnixFileMode.OtherWrite)) != 0)
                throw new KeyringException($"every user on this machine can read {path}", CureForMode(path));
            if (new FileInfo(path) is { Length: > FileBytesMax })
                throw new KeyringException($"{path} is too long for a CURVE key", "Name a CURVE key file");
            string name = Path.GetFileNameWithoutExtension(path);
            return Parse(UserText.Read(path), name) is { } key && (key.IsSecret || !isSecret)
                ? key
                : throw new KeyringException(
                    $"{path} holds no {(isSecret ? "secret" : "public")} key",
                    "Copy it again, or create a new CURVE key: Client access new NAME");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new KeyringException($"{path} cannot be read: {error.Message}", "Check the path and its owner");
        }
    }

    /// <summary>Writes the public half, with what its owner may do.</summary>
    /// <exception cref="KeyringException">The file cannot be written.</exception>
    public void WritePublic(string path, KeyRole? role = null) =>
        Trust(path, role is { } other ? (Grant ?? new Grant(other, [])) with { Role = other } : Grant);

    /// <summary>Writes the public half with a role and its prefix limit.</summary>
    /// <exception cref="KeyringException">The file cannot be written.</exception>
    internal void Trust(string path, Grant? grant) => Write(path, Text(grant, secret: null));

    /// <summary>Writes both halves, into a file that only its owner may read.</summary>
    /// <exception cref="KeyringException">The file cannot be written.</exception>
    public void WriteSecret(string path) =>
        Write(path, Text(Grant, Keys.SecretKeyZ85));

    /// <summary>Reads a role as files and flags name it.</summary>
    public static bool TryParseRole(string text, out KeyRole role) =>
        Enum.TryParse(text, ignoreCase: true, out role) && Enum.IsDefined(role) && text.Trim().All(char.IsAsciiLetter);

    /// <summary>The <c>name = "value"</c> lines of a file.</summary>
    internal static Dictionary<string, string> ValuesOf(string text)
    {
        Dictionary<string, string> values = [];
        foreach (string line in text.Split('\n'))
        {
            // Keys have such signs themselves: the first one parts the name from the value.
            int equals = line.IndexOf('=', StringComparison.Ordinal);
            if (equals > 0 && !line.TrimStart().StartsWith('#'))
                values.TryAdd(line[..equals].Trim(), line[(equals + 1)..].Trim().Trim('"', '\''));
        }
        return values;
    }

    /// <summary>Reads the text of a file; null: it holds no key.</summary>
    internal static KeyFile? Parse(string text, string name)
    {
        Dictionary<string, string> values = ValuesOf(text);
        if (Decode(values.GetValueOrDefault("public-key")) is not { } open)
            return null;
        Grant? grant = Grant.FromValues(values);
        if (grant is null && values.ContainsKey("role"))
            return null;
        string owner = values.GetValueOrDefault("name") is { Length: > 0 } named ? named : name;
        if (!values.TryGetValue("secret-key", out string? secret))
            return new KeyFile(owner, grant, NetMQCertificate.FromPublicKey(open));
        return Decode(secret) is { } closed ? new KeyFile(owner, grant, new NetMQCertificate(closed, open)) : null;
    }

    // Kubernetes mounts a Secret read-only, as links into ..data unless the mount has a subPath. Root owns its files.
    private static string CureForMode(string path)
    {
        const string ForSecret = "Give the Secret's volume defaultMode: 0440, and the pod a securityContext.fsGroup";
        if (new FileInfo(path).LinkTarget?.StartsWith("..data", StringComparison.Ordinal) == true)
            return ForSecret;
        bool isInPod = Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_HOST") is not null;
        string command = $"chmod 600 {ShellWord.Of(path)}";
        return isInPod ? $"{ForSecret}. For a file that is not from a Secret: {command}" : command;
    }

    private static byte[]? Decode(string? text)
    {
        try
        {
            byte[]? key = text is { Length: 40 } ? NetMQCertificate.FromPublicKey(text).PublicKey : null;
            // What is no Z85 may be read as something: only what is written back the same is a key.
            return key is { Length: KeyBytes } && NetMQCertificate.FromPublicKey(key).PublicKeyZ85 == text ? key : null;
        }
        catch (Exception error) when (error is ArgumentException or IndexOutOfRangeException or OverflowException)
        {
            return null;
        }
    }

    private string Text(Grant? grant, string? secret)
    {
        var text = new StringBuilder("metadata\n");
        text.Append($"    name = \"{Name}\"\n");
        if (grant is not null)
            text.Append(grant.ToLines());
        text.Append($"curve\n    public-key = \"{PublicKey}\"\n");
        if (secret is not null)
            text.Append($"    secret-key = \"{secret}\"\n");
        return text.ToString();
    }

    /// <summary>Writes a file whole or not at all: servers read the folder at any time.</summary>
    internal static void Write(string path, string text, bool isPrivate = true)
    {
        string made = path + ".tmp";
        try
        {
            File.Delete(made);
            using (FileStream file = isPrivate ? PrivateFile.Create(made) : File.Create(made))
            {
                file.Write(Encoding.UTF8.GetBytes(text));
                file.Flush(flushToDisk: true);
            }
            File.Move(made, path, overwrite: true);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new KeyringException($"{path} cannot be written: {error.Message}", "Name another -keyring folder");
        }
    }
}
