using Chorus.Common.Messaging;

namespace Chorus.Tests.Keys;

/// <summary>A folder of keys, as <c>Client keys</c> makes it.</summary>
internal sealed class KeyFolder
{
    public KeyFolder(string path)
    {
        Path = path;
        Directory.CreateDirectory(TrustedPath);
        Make(Keyring.ServerName);
    }

    public string Path { get; }

    public string TrustedPath => System.IO.Path.Combine(Path, Keyring.TrustFolder);

    public string TrustedFile(string name) => System.IO.Path.Combine(TrustedPath, name + KeyFile.PublicEnd);

    /// <summary>Makes a key, or replaces it.</summary>
    public KeyFile Make(string name, KeyRole? role = null)
    {
        var key = KeyFile.Make(name);
        if (role is not null)
            key.WritePublic(TrustedFile(name), role);
        key.WritePublic(System.IO.Path.Combine(Path, name + KeyFile.PublicEnd));
        key.WriteSecret(System.IO.Path.Combine(Path, name + KeyFile.SecretEnd));
        return key;
    }

    public Keyring Open(string name) => Keyring.Open(Path, name);
}
