using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary><c>consumer</c>.</summary>
internal sealed class ConsumerCommands(CommandContext context)
{
    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();
    private readonly Argument<string> _name = new("NAME") { Description = "name of the consumer" };

    public Command Create() => new(
        "consumer", "Shows and changes the offsets of consumers; replays dead letters.")
    {
        List().AlsoCalled("ls", "show", "describe"), Set(), Reset(), Delete(), Replay(),
    };

    private Command List()
    {
        Argument<string?> topic = CommandParts.Optional("TOPIC", "name of the topic (default: all topics)");
        Argument<string?> name = CommandParts.Optional("NAME", "name of the consumer (default: all consumers)");
        return new Command(
            "list", "Shows offset, lag and owner for each partition of each consumer, and the jobs of shared ones.")
        {
            topic, name,
        }
            .Does(
                context, [], [new("Client consumer list orders", "LAG counts the messages that are not committed")],
                (parsed, topics) => topics.ListConsumersAsync(
                    parsed.GetValue(topic),
                    parsed.GetValue(name) is { } only ? TopicWords.Name("consumer", only) : null));
    }

    private Command Set()
    {
        FlagOption<bool> shared = Flag.Switch("shared", "make it a work queue; required").WithoutVariable();
        return new Command(
            "set", "Makes a consumer a shared one, which continues at its offsets, and creates it if it is missing. "
                + "Stop its processes first.")
        {
            _topic, _name,
        }
            .Does(
                context, [shared],
                [new("Client consumer set jobs mail -shared", "from now on the topic keeps its unfinished jobs")],
                async (parsed, topics) =>
                {
                    if (!parsed.GetValue(shared))
                        throw ChorusException.Usage("there is nothing to set", "Pass -shared");
                    var share = new TopicStep
                    {
                        Kind = TopicStep.Types.Kind.Share,
                        Topic = topics.Topic(parsed.GetRequiredValue(_topic)).Name,
                        Consumer = NameOf(parsed),
                        Converts = true,
                    };
                    bool isNew = await topics.FindConsumerAsync(share.Topic, share.Consumer).ConfigureAwait(false)
                        is null;
                    await topics.Cluster.Topics.ApplyAsync(share, topics.Stop).ConfigureAwait(false);
                    if (isNew)
                        topics.NoteNewConsumer(share.Topic, share.Consumer);
                    return await topics.ListConsumersAsync(share.Topic, share.Consumer).ConfigureAwait(false);
                });
    }

    private Command Reset()
    {
        FlagOption<TopicPosition?> to = Flag.Value(
            "to", TopicWords.Positions, "the next message to consume", TopicCommandParts.PositionOf("-to"), null, null)
            .WithoutVariable().AsRequired();
        FlagOption<int?> partition = TopicCommandParts.PartitionFlag("only this partition (default: all)");
        return new Command(
            "reset", "Sets the offsets of a consumer, and creates it if it is missing. Stop its processes first.")
        {
            _topic, _name,
        }
            .Does(
                context, [to, partition],
                [
                    new("Client consumer reset orders billing -to start", "consume again what is kept"),
                    new("Client consumer reset orders billing -to 42 -partition 3", "one partition"),
                ],
                async (parsed, topics) =>
                {
                    TopicClient topic = topics.Topic(parsed.GetRequiredValue(_topic));
                    string name = NameOf(parsed);
                    bool isNew = await topics.FindConsumerAsync(topic.Name, name).ConfigureAwait(false) is null;
                    await topic.ResetConsumerAsync(name, parsed.GetValue(to)!, parsed.GetValue(partition), topics.Stop)
                        .ConfigureAwait(false);
                    if (isNew)
                        topics.NoteNewConsumer(topic.Name, name);
                    return await topics.ListConsumersAsync(topic.Name, name).ConfigureAwait(false);
                });
    }

    private Command Delete() =>
        new Command("delete", "Deletes a consumer with its offsets. Stop its processes first.") { _topic, _name }.Does(
            context, [], [new("Client consumer delete orders billing", "also succeeds if it does not exist")],
            async (parsed, topics) =>
            {
                TopicClient topic = topics.Topic(parsed.GetRequiredValue(_topic));
                string name = NameOf(parsed);
                return topics.TellDeleted(
                    await topic.DeleteConsumerAsync(name, topics.Stop).ConfigureAwait(false), topic.Name, name);
            });

    private Command Replay()
    {
        FlagOption<bool> all = Flag.Switch("all", "publish to TOPIC although its other consumers get the messages too")
            .WithoutVariable();
        FlagOption<string?> to = TopicFlag("to", "publish to this topic (default: TOPIC)");
        FlagOption<string?> source =
            TopicFlag("dead-letters", "the topic of the letters (default: a work queue's own, or {TOPIC}.NAME.dead)");
        return new Command("replay", "Publishes the dead letters of a consumer to its topic again, each of them once.")
        {
            _topic, _name,
        }
            .Does(
                context, [all, to, source],
                [
                    new("Client consumer replay orders kitchen", "after the cause is fixed"),
                    new("Client consumer replay orders kitchen -to '{orders}.retry'", "spare the other consumers"),
                ],
                (parsed, topics) =>
                    new DeadLetterReplay(topics, topics.Topic(parsed.GetRequiredValue(_topic)).Name, NameOf(parsed))
                    {
                        Source = parsed.GetValue(source),
                        Target = parsed.GetValue(to),
                        ReachesAllConsumers = parsed.GetValue(all),
                    }.RunAsync());
    }

    private static FlagOption<string?> TopicFlag(string name, string help) =>
        Flag.Value<string?>(name, "TOPIC", help, text => TopicWords.Name("topic", text), null, null).WithoutVariable();

    private string NameOf(ParseResult parsed) => TopicWords.Name("consumer", parsed.GetRequiredValue(_name));
}
