using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary><c>export</c>: prints keys as lines of JSON.</summary>
internal sealed class ExportCommand(CommandContext context)
{
    private readonly FlagOption<string?> _file = Flag.Path("file", "FILE", "output file (default: standard output)")
        .WithoutVariable();

    private readonly FlagOption<bool> _consistent = Flag.Switch(
        "consistent", "print the state at one index of the log; copies the whole store first, as backup does");

    public Command Create()
    {
        Argument<string?> prefix = CommandParts.Optional("PREFIX", "key prefix (default: all keys)");
        return new Command(
            "export", "Prints keys and values as JSON, one per line, each key once and in order: key, value, version, "
                + "flags, expires. It reads page by page while writes continue; -consistent prints a point-in-time "
                + "snapshot. Topics are not exported; backup copies them.")
        {
            prefix,
        }
            .WithFlags([.. context.ClusterFlags, .. context.Reads.All, _file, _consistent])
            .WithExamples(
                new("Client export > keys.ndjson", "all keys"),
                new("Client export -consistent > keys.ndjson", "a point-in-time snapshot of all keys"),
                new("Client export user/ -file users.ndjson", "all keys with this prefix"))
            .Does((parsed, stop) => ExportAsync(parsed, parsed.GetValue(prefix) ?? "", stop));
    }

    private async Task<int> ExportAsync(ParseResult parsed, string prefix, CancellationToken stop)
    {
        var text = new KeyText(hex: false);
        byte[] prefixBytes = text.Read(prefix, "prefix");
        await using ClusterAccess cluster = context.Open(parsed, stop);
        SnapshotExport? copy =
            parsed.GetValue(_consistent) ? await CopyAsync(parsed, stop).ConfigureAwait(false) : null;
        await using IAsyncEnumerator<KvEntry> entries = (copy?.Queries() ?? cluster.Queries())
            .ScanAsync(prefixBytes, keysOnly: false).GetAsyncEnumerator(stop);
        // Before the file is opened: a cluster that does not answer must not cost the last export.
        bool hasMore = await entries.MoveNextAsync().ConfigureAwait(false);
        using WholeFile? file = parsed.GetValue(_file) is { } path
            ? new WholeFile(context.Terminal.PathOfFile(path), isPrivate: true)
            : null;
        TextWriter output = file?.Writer ?? context.Terminal.Out;
        for (; hasMore; hasMore = await entries.MoveNextAsync().ConfigureAwait(false))
        {
            stop.ThrowIfCancellationRequested();
            string line = Answer.Line(EntryJson.Of(entries.Current, text, withValue: true));
            await output.WriteAsync(line + "\n").ConfigureAwait(false);
        }
        await output.FlushAsync(stop).ConfigureAwait(false);
        file?.Complete();
        if (copy is not null && !context.AnswerFor(parsed).IsJson)
            context.Terminal.Error.WriteLine($"exported the state at index {copy.Index}");
        return ExitCodes.Ok;
    }

    private async Task<SnapshotExport> CopyAsync(ParseResult parsed, CancellationToken stop) =>
        context.Reads.ChoiceOf(parsed).From is null
            ? SnapshotExport.Fetch(await BackupCommand.MembersAsync(context, parsed, stop).ConfigureAwait(false), stop)
            : throw ChorusException.Usage("-consistent copies from all members", "Leave out -from.");
}
