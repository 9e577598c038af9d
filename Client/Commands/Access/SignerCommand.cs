using System.CommandLine;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Commands;

/// <summary><c>access signer</c>: creates the key with which an application signs tickets.</summary>
internal static class SignerCommand
{
    /// <summary>Declares the command.</summary>
    public static Command Create(CommandContext context, KeyringFolder keyring)
    {
        var name = new Argument<string>("NAME") { Description = "name of the signer, which its tickets have as kid" };
        FlagOption<IReadOnlyList<string>> prefixes = Flag.List(
            "prefix", "TEXT", "allow tickets only for topics with this prefix; may be repeated (default: all topics)",
            text => text.Length > 0 ? text : throw ChorusException.Usage(
                "-prefix is empty", "Name a prefix, or leave the flag out to allow all topics")).WithoutVariable();
        FlagOption<string?> output = Flag.Path(
            "out", "FILE", "write the private key to this new file, which only you can read").WithoutVariable();
        FlagOption<string?> existing = Flag.Path(
            "public", "FILE", "trust this public key (PEM, curve P-256) instead of creating one").WithoutVariable();
        return new Command(
            "signer", "Creates the key with which an application signs tickets, which let its users read their own "
                + "messages over HTTP. Without -out, the private key is printed once, as PKCS#8 PEM; the folder "
                + $"'{Keyring.TrustFolder}' gets only the public key.")
        {
            name,
        }
            .WithFlags(prefixes, output, existing, context.Output)
            .WithExamples(
                new("Client access signer shop -prefix inbox -out shop.pem",
                    "may sign for topics that begin with inbox"),
                new("Client access signer shop -public shop.pub", "the application keeps its private key to itself"))
            .Does((parsed, _) =>
            {
                string owner = parsed.GetRequiredValue(name);
                KeyringFolder.CheckName(owner, "a signer");
                string? outPath = parsed.GetValue(output);
                string? publicPath = parsed.GetValue(existing);
                if (outPath is not null && publicPath is not null)
                    throw ChorusException.Usage("with -public there is no private key for -out", "Drop one of them");
                string path = keyring.SignerPath(owner);
                if (File.Exists(path))
                {
                    throw ChorusException.Failed(
                        "signer_exists", $"{path} already exists",
                        $"Choose another name, or revoke it first: Client access revoke {owner}{SignerFile.End}");
                }
                using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
                Directory.CreateDirectory(keyring.Trusted);
                string? secret = null;
                if (publicPath is not null)
                    SignerPem.ImportPublic(key, Path.Combine(context.Terminal.Folder, publicPath));
                else if (outPath is not null)
                    SignerPem.Save(key, Path.Combine(context.Terminal.Folder, outPath));
                else
                    secret = key.ExportPkcs8PrivateKeyPem();
                var file = SignerFile.Of(owner, [.. (parsed.GetValue(prefixes) ?? []).Distinct()], key);
                file.Write(path);
                keyring.Reinstate(file.Fingerprint);
                Answer answer = context.AnswerFor(parsed);
                answer.Tell(secret ?? $"{owner}: trusted. Every server needs {path}.", () => new JsonObject
                {
                    ["name"] = owner,
                    ["prefixes"] = KeyringCommands.PrefixesOf(file.Grant),
                    ["private_key"] = secret,
                });
                if (!answer.IsJson && secret is not null)
                    context.Terminal.Error.WriteLine($"The private key is shown only once. Every server needs {path}.");
                return Task.FromResult(ExitCodes.Ok);
            });
    }
}
