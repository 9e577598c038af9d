using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The keyring that the tool makes for a cluster.</summary>
internal sealed class ClusterKeys(string folder)
{
    public string Folder => folder;

    public string TrustedFolder => Path.Combine(folder, Keyring.TrustFolder);

    /// <summary>The public keys of the cluster: two during a rotation.</summary>
    public string[] ServerKeys => Directory.GetFiles(folder, $"{Keyring.ServerName}*{KeyFile.PublicEnd}");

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

    public string TokenOf(string name) => Path.Combine(TrustedFolder, name + TokenFile.End);

    /// <summary>What a machine needs: all grants, and the secret keys of its own servers only.</summary>
    public string[] FilesFor(IEnumerable<ServerProcess> processes) =>
    [
        .. ServerKeys,
        SecretOf(Keyring.ServerName),
        .. processes.Select(process => SecretOf(process.Name)),
        .. Directory.GetFiles(TrustedFolder),
    ];

    /// <summary>Refuses a lost keyring. A new one in its place would shut out all callers of the cluster.</summary>
    public void RequireExisting()
    {
        string[] needed = [SecretOf(Keyring.ServerName), PublicOf(Keyring.ServerName), TrustedFolder];
        if (Array.Find(needed, path => !Path.Exists(path)) is { } missing)
        {
            throw ChorusException.Failed(
                "keys_lost", $"{missing} is missing, and new keys would shut out all callers of the cluster",
                "Put your copy of the folder back, or collect it from the machines (docs/production.md)");
        }
    }

    /// <summary>Refuses a keyring with which the tool would shut itself out.</summary>
    public void RequireTrustedClient()
    {
        string secret = SecretOf(Keyring.ClientName);
        if (File.Exists(secret)
            && KeyringFolder.FingerprintOf(TrustedOf(Keyring.ClientName)) != KeyFile.Read(secret).Fingerprint)
        {
            throw ChorusException.Failed(
                "not_trusted", $"{TrustedFolder} does not trust the key '{Keyring.ClientName}', which this tool uses",
                $"Remove {secret}, and run push to get a new one");
        }
    }

    /// <summary>Refuses a damaged key, with which its server would not start.</summary>
    public void RequireReadable(ClusterPlan plan)
    {
        foreach (string file in Of(plan, process => process.Name).Select(key => SecretOf(key.Name)).Where(File.Exists))
            _ = KeyFile.Read(file);
    }

    public void EnsureAll(ClusterPlan plan)
    {
        foreach ((string name, KeyRole? role) in Of(plan, process => process.Name))
            Ensure(name, role);
    }

    /// <summary>Revokes the key of a server that has left its machine. A successor gets a new one.</summary>
    public void Discard(string name)
    {
        File.Delete(SecretOf(name));
        File.Delete(PublicOf(name));
        foreach (string grant in new[] { TrustedOf(name), TrustedOf($"{name}.old") })
        {
            if (KeyringFolder.FingerprintOf(grant) is { } fingerprint)
                Revocations.Add(TrustedFolder, name, fingerprint);
            File.Delete(grant);
        }
    }

    /// <summary>Deletes a secret whose successor is trusted, so that <see cref="Ensure"/> makes a new one.</summary>
    public void ForgetIfReplaced(string name)
    {
        if (File.Exists(SecretOf(name)) && KeyringFolder.FingerprintOf(TrustedOf(name)) is { } trusted
            && trusted != KeyringFolder.FingerprintOf(SecretOf(name)))
            File.Delete(SecretOf(name));
    }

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
