using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Toml;

namespace Chorus.Client.Commands;

/// <summary><c>get</c>, <c>set</c>, <c>delete</c>, <c>cas</c>, <c>incr</c> and <c>ls</c>.</summary>
internal sealed class KeyCommands(CommandContext context)
{
    private readonly Argument<string> _key = new("KEY") { Description = "text, or hexadecimal with -hex" };
    private readonly FlagOption<Moment?> _at =
        MomentFlag.Of("at", $"as it was then (default: now). {MomentFlag.Forms}");

    public IEnumerable<Command> All() => [Get(), Set(), Delete(), CompareAndSet(), Increment(), List()];

    /// <summary>Lets <c>keys</c>, the command of the keyring, also do what users of redis-cli expect of it.</summary>
    public Command WithListing(Command keyring)
    {
        Argument<string?> prefix = CommandParts.Optional(
            "PREFIX", "instead of a command: list stored keys, like ls; a trailing * is ignored");
        // With further words the first one is a mistyped command, and the error should name that one.
        var further = new Argument<string[]>("WORD") { Hidden = true, Arity = ArgumentArity.ZeroOrMore };
        string[] names = [.. keyring.Subcommands.Select(command => command.Name)];
        keyring.Arguments.Add(prefix);
        keyring.Arguments.Add(further);
        foreach (Command command in keyring.Subcommands)
        {
            command.Validators.Add(result =>
            {
                if (result.GetResult(prefix) is { Tokens: [var word] })
                    result.AddError($"unexpected argument '{word.Value}' before '{command.Name}'");
            });
        }
        return keyring.WithFlags([.. context.ClusterFlags, .. context.Reads.All, context.Hex])
            .Does((parsed, stop) => parsed.GetValue(prefix) switch
            {
                null => throw ChorusException.Usage(
                    $"a command is missing: {string.Join(", ", names)}",
                    "See Client keys -help. Client ls lists the keys of the store."),
                var word when parsed.GetValue(further) is [_, ..] =>
                    throw ChorusException.Usage($"unknown command '{word}'", Nearest.Sentence(word, names, "")),
                var pattern => List(pattern, parsed, stop),
            });

        Task<int> List(string pattern, ParseResult parsed, CancellationToken stop)
        {
            if (NearestName.Find(pattern, names) is { } nearest)
                context.Terminal.Error.WriteLine($"This lists keys of the store. Did you mean 'keys {nearest}'?");
            return RunAsync(parsed, stop, keys => keys.MatchAsync(pattern));
        }
    }

    private Command Get()
    {
        Argument<string?> key = CommandParts.Optional("KEY", _key.Description!);
        FlagOption<string?> prefix = Flag.Text(
            "prefix", "TEXT", "instead of KEY: print all keys with this prefix and their values, one per line");
        FlagOption<bool> details = Flag.Switch("details", "also print the version, flags and expiry of KEY");
        return new Command(
            "get", "Prints the value of a key and a newline. The read is linearizable: it sees every write that was "
                + "acknowledged before it began, unless -reads stale is given. Exit code 1 if the key does not exist.")
        {
            key,
        }
        .WithFlags([.. context.ClusterFlags, .. context.Reads.All, context.Hex, prefix, details, _at])
        .WithExamples(
            new("Client get greeting", "print it"),
            new("Client get greeting -details", "with its version, for use in a txn condition"),
            new("Client get greeting -at 2h", "what it was two hours ago"),
            new("Client get -prefix user/", "all keys with this prefix"),
            new("Client get greeting -servers :11000,:11001,:11002 -o json", "machine-readable output"),
            new("Client get -hex 00ff", "a binary key"),
            new("Client get greeting -from :11001", "linearizable read from a follower"),
            new("Client get greeting -from :11001 -reads stale", "read what that follower has applied, possibly old "
                + "data"))
        .Does((parsed, stop) => (parsed.GetValue(key), parsed.GetValue(prefix)) switch
        {
            ({ } one, _) => RunAsync(
                parsed, stop,
                keys => parsed.GetValue(details) ? keys.DescribeAsync(one) : keys.StartGet(one).FinishAsync()),
            (null, not null) when parsed.GetValue(details) => throw ChorusException.Usage(
                "-details needs a single KEY", "For several keys write Client get -prefix TEXT -o json."),
            (null, { } some) => RunAsync(parsed, stop, keys => keys.ListAsync(some, withValues: true)),
            _ => throw ChorusException.Usage("KEY is missing", "Write Client get KEY, or Client get -prefix TEXT."),
        });
    }

    private Command List()
    {
        Argument<string?> prefix = CommandParts.Optional("PREFIX", "key prefix (default: all keys)");
        return new Command("ls", "Prints the keys that begin with PREFIX, one per line, in byte order.")
        {
            prefix,
        }
            .WithFlags([.. context.ClusterFlags, .. context.Reads.All, context.Hex])
            .WithExamples(
                new("Client ls", "all keys"),
                new("Client ls user/ -o json", "with version, flags and expiry"))
            .Does((parsed, stop) => RunAsync(
                parsed, stop, keys => keys.ListAsync(parsed.GetValue(prefix) ?? "", withValues: false)));
    }

