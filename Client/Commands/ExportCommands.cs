using System.CommandLine;
using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary><c>export</c> and <c>import</c>: keys as lines of JSON.</summary>
internal sealed class ExportCommands(CommandContext context)
{
    private const int AtOnce = 1_000;

    private readonly FlagOption<string?> _file = Flag.Path("file", "FILE", "file of the lines (default: standard)");

    public static IEnumerable<Command> All(CommandContext context)
    {
        var commands = new ExportCommands(context);
        return [commands.Export(), commands.Import()];
    }

    private Command Export()
    {
        var prefix = new Argument<string?>("PREFIX")
        {
            Description = "how the keys begin (default: all keys)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        return new Command(
            "export", "Prints keys and values as JSON, one a line, in no order: key, value, version, flags, expires. "
                + "The cluster goes on meanwhile, so it is no state of one moment; 'backup' copies that.")
        {
            prefix,
        }
            .WithFlags([.. context.ClusterFlags, _file])
            .WithExamples(
                new("Client export > keys.ndjson", "all keys"),
                new("Client export user/ -file users.ndjson", "those that begin so"))
            .Does((parsed, stop) => ExportAsync(parsed, parsed.GetValue(prefix) ?? "", stop));
    }

    private Command Import() => new Command(
        "import", "Sets the keys that 'export' has printed, with flags and expiry; their versions are new. Ends at the "
            + "first line that is wrong.")
        .WithFlags([.. context.ClusterFlags, _file])
        .WithExamples(new CommandExample("Client import < keys.ndjson", "set them"))
        .Does(ImportAsync);

    private async Task<int> ExportAsync(ParseResult parsed, string prefix, CancellationToken stop)
    {
        var text = new KeyText(hex: false);
        await using ClusterAccess cluster = context.Open(parsed, stop);
        await using IAsyncEnumerator<KvEntry> entries =
            cluster.ScanAsync(text.Read(prefix, "prefix"), keysOnly: false).GetAsyncEnumerator(stop);
        // Before the file is opened: a cluster that does not answer must not cost the last export.
        bool hasMore = await entries.MoveNextAsync().ConfigureAwait(false);
        using WholeFile? file = parsed.GetValue(_file) is { } path
            ? new WholeFile(Path.Combine(context.Terminal.Folder, path))
            : null;
        TextWriter output = file?.Writer ?? context.Terminal.Out;
        for (; hasMore; hasMore = await entries.MoveNextAsync().ConfigureAwait(false))
        {
            string line = Answer.Line(EntryJson.Of(entries.Current, text, withValue: true));
            await output.WriteAsync(line + "\n").ConfigureAwait(false);
        }
        await output.FlushAsync(stop).ConfigureAwait(false);
        file?.Complete();
        return ExitCodes.Ok;
    }

    private async Task<int> ImportAsync(ParseResult parsed, CancellationToken stop)
    {
        await using ClusterAccess cluster = context.Open(parsed, stop);
        await using FileStream? file = parsed.GetValue(_file) is { } path
            ? File.OpenRead(Path.Combine(context.Terminal.Folder, path))
            : null;
        TextReader input = file is null ? context.Terminal.In : new ByteLineReader(file);
        long keys = 0;
        List<ValueTask<ClientResult>> asked = [];
        for (long number = 1; input.ReadLine() is { } line; number++)
        {
            stop.ThrowIfCancellationRequested();
            if (line.Length == 0)
                continue;
            if (EntryJson.Read(line) is not { } edit)
            {
                keys += await WaitAsync(asked).ConfigureAwait(false);
                throw ChorusException.Failed(
                    "wrong_line", string.Create(
                        CultureInfo.InvariantCulture, $"line {number} is no key with a value; {keys} keys were set"),
                    """Write lines such as {"key":"a","value":"1"}, in UTF-8, and times as 2030-01-31T12:00:00Z""");
            }
            // What has expired meanwhile is not set again; and what is plain, every version of the store knows.
            asked.Add(edit is { Flags: 0, Expires: null }
                ? cluster.SetAsync(edit.Key, edit.Value)
                : cluster.EditAsync(edit));
            if (asked.Count == AtOnce)
                keys += await WaitAsync(asked).ConfigureAwait(false);
        }
        keys += await WaitAsync(asked).ConfigureAwait(false);
        context.AnswerFor(parsed).Tell(
            string.Create(CultureInfo.InvariantCulture, $"{keys} keys set"), () => new JsonObject { ["keys"] = keys });
        return ExitCodes.Ok;
    }

    private static async Task<long> WaitAsync(List<ValueTask<ClientResult>> asked)
    {
        ClientResult? failure = null;
        long done = 0;
        foreach (ValueTask<ClientResult> one in asked)
        {
            ClientResult result = await one.ConfigureAwait(false);
            if (result.IsSuccess)
                done++;
            else
                failure ??= result;
        }
        asked.Clear();
        return failure is { } failed ? throw Answer.Explain(failed) : done;
    }
}
