using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>What can be done with topics, the same on the command line and in the REPL.</summary>
/// <remarks>The methods throw the exceptions of the library: see <see cref="TopicErrors"/>.</remarks>
internal sealed record TopicOperations(
    Terminal Terminal, ClusterAccess Cluster, Answer Answer, KeyText Text, CancellationToken Stop)
{
    /// <summary>Says that a publish has created a topic, whose name may be mistyped.</summary>
    public static string CreatedNote(string topic) => $"note: created topic {topic} with the default settings";

    /// <summary>The client of a topic, whether or not it exists.</summary>
    public TopicClient Topic(string name) =>
        new(Cluster.Topics, TopicWords.Name("topic", name), JsonStateSerializer.Default);

    /// <summary>Describes a topic that must exist.</summary>
    public async Task<TopicDescription> DescribeAsync(string name) =>
        await Topic(name).DescribeAsync(Stop).ConfigureAwait(false)
            ?? throw new TopicException(TopicError.NoTopic, $"there is no topic {name}");

    /// <summary>Describes a consumer of a topic that must exist; null if there is none.</summary>
    public async Task<ConsumerDescription?> FindConsumerAsync(string topic, string consumer) =>
        (await DescribeAsync(topic).ConfigureAwait(false)).Consumers.FirstOrDefault(one => one.Name == consumer);

    /// <summary>Says that a command has created a consumer, whose name may be mistyped.</summary>
    public void NoteNewConsumer(string topic, string consumer) =>
        Warn($"note: created consumer {consumer} of topic {topic}");

    /// <summary>Says what a new ordered consumer leaves out.</summary>
    public void NoteOmitted(string topic, string consumer, string omitted) => Warn(
        $"note: new consumer {consumer} omits {omitted} that only a Logger has. To get them, delete it, and create it "
            + $"with Client subscribe {topic} -consumer {consumer} -from start");

    /// <summary>The same for a shared one, before it is created.</summary>
    public async Task NoteOmittedJobsAsync(string topic, string consumer)
    {
        if (await DescribeOmittedAsync(topic, consumer).ConfigureAwait(false) is { } omitted)
            Warn($"note: new consumer {consumer} omits {omitted} that only a Logger has, and that cannot be jobs");
    }

    /// <summary>What a consumer would omit if it began at the replicas' oldest message; null if it exists.</summary>
    public async Task<string?> DescribeOmittedAsync(string topic, string consumer) =>
        await Cluster.Topics.FindAsync(topic, false, Stop).ConfigureAwait(false) is { } found
            ? await new NewConsumer(Cluster.Topics, topic, consumer).DescribeOmittedAsync(found, Stop)
                .ConfigureAwait(false)
            : null;

    /// <summary>Publishes one message and prints its place, or sets a timer and prints its due time.</summary>
    public async Task<int> PublishAsync(TopicStep step)
    {
        bool isNew = await Cluster.Topics.FindAsync(step.Topic, false, Stop).ConfigureAwait(false) is null;
        TopicResult result = await Cluster.Topics.ApplyAsync(step, Stop).ConfigureAwait(false);
        if (isNew)
            Warn(CreatedNote(step.Topic));
        if (step.Kind.IsTimer())
        {
            Answer.Tell(TimerCommands.TextOf(step, result), () => TimerJson.Of(step, result));
            if (!Answer.IsJson)
                Array.ForEach(TimerCommands.NoteOnRuns(step, result), Warn);
            return ExitCodes.Ok;
        }
        return TellPublished(step, result);
    }

    /// <summary>Prints the place of a message.</summary>
    public int TellPublished(TopicStep step, TopicResult result)
    {
        Answer.Tell(
            result.Skipped > 0
                ? $"nothing was added: producer {KeyText.Printable(step.Producer)} has already published its message"
                : $"published to partition {result.Partition} at offset {result.Offset}",
            () =>
            {
                JsonObject node = TopicViews.Place(step.Topic, result);
                node["duplicate"] = result.Skipped > 0;
                return node;
            });
        return ExitCodes.Ok;
    }

    /// <summary>Prints the topics whose names begin with a prefix.</summary>
    public async Task<int> ListAsync(string prefix)
    {
        TopicDescription[] topics = await AllAsync(prefix).ConfigureAwait(false);
        return Print(() => TopicViews.Topics(topics), topics.Select(TopicViews.Node));
    }

    /// <summary>Prints a topic with its partitions and consumers.</summary>
    public async Task<int> ShowAsync(string name)
    {
        TopicDescription topic = await DescribeAsync(name).ConfigureAwait(false);
        return Print(() => TopicViews.Details(topic), [TopicViews.Node(topic)]);
    }

    /// <summary>Prints consumers.</summary>
    /// <param name="name">Their topic; null for all.</param>
    /// <param name="only">The one to print; null for all.</param>
    public async Task<int> ListConsumersAsync(string? name, string? only = null)
    {
        TopicDescription[] topics = name is null
            ? await AllAsync("").ConfigureAwait(false)
            : [await DescribeAsync(name).ConfigureAwait(false)];
        (TopicDescription Topic, ConsumerDescription Consumer)[] all =
        [
            .. from topic in topics
               from consumer in topic.Consumers
               where only is null || consumer.Name == only
               select (topic, consumer),
        ];
        if (only is not null && all.Length == 0)
        {
            throw ChorusException.Failed(
                "no_consumer", $"topic {name} has no consumer {only}", $"Client consumer list {name} shows all");
        }
        return Print(() => TopicViews.Consumers(all), all.Select(one => TopicViews.Node(one.Topic, one.Consumer)));
    }

    /// <summary>Prints the outcome of a deletion. Deleting what does not exist succeeds, as for keys.</summary>
    public int TellDeleted(bool existed, string topic, string? consumer = null)
    {
        var node = new JsonObject { ["topic"] = topic, ["existed"] = existed };
        if (consumer is not null)
            node["consumer"] = consumer;
        Answer.Tell(existed ? "OK" : $"OK (there was no such {(consumer is null ? "topic" : "consumer")})", () => node);
        return ExitCodes.Ok;
    }

    /// <summary>Prints a line to standard error.</summary>
    public void Warn(string line)
    {
        Terminal.Error.Write(KeyText.Printable(line) + "\n");
        Terminal.Error.Flush();
    }

    private async Task<TopicDescription[]> AllAsync(string prefix) =>
        [.. (await Cluster.Topics.ListAsync(prefix, Stop).ConfigureAwait(false)).Select(TopicDescription.Of)];

    /// <summary>Prints a table, or a line of JSON for each row.</summary>
    public int Print(Func<string> table, IEnumerable<JsonObject> nodes)
    {
        foreach (string line in Answer.IsJson ? nodes.Select(Answer.Line) : [table()])
            Terminal.Out.Write(line + "\n");
        Terminal.Out.Flush();
        return ExitCodes.Ok;
    }
}
