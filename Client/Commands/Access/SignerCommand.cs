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
        return new Command(
            "signer", "Creates the key with which an application signs tickets, which let its users read their own "
                + "messages over HTTP. The private key is printed once, as PKCS#8 PEM; the folder "
                + $"'{Keyring.TrustFolder}' gets only the public key.")
        {
            name,
        }
            .WithFlags(prefixes, context.Output)
            .WithExamples(new CommandExample(
                "Client access signer shop -prefix inbox > shop.pem", "may sign for topics that begin with inbox"))
            .Does((parsed, _) =>
            {
                string owner = parsed.GetRequiredValue(name);
                KeyringFolder.CheckName(owner, "a signer");
                string path = keyring.SignerPath(owner);
                if (File.Exists(path))
                {
                    throw ChorusException.Failed(
                        "signer_exists", $"{path} already exists",
                        $"Choose another name, or revoke it first: Client access revoke {owner}{SignerFile.End}");
                }
                using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
                var file = SignerFile.Of(owner, [.. (parsed.GetValue(prefixes) ?? []).Distinct()], key);
                Directory.CreateDirectory(keyring.Trusted);
                file.Write(path);
                string secret = key.ExportPkcs8PrivateKeyPem();
                Answer answer = context.AnswerFor(parsed);
                answer.Tell(secret, () => new JsonObject
                {
                    ["name"] = owner,
                    ["prefixes"] = KeyringCommands.PrefixesOf(file.Grant),
                    ["private_key"] = secret,
                });
                if (!answer.IsJson)
                    context.Terminal.Error.WriteLine($"The private key is shown only once. Every server needs {path}.");
                return Task.FromResult(ExitCodes.Ok);
            });
    }
}
