using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Client.Topics;

/// <summary><c>consumer</c>.</summary>
internal sealed class ConsumerCommands(CommandContext context)
{
    private readonly Argument<string> _topic = TopicCommandParts.TopicArgument();
    private readonly Argument<string> _name = new("NAME") { Description = "name of the consumer" };

    public Command Create()
    {
        var jobs = new JobCommands(context);
        return new("consumer", "Shows, changes and pauses consumers; lists, retries, gives up and replays their jobs.")
        {
            List().AlsoCalled("ls", "show", "describe"), Set(), Reset(), Delete(), jobs.Pause(), jobs.Resume(),
            jobs.List(), jobs.Retry(), jobs.GiveUp(), jobs.Replay(), jobs.Discard(), jobs.Purge(),
        };
    }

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
        FlagOption<bool> shared = Flag.Switch("shared", "make it a work queue, and create it if it is missing")
            .WithoutVariable();
        FlagOption<bool> ordered = Flag.Switch("ordered", "make a work queue an ordered consumer again")
            .WithoutVariable();
        FlagOption<bool> byKey = Flag.Switch(
            "order-by-key", "as -shared, and the queue runs one job of each key at a time, the oldest first")
            .WithoutVariable();
        FlagOption<bool> notByKey =
            Flag.Switch("no-order-by-key", "let such a queue run its jobs in any order again").WithoutVariable();
        FlagOption<bool> fifo = Flag.Switch(
            "fifo", "as -shared, and the queue runs one job of each partition at a time, the oldest first")
            .WithoutVariable();
        FlagOption<bool> noFifo = Flag.Switch("no-fifo", "let a FIFO queue run its jobs in any order again")
            .WithoutVariable();
        FlagOption<int?> jobsPerKey = Flag.Value<int?>(
            "jobs-per-key", "N", "let a queue with order by key run so many jobs of a key at once, in no order; 1 "
                + "restores the order",
            text => Flag.ParseInteger("jobs-per-key", text, 1, JobRules.CountMax), null, null).WithoutVariable();
        (FlagOption<bool> Flag, Kind Kind)[] kinds =
        [
            (shared, Kind.Share), (ordered, Kind.Unshare), (byKey, Kind.ShareByKey), (notByKey, Kind.EndByKey),
            (fifo, Kind.ShareFifo), (noFifo, Kind.EndFifo),
        ];
        return new Command(
            "set", "Makes a consumer a shared or an ordered one, which continues at its offsets. "
                + "Stop its processes first. A work queue can change its order while it runs.")
        {
            _topic, _name,
        }
            .Does(
                context, [.. kinds.Select(one => one.Flag), jobsPerKey],
                [
                    new("Client consumer set jobs mail -shared", "from now on the topic keeps its unfinished jobs"),
                    new("Client consumer set payments ledger -order-by-key", "the jobs of each key run in order"),
                    new("Client consumer set events deliver -jobs-per-key 4", "each key is a tenant"),
                ],
                async (parsed, topics) =>
                {
                    Kind[] named = [.. kinds.Where(one => parsed.GetValue(one.Flag)).Select(one => one.Kind)];
                    int? count = parsed.GetValue(jobsPerKey);
                    Kind kind = named is [] && count is not null ? Kind.ShareByKey : KindToSet(named);
                    if (count is not null && kind != Kind.ShareByKey)
                        throw ChorusException.Usage("-jobs-per-key needs order by key", "Pass -order-by-key with it");
                    var share = new TopicStep
                    {
                        Kind = kind,
                        Topic = topics.Topic(parsed.GetRequiredValue(_topic)).Name,
                        Consumer = NameOf(parsed),
                        Converts = named.Length > 0,
                    };
                    bool isNew = await topics.FindConsumerAsync(share.Topic, share.Consumer).ConfigureAwait(false)
                        is null;
                    if (isNew && kind.IsShare())
                        await topics.NoteOmittedJobsAsync(share.Topic, share.Consumer).ConfigureAwait(false);
                    await topics.Cluster.Topics.ApplyAsync(share, topics.Stop).ConfigureAwait(false);
                    if (count is not null)
                    {
                        var limit = new TopicStep(share) { Kind = Kind.SetJobsPerKey, Count = (uint)count };
                        await topics.Cluster.Topics.ApplyAsync(limit, topics.Stop).ConfigureAwait(false);
                    }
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
                    ConsumerDescription? old = await topics.FindConsumerAsync(topic.Name, name).ConfigureAwait(false);
                    if (old is null && parsed.GetValue(to) == TopicPosition.Beginning)
                        await NoteOmittedAsync(topics, topic, name).ConfigureAwait(false);
                    await topic.ResetConsumerAsync(name, parsed.GetValue(to)!, parsed.GetValue(partition), topics.Stop)
                        .ConfigureAwait(false);
                    if (old is null)
                        topics.NoteNewConsumer(topic.Name, name);
                    else
                        await NoteSkippedAsync(topics, topic.Name, old).ConfigureAwait(false);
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

    // -shared may accompany the flags of an order, which imply it.
    private static Kind KindToSet(Kind[] named) => named switch
    {
        [var only] => only,
        [Kind.Share, not Kind.Unshare and var order] => order,
        _ => throw ChorusException.Usage(
            "name one kind of consumer", "Pass -shared, -ordered, -order-by-key, -fifo, -no-order-by-key or -no-fifo"),
    };

    // With -history, a reset to the start reaches the Loggers, and omits nothing.
    private static async Task NoteOmittedAsync(TopicOperations topics, TopicClient topic, string consumer)
    {
        var reading = new TopicReading(topic.Requests, topic.Name, new ReadOptions());
        if (await topics.DescribeOmittedAsync(topic.Name, consumer).ConfigureAwait(false) is { } omitted
            && !await reading.HasHistoryAsync(topics.Stop).ConfigureAwait(false))
            topics.NoteOmitted(topic.Name, consumer, omitted);
    }

    private static async Task NoteSkippedAsync(TopicOperations topics, string topic, ConsumerDescription old)
    {
        if (await topics.FindConsumerAsync(topic, old.Name).ConfigureAwait(false) is not { } now)
            return;
        foreach ((int partition, (long before, long after)) in old.Offsets.Zip(now.Offsets).Index())
        {
            long skipped = Math.Min(after - before, old.Lags[partition]);
            if (skipped <= 0)
                continue;
            // Which jobs between the two offsets were finished is not known here.
            string most = old.Jobs is not null && now.Lags[partition] > 0 ? "up to " : "";
            string count = Plural.Grouped(skipped, old.Jobs is null ? "message" : "unfinished job");
            topics.Warn($"note: skipped {most}{count} of partition {partition}, from offset {before} on");
        }
    }

    private string NameOf(ParseResult parsed) => TopicWords.Name("consumer", parsed.GetRequiredValue(_name));
}
