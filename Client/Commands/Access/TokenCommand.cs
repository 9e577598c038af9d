using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Commands;

/// <summary><c>access token</c>: creates a token for HTTP, memcached and Kafka.</summary>
internal static class TokenCommand
{
    /// <summary>Declares the command.</summary>
    public static Command Create(CommandContext context, KeyringFolder keyring)
    {
        var name = new Argument<string>("NAME") { Description = "owner of the token, as the servers' logs name it" };
        var flags = new GrantFlags(
            "client (data and administration), writer, consumer, reader, or monitor (status and metrics)");
        return new Command(
            "token", "Creates a token for the HTTP, memcached and Kafka ports of a server. It is printed "
                + $"once; the folder '{Keyring.TrustFolder}' gets only its hash.")
        {
            name,
        }
            .WithFlags([.. flags.Options, context.Output])
            .WithExamples(
                new("Client access token prometheus -role monitor > prometheus.token", "metrics and the console"),
                new("Client access token shop -role writer -prefix shop/", "reads and writes keys under shop/"),
                new("Client access token billing -role writer -prefix billing -consume orders",
                    "consumes another team's topic, and writes its own"))
            .Does((parsed, _) =>
            {
                string owner = parsed.GetRequiredValue(name);
                KeyringFolder.CheckName(owner, "a token");
                if (flags.Read(parsed) is not { } grant || !TokenFile.Allows(grant.Role))
                    throw ChorusException.Usage("a token needs -role client, writer, consumer, reader or monitor");
                string path = Path.Combine(keyring.Trusted, owner + TokenFile.End);
                if (File.Exists(path))
                {
                    throw ChorusException.Failed(
                        "token_exists", $"{path} already exists",
                        $"Choose another name, or revoke it first: Client access revoke {owner}{TokenFile.End}");
                }
                Directory.CreateDirectory(keyring.Trusted);
                TokenFile.Create(owner, grant, out string token).Write(path);
                Answer answer = context.AnswerFor(parsed);
                answer.Tell(token, () => new JsonObject
                {
                    ["name"] = owner,
                    ["role"] = grant.RoleName,
                    ["prefixes"] = KeyringCommands.PrefixesOf(grant),
                    ["consume"] = KeyringCommands.ConsumedOf(grant),
                    ["token"] = token,
                });
                if (!answer.IsJson)
                    context.Terminal.Error.WriteLine($"The token is shown only once. Every server needs {path}.");
                return Task.FromResult(ExitCodes.Ok);
            });
    }
}
