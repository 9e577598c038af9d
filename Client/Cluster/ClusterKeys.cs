using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The keyring that the tool makes for a cluster beyond this machine.</summary>
internal sealed class ClusterKeys(string folder)
{
    public string Folder => folder;

    public string TrustedFolder => Path.Combine(folder, Keyring.TrustFolder);

    /// <summary>The CURVE keys that a cluster needs, each with the role in which it is trusted.</summary>
    public static IEnumerable<(string Name, KeyRole? Role)> Of(ClusterPlan plan, Func<ServerProcess, string> nameOf) =>
    [
        (Keyring.ServerName, null),
        (Keyring.ClientName, KeyRole.Client),
        .. plan.Processes.Select(process => (nameOf(process), process.IsLogger ? KeyRole.Observer : KeyRole.Member)),
    ];

    public string SecretOf(string name) => Path.Combine(folder, name + KeyFile.SecretEnd);

    public string PublicOf(string name) => Path.Combine(folder, name + KeyFile.PublicEnd);

    public string TrustedOf(string name) => Path.Combine(TrustedFolder, name + KeyFile.PublicEnd);

    /// <summary>Makes a CURVE key unless it exists, so one that was revoked stays revoked.</summary>
    public void Ensure(string name, KeyRole? role)
    {
        if (File.Exists(SecretOf(name)))
            return;
        Directory.CreateDirectory(TrustedFolder);
        var key = KeyFile.Make(name);
        key.WritePublic(PublicOf(name));
        if (role is not null)
            key.WritePublic(TrustedOf(name), role);
        key.WriteSecret(SecretOf(name));
    }

    /// <summary>Stores a file of a keyring that exists elsewhere.</summary>
    public void Import(string file, byte[] content)
    {
        Directory.CreateDirectory(folder);
        string path = Path.Combine(folder, Path.GetFileName(file));
        File.Delete(path);
        using FileStream stream = PrivateFile.Create(path);
        stream.Write(content);
    }
}
