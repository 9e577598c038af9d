using System.CommandLine;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>The commands that change what the Loggers keep, or report as lost.</summary>
internal static class ArchiveCommands
{
    private const int AttemptMs = 5_000;
    private const int PauseMs = 300;
    private const int SilenceMsMax = 60_000;

    // Every request to an archive names a topic, even one that concerns none.
    private const string AnyTopic = "any";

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

    public static Command AcceptGap(CommandContext context)
    {
        var id = new Argument<string>("ID") { Description = "name of the Logger" };
        return new Command(
            "accept-gap", "Accepts that a Logger's log has a gap, so that status -check passes again. It deletes "
                + "nothing, and later gaps are reported.")
        {
            id,
        }
            .WithFlags(context.MemberFlags)
            .WithExamples(new CommandExample("Client members accept-gap log0", "after a long outage of log0"))
            .Does((parsed, stop) => AcceptGapAsync(context, parsed, parsed.GetRequiredValue(id), stop));
    }

    private static async Task<int> AcceptGapAsync(
        CommandContext context, ParseResult parsed, string id, CancellationToken stop)
    {
        await using ClusterAccess cluster = await context.OpenGroupAsync(parsed, stop).ConfigureAwait(false);
        ClusterStatus status =
            await ClusterStatus.AskAsync(cluster.Status, cluster.Servers, only: false).ConfigureAwait(false);
        if (!status.Answered.Any())
            throw status.Silence;
        string address = status.ObserverAddresses.FirstOrDefault(observer => observer.Id == id).Address
            ?? throw ChorusException.Failed("not_found", $"{id} is not a Logger of this cluster", "See Client status");
        var request = new TopicFetch { Action = ArchiveAction.AcceptGap, Offset = TopicLimits.RangeOffset };
        Outcome outcome = await AskAsync(cluster.GroupClient!, address, TopicCommand.Fetch(AnyTopic, request), stop)
            .ConfigureAwait(false);
        bool hadGap = outcome.Result.Count > 0;
        context.AnswerFor(parsed).Tell(
            hadGap ? $"the gap of {id} is accepted" : $"{id} has no gap to accept",
            () => new JsonObject { ["logger"] = id, ["accepted"] = hadGap });
        return ExitCodes.Ok;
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
        RoutedClient routed = topics.Cluster.Routed!;
        ShardRoute? route = routed.Router.Routes[ShardSlots.Of(Encoding.ASCII.GetBytes(name))];
        ChorusClient client = routed.Groups.ClientOf(route?.Group)!;
        byte[] query = TopicCommand.Fetch(name, request);
        return await Task.WhenAll(loggers.Select(one => AskAsync(client, one, query, topics.Stop)))
            .ConfigureAwait(false);
    }

    private static async Task<Outcome> AskAsync(
        ChorusClient client, string logger, byte[] query, CancellationToken stop)
    {
        var last = new ArchiveActionResult();
        long changedMs = 0;
        while (true)
        {
            ArchiveActionResult result = await CallAsync(client, logger, query, stop).ConfigureAwait(false);
            result.Count = Math.Max(result.Count, last.Count);
            if (result.Pending.Length == 0)
                return new Outcome(logger, result);
            if (result.Pending != last.Pending)
                changedMs = Environment.TickCount64;
            if (Environment.TickCount64 - changedMs > SilenceMsMax)
                throw Unfinished($"the Logger at {logger} has not finished: {KeyText.Printable(result.Pending)}");
            last = result;
            await Task.Delay(PauseMs, stop).ConfigureAwait(false);
        }
    }

    private static async Task<ArchiveActionResult> CallAsync(
        ChorusClient client, string logger, byte[] query, CancellationToken stop)
    {
        ClientResult response = await client.FetchAtAsync(logger, query, AttemptMs, stop).ConfigureAwait(false);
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
