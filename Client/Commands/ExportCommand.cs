using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary><c>export</c>: prints keys as lines of JSON.</summary>
internal sealed class ExportCommand(CommandContext context)
{
    private readonly FlagOption<string?> _file = Flag.Path("file", "FILE", "file of the lines (default: standard)");

    public Command Create()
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
}
