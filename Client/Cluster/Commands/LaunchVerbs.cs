using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The flags that the commands of <c>cluster</c> share, and the context that they make.</summary>
internal sealed class LaunchVerbs(CommandContext commands)
{
    private const string FolderDefault = "data/launch";

    public FlagOption<string?> Folder { get; } = Flag.Path(
        "dir", "FOLDER", $"holds the plan, and the data and output of local nodes (default {FolderDefault})");

    public FlagOption<double> Wait { get; } = Flag.Seconds(
        "wait", "how long to wait for servers that run but are not ready", LaunchContext.WaitSecondsDefault, 0, 1e6);

    public FlagOption<bool> Yes { get; } = Flag.Switch(
        "yes", "confirm an upgrade that may lock out callers; with systemd, also a step that stops servers, drops "
            + "flags, sets data aside or shards the store")
        .WithoutVariable();

    public FlagOption<bool> Consent { get; } = Flag.Switch(
        "i-accept-data-loss", "remove a member even if it may hold the last copy of trimmed or deleted messages")
        .WithoutVariable();

    public Command Define(
        Command command, Func<ParseResult, LaunchContext, Answer, Task<int>> run, params Option[] flags) => command
        .WithFlags([.. flags, Folder, commands.Output])
        .Does(async (parsed, stop) =>
        {
            ClusterFolder FolderOf(string name) => new(Path.Combine(commands.Terminal.Folder, name));
            Answer answer = commands.AnswerFor(parsed);
            string folder = FolderOf(parsed.GetValue(Folder) ?? FolderDefault).Path;
            LaunchContext context = LaunchCommands.ContextOf(commands.Terminal, answer, folder, stop) with
            {
                IsDefaultFolder = folder == FolderOf(FolderDefault).Path,
                IsConfirmed = flags.Contains(Yes) && parsed.GetValue(Yes),
                AcceptsDataLoss = flags.Contains(Consent) && parsed.GetValue(Consent),
            };
            if (flags.OfType<FlagOption<double>>().FirstOrDefault(flag => flag.Name == Wait.Name) is { } wait)
                context = context with { Wait = TimeSpan.FromSeconds(parsed.GetValue(wait)) };
            try
            {
                return await run(parsed, context, answer).ConfigureAwait(false);
            }
            finally
            {
                await context.Connections.CloseAsync().ConfigureAwait(false);
            }
        });
}
