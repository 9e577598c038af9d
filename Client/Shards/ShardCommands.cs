using System.CommandLine;
using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Shards;

/// <summary><c>shards</c>, and those of its commands that change the map.</summary>
internal static class ShardCommands
{
    public static Command Create(CommandContext context) => new(
        "shards", "Spreads the keys over several clusters, called groups. Any address of any group leads to all keys.")
    {
        ShardInitCommand.Create(context),
        Join(context),
        Leave(context),
        Move(context),
        ShardViews.Status(context),
        ShardViews.Query(context),
        ShardViews.Where(context),
        ShardWait.Create(context),
        Pause(context, isPaused: true),
        Pause(context, isPaused: false),
        RebindCommand.Create(context),
    };

    /// <summary>Gives a command the flags of a cluster, and an action whose refusals become errors.</summary>
    public static Command Does(
        Command command, CommandContext context, IEnumerable<Option> flags, CommandExample[] examples,
        Func<ParseResult, Answer, ShardCalls, Task<int>> run) =>
        Does(command, context, flags, examples, (parsed, answer, calls, _) => run(parsed, answer, calls));

    /// <summary>The same for an action that also needs the connection.</summary>
    public static Command Does(
        Command command, CommandContext context, IEnumerable<Option> flags, CommandExample[] examples,
        Func<ParseResult, Answer, ShardCalls, ClusterAccess, Task<int>> run) =>
        command.WithFlags([.. context.ClusterFlags, .. flags]).WithExamples(examples).Does(async (parsed, stop) =>
        {
            Answer answer = context.AnswerFor(parsed);
            await using ClusterAccess cluster = context.Open(parsed, stop);
            try
            {
                return await run(parsed, answer, new ShardCalls(cluster.Groups!, stop), cluster).ConfigureAwait(false);
            }
            catch (ShardException error)
            {
                return answer.Fail(Explain(error));
            }
        });

    /// <summary>A refusal, or a group's failure to respond, as an error.</summary>
    public static ChorusException Explain(ShardException error) =>
        error.Result is { } result && Answer.Explain(result) is var cause
            ? new ChorusException(cause.ExitCode, cause.Code, error.Message, error.Cure)
            : ChorusException.Failed("refused", error.Message, error.Cure);

    private static Argument<string> Name(string description) => new("NAME") { Description = description };

    private static Command Join(CommandContext context)
    {
        Argument<string> name = Name("name of the new group: lowercase letters, digits and hyphens");
        var addresses = new Argument<string>("ADDRESSES") { Description = "client addresses of its members" };
        return Does(
            new Command(
                "join", "Adds a running, empty cluster as a group. Its share of the slots moves to it in the "
                    + "background, while reads and writes continue.")
            {
                name, addresses,
            },
            context, [], [new("Client shards join b :11100,:11101,:11102", "then: Client shards wait")],
            async (parsed, answer, calls, cluster) =>
            {
                string[] list = [.. parsed.GetRequiredValue(addresses).Split(',').Select(AddressOf)];
                string group = parsed.GetRequiredValue(name);
                void Warn(string text) => context.Terminal.Error.WriteLine(KeyText.Printable($"warning: {text}"));
                await LoggerCoverage.CheckAsync(cluster, group, list, Warn).ConfigureAwait(false);
                var admin = new ShardAdmin(calls) { SharesKeyring = Keyring.IsChosen, Warn = Warn };
                ShardLayout layout = await admin.JoinAsync(group, list).ConfigureAwait(false);
                return Tell(answer, layout, $"{group} has joined");
            });
    }

    private static Command Leave(CommandContext context)
    {
        Argument<string> name = Name("the group");
        return Does(
            new Command(
                "leave", "Moves all slots of a group to the others. Keep it running until status or wait says that it "
                    + "may be switched off. The home can give away its slots, but must keep running. A group "
                    + "with topics cannot leave.")
            {
                name,
            },
            context, [], [new("Client shards leave b", "then: Client shards wait")],
            async (parsed, answer, calls) =>
            {
                string group = parsed.GetRequiredValue(name);
                ShardLayout layout = await new ShardAdmin(calls).LeaveAsync(group).ConfigureAwait(false);
                return Tell(
                    answer, layout,
                    layout.Find(group) is null ? $"{group} has left, and may be switched off"
                    : group == layout.Home.Name ? $"{group} gives away its slots, but must keep running as the home"
                    : $"{group} is leaving, and must keep running until it has left");
            });
    }

    private static Command Move(CommandContext context)
    {
        var slot = new Argument<string>("SLOT") { Description = "0 to 1023; Client shards where names that of a key" };
        Argument<string> name = Name("the group, or auto to remove the pin");
        return Does(
            new Command(
                "move", "Moves a slot to a group and pins it there. Other slots may move to keep the shares equal. "
                    + "A slot with a topic cannot move.")
            {
                slot, name,
            },
            context, [],
            [
                new("Client shards move 17 b", "pin slot 17 to group b"),
                new("Client shards move 17 auto", "remove the pin"),
            ],
            async (parsed, answer, calls) =>
            {
                if (!int.TryParse(parsed.GetValue(slot), NumberStyles.None, CultureInfo.InvariantCulture, out int at)
                    || at >= ShardSlots.Count)
                {
                    throw ChorusException.Usage(
                        $"SLOT must be an integer from 0 to {ShardSlots.Count - 1}",
                        "Client shards where KEY names the slot of a key");
                }
                string group = parsed.GetRequiredValue(name);
                ShardLayout layout =
                    await new ShardAdmin(calls).MoveAsync(at, group == "auto" ? null : group).ConfigureAwait(false);
                return Tell(answer, layout, layout.Map.History[^1].Text);
            });
    }

    private static Command Pause(CommandContext context, bool isPaused) => Does(
        isPaused
            ? new Command("pause", "Stops moving slots. A move that is already switching over is finished.")
            : new Command("resume", "Continues to move slots after pause."),
        context, [],
        [isPaused ? new("Client shards pause", "during peak load") : new("Client shards resume", "afterwards")],
        async (_, answer, calls) =>
        {
            ShardLayout layout = await new ShardAdmin(calls).PauseAsync(isPaused).ConfigureAwait(false);
            return Tell(answer, layout, layout.Map.History[^1].Text);
        });

    /// <summary>Checks one address of an ADDRESSES argument.</summary>
    public static string AddressOf(string text) =>
        HostEndpoint.TryParse(text.Trim(), out HostEndpoint endpoint, out string error)
            ? endpoint.ToString()
            : throw ChorusException.Usage($"ADDRESSES: {error}", "List client addresses, as in :11100,:11101");

    private static int Tell(Answer answer, ShardLayout layout, string done)
    {
        int slots = layout.Map.Ranges.Sum(range => range.Wanted != range.Owner ? (int)range.Count : 0);
        string next = layout.Map.Paused ? " after Client shards resume" : ". Follow with: Client shards wait";
        answer.Tell(
            slots == 0 ? done : $"{done}; {ShardText.Slots(slots)} will move{next}",
            () => new JsonObject
            {
                ["version"] = layout.Map.Version,
                ["slots_left"] = slots,
                ["paused"] = layout.Map.Paused,
            });
        return ExitCodes.Ok;
    }
}
