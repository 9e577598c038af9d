using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Shards;

/// <summary><c>shards init</c>, which cannot be undone and so first looks for programs that would break.</summary>
internal static class ShardInitCommand
{
    private const string TagRule =
        "All keys and topics of a transaction must have the same tag, as in {order7}/state and {order7}/total.";

    public static Command Create(CommandContext context)
    {
        var name = new Argument<string>("NAME")
        {
            Description = "name of this cluster as a group: lowercase letters, digits and hyphens",
        };
        FlagOption<bool> force = Flag.Switch(
            "force", "continue even though programs have used transactions that will be refused").WithoutVariable();
        FlagOption<bool> dryRun =
            Flag.Switch("dry-run", "list what would break, and change nothing").WithoutVariable();
        return ShardCommands.Does(
            new Command(
                "init", "Makes a running cluster, with its data, the first group of a sharded store. This group, the "
                    + "home, holds the shard map. It cannot be undone. " + TagRule)
            {
                name,
            },
            context, [force, dryRun], [new("Client shards init a", "this cluster becomes group a, with all keys")],
            async (parsed, answer, calls) =>
            {
                var admin = new ShardAdmin(calls);
                ShardLayout layout = await admin.PlanInitAsync(parsed.GetRequiredValue(name)).ConfigureAwait(false);
                InitVerdict verdict = await new InitCheck(calls).RunAsync().ConfigureAwait(false);
                Judge(verdict, parsed.GetValue(force), answer.IsJson ? null : context.Terminal.Error);
                if (!parsed.GetValue(dryRun))
                    layout = await admin.InitAsync(layout.Home.Name).ConfigureAwait(false);
                Tell(answer, layout, verdict, parsed.GetValue(dryRun));
                return ExitCodes.Ok;
            });
    }

    // People get a line for each obstacle. A program gets one error, which must then hold them all.
    private static void Judge(InitVerdict verdict, bool force, TextWriter? output)
    {
        string[] lines =
            [.. verdict.Obstacles.Select(one => $"{(one.Refuses(force) ? "obstacle" : "warning")}: {one}")];
        foreach (string line in lines)
            output?.WriteLine(KeyText.Printable(line));
        if (!verdict.Obstacles.Any(obstacle => obstacle.Refuses(force)))
            return;
        string details = output is null ? $"; {string.Join("; ", lines)}" : "";
        string cure = verdict.Obstacles.Any(obstacle => obstacle.Refuses(force: true))
            ? "Change those programs, let the open transactions end, and then pass -force"
            : "Change those programs, and then pass -force, because their earlier writes stay listed";
        throw new ShardException(
            $"sharding would break programs and cannot be undone, so nothing was changed{details}",
            $"{verdict.Scope} {cure}");
    }

    private static void Tell(Answer answer, ShardLayout layout, InitVerdict verdict, bool isDryRun)
    {
        string rules = $"- {TagRule}\n{verdict.Scope}";
        string text = isDryRun
            ? $"{layout.Home.Name} would become the home of a sharded store; nothing was changed. Afterwards:\n{rules}"
            : $"{layout.Home.Name} is the home of a sharded store, and serves all {ShardSlots.Count} slots. "
                + $"From now on:\n{rules}\nAdd a group with: Client shards join NAME ADDRESSES";
        string[] warnings = [.. verdict.Obstacles.Select(obstacle => obstacle.ToString()), verdict.Scope];
        answer.Tell(text, () => new JsonObject
        {
            ["version"] = layout.Map.Version,
            ["group"] = layout.Home.Name,
            ["notes"] = new JsonArray((JsonNode)TagRule),
            ["warnings"] = new JsonArray([.. warnings.Select(line => (JsonNode)line)]),
            ["dry_run"] = isDryRun,
        });
    }
}
