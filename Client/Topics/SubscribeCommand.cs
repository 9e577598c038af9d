using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Client.Topics;

/// <summary><c>subscribe</c>.</summary>
internal sealed class SubscribeCommand(CommandContext context)
{
    private readonly Argument<string[]> _topics = new("TOPIC")
    {
        Description = "name of the topic; with several, each line begins with its topic and a tab",
        Arity = ArgumentArity.OneOrMore,
    };

    private readonly FlagOption<TopicPosition?> _from = Flag.Value(
        "from", TopicWords.Positions,
        "the first message; TIME is like 2030-01-31T12:00:00Z, @1896091200, or 10m for ten minutes ago (default: end; "
            + "start with -stop-at-end, and for a new consumer)",
        TopicCommandParts.PositionOf("-from"), null, null).WithoutVariable();

    private readonly FlagOption<Moment?> _to = Flag.Value<Moment?>(
        "to", "TIME", "stop before the first message of this time; implies -stop-at-end",
        text => MomentFlag.Read(times => times.Time("-to", text)), null, null).WithoutVariable();

    private readonly FlagOption<int?> _last = Flag.Value<int?>(
        "last", "N", "begin with the newest N messages that the replicas have of each topic; with -match, with the "
            + "newest N that fit, which may come from a Logger",
        text => Flag.ParseNumber("-last", text, 1, int.MaxValue), null, null).WithoutVariable();

    private readonly FlagOption<string?> _history = Flag.Value<string?>(
        "history", "optional", "with -last: go on with a warning if no Logger serves trimmed messages for 5 seconds",
        text => text == "optional" ? text : throw ChorusException.Usage("-history can only be optional"),
        null, null).WithoutVariable();

    private readonly FlagOption<long> _count = Flag.Value(
        "count", "N", "stop after N messages (default: never)",
        text => Flag.ParseNumber("-count", text, 1, long.MaxValue), long.MaxValue, null).WithoutVariable();

    private readonly FlagOption<int?> _partition =
        TopicCommandParts.PartitionFlag("only this partition (default: all)");

    private readonly FlagOption<IReadOnlyList<string>> _match = Flag.List(
        "match", "PATTERN", "only messages whose whole key fits this pattern, in which * matches any bytes and a "
            + "backslash escapes; may be repeated",
        text => text).WithoutVariable();

    private readonly FlagOption<string?> _consumer = Flag.Value<string?>(
        "consumer", "NAME", "continue at the stored offsets of this name, and commit what was printed",
        text => TopicWords.Name("consumer", text), null, null).WithoutVariable();

    private readonly FlagOption<bool> _stopAtEnd =
        Flag.Switch("stop-at-end", "stop after the messages that the topic has now").WithoutVariable();

    private readonly FlagOption<bool> _skipGaps =
        Flag.Switch("skip-gaps", "warn about messages that are no longer kept, instead of failing").WithoutVariable();

    public Command Create() => context.WithCsv(new Command(
        "subscribe", "Prints the values of a topic's messages, one per line, each partition in order; -o json adds "
            + "offsets, keys, headers and times. It runs until Ctrl-C, unless -to, -count or -stop-at-end ends it.")
    {
        _topics,
    }
        .AlsoCalled("consume", "sub")
        .Does(
            context,
            [context.Hex, _from, _to, _last, _history, _count, _partition, _match, _consumer, _stopAtEnd, _skipGaps],
            [
                new("Client subscribe orders", "new messages"),
                new("Client subscribe orders refunds -last 10", "ten of each, then new ones"),
                new("Client subscribe orders -from start -stop-at-end -o json", "all that are kept"),
                new("Client subscribe orders -from 2h -to 1h -o csv", "those of one hour, for a spreadsheet"),
                new("Client subscribe sensors -match 'eu/*/heat' -match 'alarm/*'", "only some keys"),
                new("Client subscribe inbox -match 'user/7/*' -last 20", "their last twenty, then new ones"),
                new("Client subscribe orders -consumer billing", "continue where billing has stopped"),
            ],
            RunAsync));

    private KeyFilter? FilterOf(ParseResult parsed)
    {
        if (parsed.GetValue(_match) is not { Count: > 0 } patterns)
            return null;
        if (parsed.GetValue(_consumer) is not null)
        {
            throw ChorusException.Usage(
                "-match cannot be used with -consumer, which would commit the other messages unread",
                "Use -from in place of -consumer, or give these messages a topic of their own");
        }
        try
        {
            return KeyFilter.Of([], patterns);
        }
        catch (KeyFilterException error)
        {
            throw ChorusException.Usage($"-match: {error.Cause}", error.Cure);
        }
    }

    private async Task<int> RunAsync(ParseResult parsed, TopicOperations topics)
    {
        if (parsed.GetValue(_last) is not null && (parsed.GetValue(_from), parsed.GetValue(_consumer)) != (null, null))
            throw ChorusException.Usage("-last cannot be used with -from or -consumer");
        if (parsed.GetValue(_history) is not null && parsed.GetValue(_last) is null)
            throw ChorusException.Usage("-history needs -last");
        Moment? to = parsed.GetValue(_to);
        bool hasOtherStart = parsed.GetValue(_last) is not null || parsed.GetValue(_consumer) is not null;
        if (to is not null && (hasOtherStart || parsed.GetValue(_from) == TopicPosition.End))
            throw ChorusException.Usage("-to cannot be used with -last, -consumer, -from end or -from now");
        Moment.CheckOrder(parsed.GetValue(_from)?.Since, to);
        KeyFilter? filter = FilterOf(parsed);
        TopicClient[] all = [.. parsed.GetRequiredValue(_topics).Distinct().Select(topics.Topic)];
        using var end = CancellationTokenSource.CreateLinkedTokenSource(topics.Stop);
        using var printer = new MessagePrinter(topics, parsed.GetValue(_count), namesTopics: all.Length > 1);
        if (topics.Answer.IsCsv)
            MessageRows.PrintHead(topics.Terminal);
        await Task.WhenAll(all.Select(FollowAsync)).ConfigureAwait(false);
        printer.EnsureComplete();
        return ExitCodes.Ok;

        async Task FollowAsync(TopicClient topic)
        {
            Task running = new Subscription(topics with { Stop = end.Token }, topic, printer)
            {
                From = parsed.GetValue(_from),
                To = to?.Time,
                Last = parsed.GetValue(_last),
                Partition = parsed.GetValue(_partition),
                Filter = filter,
                Consumer = parsed.GetValue(_consumer),
                StopsAtEnd = parsed.GetValue(_stopAtEnd) || to is not null,
                IsHistoryOptional = parsed.GetValue(_history) is not null,
                SkipsGaps = parsed.GetValue(_skipGaps),
            }.RunAsync();
            await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (running.IsFaulted || printer.IsDone)
                await end.CancelAsync().ConfigureAwait(false);
            await running.ConfigureAwait(false);
        }
    }
}
