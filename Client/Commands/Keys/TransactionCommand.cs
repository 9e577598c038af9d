using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>txn</c>.</summary>
internal static class TransactionCommand
{
    public static Command Create(CommandContext context)
    {
        var lines = new Argument<string[]>("LINE")
        {
            Description = "a condition or a write, in quotes; if there is none, lines are read from standard input",
            Arity = ArgumentArity.ZeroOrMore,
        };
        return new Command(
            "txn", "Writes several keys atomically if all conditions hold. Conditions come first: value(KEY) = VALUE, "
                + "version(KEY) = NUMBER, exists(KEY), missing(KEY). Writes follow: set KEY VALUE [-ttl SECONDS], "
                + $"delete KEY. The maximum number of conditions and writes is {TransactionReader.StepsMax}. If a "
                + "condition fails, it changes nothing, shows that key, and exits with code 1. Among the writes, or "
                + "instead of them, get KEY prints a key with its value; all keys are read at one index. These are "
                + "writes, too: publish TOPIC VALUE [-key KEY] [-header NAME=VALUE] [-partition N], and commit TOPIC "
                + "CONSUMER FROM TO [-partition N], which moves the offset of a consumer that has no running members. "
                + "A publish also takes -after, -at, -cron, -zone and -timer, and cancel TOPIC TIMER removes a timer.")
        {
            lines,
        }
            .WithFlags([.. context.ClusterFlags, context.Hex])
            .WithExamples(
                new("Client txn 'value(alice) = 10' 'missing(bob)' 'set alice 7' 'set bob 3'", "both or neither"),
                new("Client txn 'version(lock) = 12' 'delete lock'", "'get lock -details' shows the version"),
                new("Client txn 'get alice' 'get bob'", "both as of the same moment"),
                new("Client txn 'set paid/7 yes' 'publish mails 7' 'commit orders billing 41 42'", "all three or none"),
                new("Client txn -o json < lines.txt", "JSON output, with the log index"))
            .Does((parsed, stop) => RunAsync(context, parsed, parsed.GetValue(lines) ?? [], stop));
    }

    private static async Task<int> RunAsync(
        CommandContext context, ParseResult parsed, string[] lines, CancellationToken stop)
    {
        Terminal terminal = context.Terminal;
        KeyText text = context.KeyTextFor(parsed);
        var reader = new TransactionReader(text);
        foreach (string line in lines)
            Add(line);
        if (lines.Length == 0)
        {
            if (terminal.IsInputTerminal)
                terminal.Error.WriteLine("Type conditions, then writes, one per line. Ctrl-D commits, Ctrl-C aborts.");
            while (await terminal.ReadLineAsync(stop).ConfigureAwait(false) is { } line)
                Add(line);
        }
        stop.ThrowIfCancellationRequested();
        IReadOnlyList<KeyEdit> steps = reader.Finish();
        await using ClusterAccess cluster = context.Open(parsed, stop);
        return await new KeyOperations(terminal, cluster, context.AnswerFor(parsed), text)
            .TransactAsync(steps, reader.TopicSteps).ConfigureAwait(false);

        void Add(string line)
        {
            NoteQuotes(terminal, line);
            reader.Add(line);
        }
    }

    /// <summary>Reports quotes that a line loses inside a word. In a condition they are ordinary syntax.</summary>
    public static void NoteQuotes(Terminal terminal, string line)
    {
        if (WordReader.NoteOnInnerQuotes(line) is { } note && !TransactionReader.IsCondition(line.Trim()))
            terminal.Error.WriteLine(note);
    }
}