    private Command Set()
    {
        Argument<string?> value = CommandParts.Optional(
            "VALUE", "text, or hexadecimal with -hex (default: standard input)");
        FlagOption<string?> file = Flag.Path("file", "FILE", "read the value from this file, unchanged")
            .WithoutVariable();
        FlagOption<TimeSpan?> lifetime = Flag.Value<TimeSpan?>(
            "ttl", "SECONDS", "expire the key after this time", text => KeyText.ReadLifetime(text), null, null);
        var command = new Command(
            "set", "Sets a key. If there is no response, the client retries; its session ensures that the write is "
                + "applied only once. If all retries time out, the outcome is unknown and the exit code is 1: read the "
                + "key to find out.")
        {
            _key, value,
        }
            .WithFlags([.. context.ClusterFlags, context.Hex, file, lifetime])
            .WithExamples(
                new("Client set greeting hello", "write it"),
                new("Client set picture -file cat.png", "the bytes of a file"),
                new("Client set session/7 open -ttl 60", "expires after a minute"),
                new("Client set greeting 'good morning' -o json", "JSON output, with the log index"),
                new("Client set -- -key -value", "after --, nothing is a flag"))
            .Does((parsed, stop) =>
            {
                KeyText text = context.KeyTextFor(parsed);
                byte[] key = text.ReadKey(parsed.GetRequiredValue(_key));
                byte[] bytes = ValueOf(parsed.GetValue(value), parsed.GetValue(file), text);
                return RunAsync(
                    parsed, stop, keys => keys.StartSet(key, bytes, parsed.GetValue(lifetime)).FinishAsync());
            });
        command.Aliases.Add("put");
        return command;
    }

    private byte[] ValueOf(string? value, string? file, KeyText text)
    {
        if (value is not null && file is not null)
            throw ChorusException.Usage("VALUE and -file cannot be used together");
        if (value is not null)
            return text.Read(value, "value");
        if (file is not null)
            return File.ReadAllBytes(context.Terminal.PathOfFile(file));
        if (context.Terminal.IsInputTerminal)
            throw ChorusException.Usage("VALUE is missing",
                "Pass it as an argument, with -file, or on standard input.");
        using var bytes = new MemoryStream();
        context.Terminal.InBytes.CopyTo(bytes);
        return bytes.ToArray();
    }

    private Command Delete()
    {
        Command command = new Command("delete", "Removes a key. Removing one that does not exist succeeds.")
        {
            _key,
        }
            .WithFlags([.. context.ClusterFlags, context.Hex])
            .WithExamples(new CommandExample("Client delete greeting", "remove it"))
            .Does((parsed, stop) =>
                RunAsync(parsed, stop, keys => keys.StartDelete(parsed.GetRequiredValue(_key)).FinishAsync()));
        command.Aliases.Add("del");
        return command;
    }

    private Command CompareAndSet()
    {
        var expected = new Argument<string>("EXPECTED") { Description = "value that the key must have" };
        var value = new Argument<string>("VALUE") { Description = "new value" };
        FlagOption<bool> isNew = Flag.Switch("new", "set the key only if it does not exist; EXPECTED is ignored");
        return new Command(
            "cas", "Compare and set: sets a key if its value is EXPECTED, or with -new if the key does not exist. "
                + "Otherwise it changes nothing, shows the current value, and exits with code 1.")
        {
            _key, expected, value,
        }
            .WithFlags([.. context.ClusterFlags, context.Hex, isNew])
            .WithExamples(
                new("Client cas leader alice bob", "replace alice with bob, unless the value has changed"),
                new("Client cas leader '' alice -new", "set it only if it does not exist"))
            .Does((parsed, stop) => RunAsync(parsed, stop, keys => keys.CompareAndSetAsync(
                parsed.GetRequiredValue(_key), parsed.GetValue(isNew) ? null : parsed.GetRequiredValue(expected),
                parsed.GetRequiredValue(value))));
    }

    private Command Increment()
    {
        Argument<string?> delta = CommandParts.Optional("DELTA", "number to add (default 1)");
        return new Command(
            "incr", "Adds DELTA to a 64-bit decimal integer and prints the sum. A missing key counts as 0. The "
                + "increment is applied once, even if the client has to send it again.")
        {
            _key, delta,
        }
            .WithFlags([.. context.ClusterFlags, context.Hex])
            .WithExamples(
                new("Client incr visits", "add 1"),
                new("Client incr stock 10", "add 10"),
                new("Client incr stock -- -10", "subtract 10; after --, nothing is a flag"))
            .Does((parsed, stop) => RunAsync(parsed, stop, keys => keys.StartIncrement(
                parsed.GetRequiredValue(_key), parsed.GetValue(delta) is { Length: > 0 } given ? given : "1")
                .FinishAsync()));
    }

    private async Task<int> RunAsync(ParseResult parsed, CancellationToken stop, Func<KeyOperations, Task<int>> run)
    {
        Answer answer = context.AnswerFor(parsed);
        await using ClusterAccess cluster = context.Open(parsed, stop);
        var keys = new KeyOperations(context.Terminal, cluster, answer, context.KeyTextFor(parsed))
        {
            At = parsed.GetValue(_at),
        };
        return await run(keys).ConfigureAwait(false);
    }
}
