using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>The topic for the messages that a hosted consumer has given up.</summary>
internal static class DeadLetters
{
    private const int CauseLengthMax = 2_000;

    // Retention must not drop what nobody has looked at. A full topic stalls the consumer, which reports that.
    private static readonly TopicOptions Settings = new() { Age = TimeSpan.Zero, UntilConsumed = true };

    /// <summary>Checks the name that was given, or makes one in the slot of the topic.</summary>
    public static string NameOf(string topic, string consumer, string? given)
    {
        string name = given ?? $"{(topic.Contains('{') ? topic : $"{{{topic}}}")}.{consumer}.dead";
        string? error = name == topic ? "it is the topic itself" : TopicRules.CheckName("topic", name);
        return error is null ? name : throw new ArgumentException($"set a valid DeadLetterTopic: {error}");
    }

    /// <summary>Throws at the start what would otherwise end the consumer at its first dead letter.</summary>
    public static async Task CheckAsync(ConsumerContext context)
    {
        (string topic, string name) = (context.Topic.Name, context.Options.DeadLetterTopic!);
        try
        {
            await context.Requests.FindAsync(name, false, context.Stopping).ConfigureAwait(false);
        }
        catch (ClientException error) when (error.Result is { IsDenied: true, IsKeyFault: false })
        {
            throw new InvalidOperationException(
                $"it may not use {name}; set a DeadLetterTopic that its key allows. {error.Message}");
        }
        if (context.Requests.Client is RoutedClient { IsSharded: true } && SlotOf(name) != SlotOf(topic))
            throw new InvalidOperationException($"its DeadLetterTopic {name} needs the same {{tag}} as {topic}");
    }

    /// <summary>Publishes a message with the cause of its failure, and commits it, in one record.</summary>
    public static async Task CommitAsync(
        ConsumerContext context, StoredMessage stored, Exception error, PartitionCommits commits)
    {
        string name = context.Options.DeadLetterTopic!;
        var topic = new TopicClient(context.Requests, name, context.Topic.Serializer);
        await context.PersistAsync(() => topic.CreateAsync(Settings, context.Aborted), context.Aborted)
            .ConfigureAwait(false);
        TopicStep[] publishes = [.. LettersOf(context, stored, error).Select(letter => new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = name,
            Partition = 0,
            KnowsPartitioner = letter.HasKey,
            Messages = new TopicMessages { Messages = { letter } }.ToByteString(),
        })];
        if (await commits.CommitAsync((ulong)stored.Offset + 1, [], publishes).ConfigureAwait(false)
            == CommitOutcome.Committed)
            context.Health.GaveUp(stored, name, error);
    }

    private static int SlotOf(string topic) => ShardSlots.Of(Encoding.UTF8.GetBytes(topic));

    // A message that has no room for more headers stays as it is, and follows one that has only those.
    private static TopicMessage[] LettersOf(ConsumerContext context, StoredMessage stored, Exception error)
    {
        string cause = $"{error.GetType().Name}: {error.Message}"
            + (error.InnerException is { } inner ? $" ({inner.Message})" : "");
        TopicHeader[] headers =
        [
            PublishOptions.HeaderOf("chorus-error", cause[..Math.Min(cause.Length, CauseLengthMax)]),
            PublishOptions.HeaderOf("chorus-topic", context.Topic.Name),
            PublishOptions.HeaderOf("chorus-consumer", context.Name),
            PublishOptions.HeaderOf("chorus-partition", $"{stored.Partition}"),
            PublishOptions.HeaderOf("chorus-offset", $"{stored.Offset}"),
        ];
        TopicMessage original = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        var letter = new TopicMessage(original) { Headers = { headers } };
        return new TopicMessages { Messages = { letter } }.CalculateSize() <= TopicLimits.BatchBytesMax
            ? [letter]
            : [new TopicMessage { Headers = { headers } }, original];
    }
}
