using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary><c>publish</c>.</summary>
internal sealed class PublishCommand(CommandContext context)
{
    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();

    private readonly Argument<string?> _value = CommandParts.Optional(
        "VALUE", "text, or hexadecimal with -hex (default: each line of standard input)");

    private readonly FlagOption<string?> _key =
        Flag.Text("key", "KEY", "messages with the same key go to the same partition").WithoutVariable();

    private readonly FlagOption<IReadOnlyList<TopicHeader>> _headers =
        Flag.List("header", "NAME=VALUE", "a header; repeat the flag for more", TopicWords.Header).WithoutVariable();

    private readonly FlagOption<int?> _partition =
        TopicCommandParts.PartitionFlag("the partition (default: by the key, or else spread over all)");

    private readonly FlagOption<string?> _producer = Flag.Value<string?>(
        "producer", "NAME", "skip the lines, by their numbers, that this name has published in the last seven days",
        text => text.Length is > 0 and <= TopicLimits.NameLengthMax ? text
            : throw ChorusException.Usage($"-producer: the name must have 1 to {TopicLimits.NameLengthMax} characters"),
        null, null).WithoutVariable();

    public Command Create() => new Command(
        "publish", "Publishes a message, or each line of standard input in order, and creates the topic if it is "
            + "missing. It stops at the first failure, and names the first line that may be missing.")
    {
        _topic, _value,
    }
        .Does(
            context, [context.Hex, _key, _headers, _partition, _producer],
            [
                new("Client publish orders 'two coffees'", "one message"),
                new("Client publish orders paid -key order7 -header source=shop", "with a key and a header"),
                new("Client publish orders -producer june < june.txt", "run it again, and no line is added twice"),
            ],
            RunAsync);

    private Task<int> RunAsync(ParseResult parsed, TopicOperations topics)
    {
        TopicClient topic = topics.Topic(parsed.GetRequiredValue(_topic));
        TopicMessage message = TopicWords.Message(topics.Text, parsed.GetValue(_key), parsed.GetValue(_headers) ?? []);
        (int? partition, string? producer) = (parsed.GetValue(_partition), parsed.GetValue(_producer));
        if (parsed.GetValue(_value) is not { } value)
        {
            var options = new PublishOptions
            {
                Partition = partition,
                Producer = producer ?? $"lines-{Guid.NewGuid():N}"[..22],
                IsBrief = producer is null,
            };
            return new LinePublisher(topics, topic, message, options).RunAsync();
        }
        TopicStep step = TopicWords.Publish(topic.Name, message, topics.Text.Read(value, "value"), partition);
        if (producer is not null)
        {
            (step.Producer, step.Lasting) = (producer, true);
            step.Sequences.Add(1);
        }
        return topics.PublishAsync(step);
    }
}
