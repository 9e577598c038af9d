using System.CommandLine;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Topics;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>access ticket</c>: signs a ticket, for trials.</summary>
internal sealed class TicketCommand(CommandContext context, KeyringFolder keyring)
{
    private readonly Argument<string> _signer = new("SIGNER") { Description = "name of the signer" };
    private readonly Argument<string> _topic = new("TOPIC") { Description = "name of the topic" };

    private readonly FlagOption<string?> _pem = Flag.Path(
        "pem", "FILE", "the private key from 'access signer' (default: SIGNER.pem)").WithoutVariable();

    private readonly FlagOption<IReadOnlyList<string>> _keys =
        Flag.List("key", "KEY", "allow the messages with this key; may be repeated", text => text).WithoutVariable();

    private readonly FlagOption<IReadOnlyList<string>> _prefixes = Flag.List(
        "prefix", "TEXT", "allow the messages whose keys begin with this; may be repeated", text => text)
        .WithoutVariable();

    private readonly FlagOption<string?> _user =
        Flag.Text("sub", "USER", "the user, whom servers list among the topic's subscribers").WithoutVariable();

    private readonly FlagOption<double> _lifetime =
        Flag.Seconds("ttl", "how long the ticket is valid, up to a day", 3_600, 1, Ticket.LifetimeSecondsMax)
            .WithoutVariable();

    public Command Create() => new Command(
        "ticket", "Signs a ticket, with which a user can read some keys of one topic over HTTP. This is for trials: "
            + "an application signs its tickets with a JWT library.")
    {
        _signer, _topic,
    }
        .WithFlags(_keys, _prefixes, _user, _lifetime, _pem, context.Output)
        .WithExamples(new CommandExample(
            "Client access ticket shop inbox -prefix user/7/ -key all", "for an hour, signed with shop.pem"))
        .Does((parsed, _) => Task.FromResult(Run(parsed)));

    private int Run(ParseResult parsed)
    {
        string signer = parsed.GetRequiredValue(_signer);
        KeyringFolder.CheckName(signer, "a signer");
        string topic = TopicWords.Name("topic", parsed.GetRequiredValue(_topic));
        IReadOnlyList<string> keys = parsed.GetValue(_keys) ?? [];
        IReadOnlyList<string> prefixes = parsed.GetValue(_prefixes) ?? [];
        if (keys.Count + prefixes.Count == 0)
            throw ChorusException.Usage("a ticket needs -key or -prefix", "Name a user's keys, as in -prefix user/7/");
        string? user = parsed.GetValue(_user);
        if (user is not null && Encoding.UTF8.GetByteCount(user) is 0 or > Ticket.UserBytesMax)
            throw ChorusException.Usage($"-sub needs 1 to {Ticket.UserBytesMax} bytes", "Name the user by an id");
        using var key = ECDsa.Create();
        SignerPem.ImportPrivate(key, Path.Combine(context.Terminal.Folder, parsed.GetValue(_pem) ?? $"{signer}.pem"));
        DateTimeOffset expiry = DateTimeOffset.UtcNow.AddSeconds(parsed.GetValue(_lifetime));
        string ticket = Ticket.Sign(key, signer, topic, keys, prefixes, expiry, user);
        Verify(ticket, signer, key);
        context.AnswerFor(parsed).Tell(
            ticket, () => new JsonObject { ["ticket"] = ticket, ["exp"] = expiry.ToUnixTimeSeconds() });
        return ExitCodes.Ok;
    }

    // The machine of an application may have the private key without a keyring.
    private void Verify(string ticket, string signer, ECDsa key)
    {
        string path = keyring.SignerPath(signer);
        SignerFile? file = File.Exists(path) ? KeyringFolder.ReadSigner(path) : null;
        var trusted = new TrustedSigner(file ?? SignerFile.Of(signer, [], key));
        try
        {
            Ticket.Verify(ticket, _ => trusted, DateTimeOffset.UtcNow);
        }
        catch (TicketException error)
        {
            throw ChorusException.Usage($"servers would refuse this ticket: {error.Message}", error.Cure);
        }
    }
}
