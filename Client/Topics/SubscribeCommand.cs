using System.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Client.Topics;

/// <summary><c>subscribe</c>.</summary>
internal sealed class SubscribeCommand(CommandContext context)
{
    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();

    private readonly FlagOption<TopicPosition?> _from = Flag.Value(
        "from", TopicWords.Positions,
        "the first message; TIME is like 2030-01-31T12:00:00Z, @1896091200, or 10m for ten minutes ago (default: end; "
            + "start with -stop-at-end, and for a new consumer)",
        TopicCommandParts.PositionOf("-from"), null, null).WithoutVariable();

    private readonly FlagOption<long> _count = Flag.Value(
        "count", "N", "stop after N messages (default: never)",
        text => Flag.ParseNumber("-count", text, 1, long.MaxValue), long.MaxValue, null).WithoutVariable();

    private readonly FlagOption<int?> _partition =
        TopicCommandParts.PartitionFlag("only this partition (default: all)");

    private readonly FlagOption<string?> _consumer = Flag.Value<string?>(
        "consumer", "NAME", "continue at the stored offsets of this name, and commit what was printed",
        text => TopicWords.Name("consumer", text), null, null).WithoutVariable();

    private readonly FlagOption<bool> _stopAtEnd =
        Flag.Switch("stop-at-end", "stop after the messages that the topic has now").WithoutVariable();

    private readonly FlagOption<bool> _skipGaps =
        Flag.Switch("skip-gaps", "warn about messages that are no longer kept, instead of failing").WithoutVariable();

    public Command Create()
    {
        Command command = new Command(
            "subscribe", "Prints the values of a topic's messages, one per line, each partition in order; -o json adds "
                + "offsets, keys, headers and times. It runs until Ctrl-C, unless -count or -stop-at-end ends it.")
        {
            _topic,
        }
            .Does(
                context, [context.Hex, _from, _count, _partition, _consumer, _stopAtEnd, _skipGaps],
                [
                    new("Client subscribe orders", "new messages"),
                    new("Client subscribe orders -from start -stop-at-end -o json", "all that are kept"),
                    new("Client subscribe orders -consumer billing", "continue where billing has stopped"),
                ],
                (parsed, topics) => new Subscription(topics, topics.Topic(parsed.GetRequiredValue(_topic)))
                {
                    From = parsed.GetValue(_from),
                    Count = parsed.GetValue(_count),
                    Partition = parsed.GetValue(_partition),
                    Consumer = parsed.GetValue(_consumer),
                    StopsAtEnd = parsed.GetValue(_stopAtEnd),
                    SkipsGaps = parsed.GetValue(_skipGaps),
                }.RunAsync());
        command.Aliases.Add("consume");
        return command;
    }
}
