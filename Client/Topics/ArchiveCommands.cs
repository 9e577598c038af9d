using System.CommandLine;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>The commands that change what the Loggers keep of a topic.</summary>
internal static class ArchiveCommands
{
    private const int AttemptMs = 5_000;
    private const int PauseMs = 300;
    private const int SilenceMsMax = 60_000;

    public static Command Erase(CommandContext context)
    {
        Argument<string> topic = TopicCommandParts.TopicArgument();
        return new Command(
            "erase", "Erases the message files of a deleted topic from all Loggers and their buckets, for good, and "
                + "says until when the log still has the messages. A topic that has the name now is left alone.")
        {
            topic,
        }.Does(
            context, [], [new("Client topic erase orders", "after Client topic delete orders")],
            (parsed, topics) => EraseAsync(topics, topics.Topic(parsed.GetRequiredValue(topic)).Name));
    }

    public static Command AcceptLoss(CommandContext context)
    {
        Argument<string> topic = TopicCommandParts.TopicArgument();
        return new Command(
            "accept-loss", "Gives up the messages of a topic that the Loggers report as lost, so that status -check "
                + "passes again. It deletes nothing, and later losses are reported.")
        {
            topic,
        }.Does(
            context, [], [new("Client topic accept-loss orders", "readers still get a gap there")],
            async (parsed, topics) =>
            {
                string name = topics.Topic(parsed.GetRequiredValue(topic)).Name;
                var request = new TopicFetch { Action = ArchiveAction.AcceptLoss };
                Outcome[] outcomes = await AskAllAsync(topics, name, request).ConfigureAwait(false);
                if (outcomes.All(outcome => outcome.Result.Count == 0)
                    && await topics.Cluster.Topics.FindAsync(name, false, topics.Stop).ConfigureAwait(false) is null)
                {
                    throw ChorusException.Failed(
                        "refused", $"there is no topic {name}, and no Logger has lost messages of it",
                        "Client doctor names the topics with lost messages");
                }
                return Tell(topics, outcomes, "gave up", "message");
            });
    }

    private static async Task<int> EraseAsync(TopicOperations topics, string name)
    {
        TopicInfo? living = await topics.Cluster.Topics.FindAsync(name, false, topics.Stop).ConfigureAwait(false);
        var request = new TopicFetch { Action = ArchiveAction.EraseDeleted, TopicId = living?.Id ?? 0 };
        Outcome[] outcomes = await AskAllAsync(topics, name, request).ConfigureAwait(false);
        if (living is not null && outcomes.All(outcome => outcome.Result.Count == 0))
        {
            throw ChorusException.Failed(
                "refused", $"topic {name} exists, and no Logger has a deleted topic of that name",
                $"Run Client topic delete {name} first");
        }
        if (outcomes.Length > 0 && outcomes.All(outcome => outcome.Result.Count == 0))
        {
            throw ChorusException.Failed(
                "refused", $"no Logger has a deleted topic {name}", "Check the name; it may also be erased already");
        }
        topics.Warn(
            "note: the replicas' logs have the messages until their -keep cuts them, and backups keep theirs. Parts of "
                + "a log with large batches of other topics can stay until they are eight days old");
        return Tell(topics, outcomes, "erased", "deleted topic");
    }

    private static int Tell(TopicOperations topics, Outcome[] outcomes, string verb, string noun)
    {
        IEnumerable<string> lines =
            from outcome in outcomes
            from line in outcome.Result.Remains.Prepend($"{verb} {Plural.Grouped(outcome.Result.Count, noun)}")
            select $"Logger at {outcome.Address}: {KeyText.Printable(line)}";
        topics.Answer.Tell(
            string.Join('\n', lines.DefaultIfEmpty("the cluster has no Logger")),
            () => new JsonObject { ["loggers"] = new JsonArray([.. outcomes.Select(outcome => outcome.ToJson())]) });
        return ExitCodes.Ok;
    }

    private static async Task<Outcome[]> AskAllAsync(TopicOperations topics, string name, TopicFetch request)
    {
        // It also finds the group of a sharded store.
        await topics.Cluster.Topics.FindAsync(name, false, topics.Stop).ConfigureAwait(false);
        string[] loggers =
            await new TopicSources(topics.Cluster.Routed!, name).LoggersAsync(topics.Stop).ConfigureAwait(false)
            ?? throw Unfinished("no replica has named the Loggers");
        request.Offset = TopicLimits.RangeOffset;
        return await Task.WhenAll(loggers.Select(one => AskAsync(topics, one, name, request))).ConfigureAwait(false);
    }

    private static async Task<Outcome> AskAsync(TopicOperations topics, string logger, string name, TopicFetch request)
    {
        var last = new ArchiveActionResult();
        long changedMs = 0;
        while (true)
        {
            ArchiveActionResult result = await CallAsync(topics, logger, name, request).ConfigureAwait(false);
            result.Count = Math.Max(result.Count, last.Count);
            if (result.Pending.Length == 0)
                return new Outcome(logger, result);
            if (result.Pending != last.Pending)
                changedMs = Environment.TickCount64;
            if (Environment.TickCount64 - changedMs > SilenceMsMax)
                throw Unfinished($"the Logger at {logger} has not finished: {KeyText.Printable(result.Pending)}");
            last = result;
            await Task.Delay(PauseMs, topics.Stop).ConfigureAwait(false);
        }
    }

    private static async Task<ArchiveActionResult> CallAsync(
        TopicOperations topics, string logger, string name, TopicFetch request)
    {
        RoutedClient routed = topics.Cluster.Routed!;
        ShardRoute? route = routed.Router.Routes[ShardSlots.Of(Encoding.ASCII.GetBytes(name))];
        ClientResult response = await routed.Groups.ClientOf(route?.Group)!
            .FetchAtAsync(logger, TopicCommand.Fetch(name, request), AttemptMs, topics.Stop).ConfigureAwait(false);
        if (!response.IsOk)
            throw Unfinished($"the request to the Logger at {logger} has failed: {response.Message}");
        return ArchiveActionResult.Parser.ParseOrNull(response.Payload.Span) is { Understood: true } result
            ? result
            : throw ChorusException.Failed(
                "refused", $"the Logger at {logger} does not know this command", "Upgrade it");
    }

    private static ChorusException Unfinished(string why) => ChorusException.Failed(
        "not_finished", why, "See Client status, and repeat the command. It needs every Logger, and an administrator");

    private sealed record Outcome(string Address, ArchiveActionResult Result)
    {
        public JsonObject ToJson() => new()
        {
            ["address"] = Address,
            ["count"] = Result.Count,
            ["remains"] = new JsonArray([.. Result.Remains.Select(line => JsonValue.Create(line))]),
        };
    }
}
