using System.CommandLine;
using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>import</c>: sets keys from lines of JSON.</summary>
internal sealed class ImportCommand(CommandContext context)
{
    private const int AtOnce = 1_000;

    private readonly FlagOption<string?> _file = Flag.Path("file", "FILE", "file of the lines (default: standard)");

    public Command Create() => new Command(
        "import", "Sets the keys that 'export' has printed, with flags and expiry; their versions are new. Ends at the "
            + "first line that is wrong.")
        .WithFlags([.. context.ClusterFlags, _file])
        .WithExamples(new CommandExample("Client import < keys.ndjson", "set them"))
        .Does(ImportAsync);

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
