using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.Cluster;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Commands;

/// <summary><c>access revoke</c>: removes tokens, signers and trusted CURVE keys.</summary>
internal static class RevokeCommand
{
    /// <summary>Declares the command.</summary>
    public static Command Create(CommandContext context, KeyringFolder keyring)
    {
        var name = new Argument<string>("NAME")
        {
            Description = $"an owner, or one file in the folder '{Keyring.TrustFolder}', such as alice.token",
        };
        return new Command(
            "revoke", "Removes the token, the signer and the trusted CURVE keys of an owner. Servers that use this "
                + "keyring close their connections within two seconds. It records the revocation in the folder "
                + $"'{Keyring.TrustFolder}', so copy that to all other servers.")
        {
            name,
        }
            .WithFlags(context.Output)
            .WithExamples(
                new("Client access revoke alice", "her token and her CURVE keys"),
                new("Client access revoke node0.old.key", "finish a rotation"))
            .Does((parsed, _) =>
            {
                string[] files = FilesOf(parsed.GetRequiredValue(name), keyring);
                List<string> unreadable = [];
                foreach (string file in files)
                {
                    if (KeyringFolder.FingerprintOf(file) is { } fingerprint)
                        Revocations.Add(keyring.Trusted, Path.GetFileNameWithoutExtension(file), fingerprint);
                    else
                        unreadable.Add(file);
                    File.Delete(file);
                }
                if (unreadable.Count > 0)
                {
                    throw ChorusException.Failed(
                        "not_revoked",
                        $"{string.Join(", ", unreadable)} was not valid, so it is deleted here, but servers with an "
                            + "intact copy still admit its owner",
                        "Run this command on each server");
                }
                string[] names = [.. files.Select(file => Path.GetRelativePath(keyring.Root, file))];
                context.AnswerFor(parsed).Tell(
                    string.Join('\n', names.Select(file => $"revoked {file}")),
                    () => new JsonObject { ["revoked"] = new JsonArray([.. names.Select(file => (JsonNode)file)]) });
                if (ClusterFolder.IsPushed(keyring.Root))
                    context.Terminal.Error.WriteLine("Servers on other machines learn of it by Client cluster push.");
                return Task.FromResult(ExitCodes.Ok);
            });
    }

    private static string[] FilesOf(string name, KeyringFolder keyring)
    {
        bool IsNamed(string path, string? owner) =>
            owner == name || Path.GetFileName(path) == name || Path.GetFileNameWithoutExtension(path) == name;

        (string Path, KeyFile? Key)[] keys =
            [.. keyring.TrustedKeys.Select(path => (path, KeyringFolder.ReadIfValid(path)))];
        var named = Array.FindAll(keys, file => IsNamed(file.Path, file.Key?.Name));
        // A copy under another name would keep the key trusted.
        var revoked = Array.FindAll(keys, file => named.Contains(file)
            || (file.Key is { } key && named.Any(other => other.Key?.PublicKey == key.PublicKey)));
        IEnumerable<string> remaining = keyring.WithoutRevoked(keys.Except(revoked).Select(file => file.Path));
        if (revoked.Length > 0 && !remaining.Any())
        {
            throw ChorusException.Failed(
                "last_key", $"{name} has the last trusted CURVE key, which running servers would keep trusting",
                "Trust another CURVE key first");
        }
        string[] signers = [.. keyring.Signers.Where(path => IsNamed(path, null))];
        bool IsCopyOfSigner(string path) => KeyringFolder.ReadSigner(path) is { } copy
            && signers.Any(signer => KeyringFolder.ReadSigner(signer)?.PublicKey == copy.PublicKey);

        string[] files =
        [
            .. revoked.Select(file => file.Path),
            .. keyring.Tokens.Where(path => IsNamed(path, KeyringFolder.ReadToken(path)?.Name)),
            .. signers.Union(keyring.Signers.Where(IsCopyOfSigner)),
        ];
        return files.Length > 0 ? files : throw ChorusException.Failed(
            "not_trusted", $"{keyring.Trusted} has no signer, token or CURVE key of {name}",
            "Client access list shows the names; -keyring chooses another keyring");
    }
}
