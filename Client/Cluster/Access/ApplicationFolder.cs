using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>
/// The folder with which an application connects. Its secrets are stored before the cluster's keyring trusts them, so
/// an interrupted admission leaves no grant whose secret is lost, and can be repeated.
/// </summary>
/// <param name="cluster">The launch folder.</param>
/// <param name="name">The application. Its key, token and signer share this name, and are revoked together.</param>
/// <param name="path">The application's folder.</param>
internal sealed partial class ApplicationFolder(ClusterFolder cluster, string name, string path)
{
    private const string NewFolder = "Name a new folder with -out";

    private readonly ClusterKeys _keys = new(cluster.Keys);
    private readonly ClusterKeys _own = new(path);

    private string SecretPath => _own.SecretOf(Keyring.ClientName);

    private string TokenPath => Path.Combine(path, "token");

    /// <summary>Whether a key of this name may be one that the tool makes for itself or for a server.</summary>
    public static bool IsReserved(string name) => ReservedName().IsMatch(name);

    /// <summary>Creates a folder that only its owner can enter, or closes one that exists.</summary>
    public static void CreatePrivate(string path)
    {
        Directory.CreateDirectory(path);
        if (!OperatingSystem.IsWindows())
            File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
    }

    /// <summary>The application's present rights; null if it has none.</summary>
    public Grant? ReadGrant() => KeyringFolder.ReadIfValid(_keys.TrustedOf(name))?.Grant;

    /// <summary>Writes or updates the folder, and trusts its key and token. Returns their rights.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="change">How its rights differ from the present ones.</param>
    public Grant Admit(ClusterPlan plan, GrantChange change)
    {
        KeyringFolder.CheckName(name, "an application");
        FlagChecks.Require(
            !IsReserved(name) && plan.Attachments.All(one => one.Name != name),
            $"the cluster itself uses the name {name}", "Choose another");
        Grant? grant = change.ApplyTo(ReadGrant());
        if (grant is null || !TokenFile.Allows(grant.Role))
            throw ChorusException.Usage("an application needs -role client, writer, consumer, reader or monitor");
        KeyFile key = ReadKey() ?? KeyFile.Make(name);
        TokenFile tokenFile = ReadOrCreateToken(grant, out string token);
        CheckCredential(_keys.TrustedOf(name), key.Fingerprint);
        CheckCredential(_keys.TokenOf(name), tokenFile.Fingerprint);

        if (!File.Exists(SecretPath))
            CreatePrivate(path);
        key.WriteSecret(SecretPath);
        CopyServerKeys();
        KeyFile.Write(TokenPath, token + "\n");
        string? authority = ClusterCertificates.TrustedIn(cluster);
        if (authority is null)
            File.Delete(Path.Combine(path, "ca.crt"));
        else
            KeyFile.Write(Path.Combine(path, "ca.crt"), authority);
        // A group that has not joined is a cluster of its own, and would accept writes.
        var files = new ConnectionFiles(plan, path, plan.InService().Nodes);
        files.WriteAddresses();
        files.WriteKafka(name, token, authority);

        key.Trust(_keys.TrustedOf(name), grant);
        tokenFile.Write(_keys.TokenOf(name));
        new Admissions(cluster).Note(plan, name, path);
        return grant;
    }

    /// <summary>Adds <c>signer.pem</c>, with which the application signs tickets for all topics.</summary>
    public void AddSigner()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        KeyFile.Write(Path.Combine(path, "signer.pem"), key.ExportPkcs8PrivateKeyPem() + "\n");
        SignerFile.Of(name, [], key).Write(Path.Combine(_keys.TrustedFolder, name + SignerFile.End));
    }

    // Null if the folder is new.
    private KeyFile? ReadKey()
    {
        FlagChecks.Require(!File.Exists(path), $"{path} is a file", NewFolder);
        if (!File.Exists(SecretPath))
        {
            bool isEmpty = !Directory.Exists(path)
                || Directory.EnumerateFileSystemEntries(path).All(file => file == SecretPath + ".tmp");
            return isEmpty ? null : throw ChorusException.Failed("file_exists", $"{path} is not empty", NewFolder);
        }
        KeyFile key = KeyFile.Read(SecretPath);
        if (key.Name != name)
            throw ChorusException.Failed("file_exists", $"{path} is the keyring of {key.Name}", NewFolder);
        string?[] servers = [.. _own.ServerKeys.Select(KeyringFolder.FingerprintOf)];
        bool isOurs = servers.Length == 0 || KeyringFolder.FingerprintOf(_keys.TrustedOf(name)) == key.Fingerprint
            || servers.Intersect(_keys.ServerKeys.Select(KeyringFolder.FingerprintOf)).Any();
        return isOurs
            ? key
            : throw ChorusException.Failed("other_cluster", $"{path} is for another cluster", NewFolder);
    }

    private TokenFile ReadOrCreateToken(Grant grant, out string token)
    {
        if (!File.Exists(TokenPath))
            return TokenFile.Create(name, grant, out token);
        token = SettingsFile.Read(TokenPath).Trim();
        FlagChecks.Require(TokenForm().IsMatch(token), $"{TokenPath} does not hold a token", NewFolder);
        return new TokenFile(name, grant, TokenFile.HashOf(Encoding.ASCII.GetBytes(token)));
    }

    private void CheckCredential(string grantPath, string fingerprint)
    {
        if (Revocations.In(_keys.TrustedFolder).Contains(fingerprint))
            throw ChorusException.Failed("revoked", $"the key or token in {path} has been revoked", NewFolder);
        if (File.Exists(grantPath) && KeyringFolder.FingerprintOf(grantPath) != fingerprint)
        {
            throw ChorusException.Failed(
                "key_exists", $"{name} is already admitted, with a key or token that is not in {path}",
                $"Give -out its folder, use another name, or run Client access revoke {name} "
                    + $"-keyring {ShellWord.Of(cluster.Keys)}");
        }
    }

    private void CopyServerKeys()
    {
        string CopyOf(string file) => Path.Combine(path, Path.GetFileName(file));
        foreach (string file in _keys.ServerKeys)
            KeyFile.Read(file).WritePublic(CopyOf(file));
        foreach (string outdated in _own.ServerKeys.Except(_keys.ServerKeys.Select(CopyOf)))
            File.Delete(outdated);
    }

    [GeneratedRegex(@"^(server|client|prometheus|(g\d+-)?node\d+|log\d+)(\.old)?$", RegexOptions.IgnoreCase)]
    private static partial Regex ReservedName();

    [GeneratedRegex("^chorus_[A-Za-z0-9_-]{43}$")]
    private static partial Regex TokenForm();
}
