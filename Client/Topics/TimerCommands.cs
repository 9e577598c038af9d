using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary><c>timer</c>.</summary>
internal sealed class TimerCommands(CommandContext context)
{
    private const int ShownBytesMax = 60;

    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();

    /// <summary>What a SCHEDULE or a CANCEL of one timer has done, in words.</summary>
    public static string TextOf(TopicStep step, TopicResult result)
    {
        string name = step.Timer.Name;
        bool existed = result.RemovedTimers > 0;
        if (step.Kind == TopicStep.Types.Kind.Schedule)
        {
            bool hasPassed = step.Timer.HasAtMicros && TimerRules.TimeOf(result.DueMicros) < DateTimeOffset.UtcNow;
            return $"{(existed ? "replaced" : "set")} timer {name}, due at {TimerRules.TextOf(result.DueMicros)}"
                + (hasPassed ? "; that has passed, so it fires at once" : "")
                + (result.EndedCron ? "; it was a cron timer, and no longer repeats" : "");
        }
        if (result.TopicId == 0)
            return $"there is no topic {step.Topic}, so timer {name} was not cancelled";
        return existed
            ? $"cancelled timer {name}"
            : $"topic {step.Topic} has no timer {name}; it has fired, was cancelled, or was never set";
    }

    /// <summary>The lines that show when a cron timer runs; none for other steps of timers.</summary>
    public static string[] NoteOnRuns(TopicStep step, TopicResult result)
    {
        string[] runs = TimerJson.NextRuns(step.Timer.Cron, step.Timer.Zone, result.DueMicros);
        return runs.Length == 0 ? [] : ["note: its next runs are", .. runs.Select(run => $"  {run}")];
    }

    /// <summary>Prints the timers of a topic that must exist.</summary>
    public static async Task<int> ListAsync(
        TopicOperations topics, string topic, string prefix, int limit = TopicCommandParts.NoLimit)
    {
        await topics.DescribeAsync(topic).ConfigureAwait(false);
        List<TimerDescription> timers = await topics.Topic(topic).ListTimersAsync(prefix).Take(limit + 1)
            .ToListAsync(topics.Stop).ConfigureAwait(false);
        topics.Print(() => TableOf(timers.Take(limit), topics.Text), timers.Take(limit).Select(one => one.ToJson()));
        if (timers.Count > limit)
            topics.Warn("note: there are more; raise -limit, or give a prefix");
        return ExitCodes.Ok;
    }

    /// <summary>Cancels one timer. As for keys, that succeeds if there is none.</summary>
    public static async Task<int> CancelAsync(TopicOperations topics, string topic, string name)
    {
        TopicStep step = TopicWords.Cancel(topic, name);
        TopicResult result = await ApplyAsync(topics, step).ConfigureAwait(false);
        topics.Answer.Tell(TextOf(step, result), () => TimerJson.Of(step, result));
        return ExitCodes.Ok;
    }

    public Command Create() =>
        new("timer", "Lists and cancels timers. To set one, use publish with -after, -at or -cron.")
        {
            List().AlsoCalled("ls"), Cancel(),
        };

    // After a mistyped topic the timer would still fire, so that is an error.
    private static async Task<TopicResult> ApplyAsync(TopicOperations topics, TopicStep cancel)
    {
        TopicResult result = await topics.Cluster.Topics.ApplyAsync(cancel, topics.Stop).ConfigureAwait(false);
        return result.TopicId != 0
            ? result
            : throw new TopicException(TopicError.NoTopic, $"there is no topic {cancel.Topic}");
    }

    private static async Task<int> CancelAllAsync(TopicOperations topics, string topic, string prefix)
    {
        TopicStep step = TimerRequests.CancelStep(
            TopicWords.Name("topic", topic), prefix is "" ? "" : TopicWords.Name("timer", prefix), isPrefix: true);
        long count = 0;
        TopicResult result;
        do
        {
            result = await ApplyAsync(topics, step).ConfigureAwait(false);
            count += result.RemovedTimers;
        }
        while (result.HasMore);
        topics.Answer.Tell(
            $"cancelled {Plural.Grouped(count, "timer")}",
            () => new JsonObject { ["topic"] = topic, ["prefix"] = prefix, ["count"] = count });
        return ExitCodes.Ok;
    }

    private static string TableOf(IEnumerable<TimerDescription> timers, KeyText text)
    {
        TextTable table = new("TIMER", "DUE", "CRON", "ZONE", "VALUE");
        foreach (TimerDescription timer in timers)
        {
            string value = timer.Data switch
            {
                null => "-",
                { Length: > ShownBytesMax } data =>
                    $"{text.OneLine(TimerDescription.BeginningOf(data.Span, ShownBytesMax))}...",
                { } data => text.OneLine(data.Span),
            };
            string zone = timer.Cron is null ? "-" : timer.Zone ?? "UTC";
            table.Add(timer.Name, timer.DueText, KeyText.Printable(timer.Cron ?? "-"), zone, value);
        }
        return table.ToString();
    }

    private Command List()
    {
        Argument<string?> prefix = CommandParts.Optional("PREFIX", "beginning of the names (default: all timers)");
        FlagOption<int> limit = TopicCommandParts.LimitFlag("timers");
        return new Command("list", "Shows a topic's timers, sorted by name.") { _topic, prefix }.Does(
            context, [limit], [new("Client timer list mails welcome/", "-o json shows the whole messages")],
            (parsed, topics) => ListAsync(
                topics, parsed.GetRequiredValue(_topic), parsed.GetValue(prefix) ?? "", parsed.GetValue(limit)));
    }

    private Command Cancel()
    {
        Argument<string?> name = CommandParts.Optional("NAME", "name of the timer");
        FlagOption<string?> prefix =
            Flag.Text("prefix", "TEXT", "cancel all timers whose names begin with this").WithoutVariable();
        FlagOption<bool> all = Flag.Switch("all", "cancel all timers of the topic").WithoutVariable();
        return new Command("cancel", "Cancels a timer. It also succeeds if that has fired already, and says so.")
        {
            _topic, name,
        }
            .Does(
                context, [prefix, all],
                [
                    new("Client timer cancel mails welcome/42", "one timer"),
                    new("Client timer cancel mails -prefix welcome/", "many"),
                ],
                (parsed, topics) =>
                {
                    string topic = parsed.GetRequiredValue(_topic);
                    // An empty prefix may be a variable that is not set, so it does not mean all.
                    return (parsed.GetValue(name), parsed.GetValue(prefix), parsed.GetValue(all)) switch
                    {
                        (null, null, true) => CancelAllAsync(topics, topic, ""),
                        (null, { Length: > 0 } start, false) => CancelAllAsync(topics, topic, start),
                        ({ } whole, null, false) => CancelAsync(topics, topic, whole),
                        _ => throw ChorusException.Usage(
                            "it is not clear which timers to cancel", "Give one of NAME, -prefix TEXT and -all"),
                    };
                });
    }
}
