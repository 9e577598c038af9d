using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>Where a dead letter has failed.</summary>
internal sealed record LetterOrigin(string Topic, string Consumer, uint Partition);

/// <summary>The topic for the messages that a hosted consumer has given up.</summary>
internal static class DeadLetters
{
    private const int CauseLengthMax = 2_000;

    // The tag and the length of a message in its batch.
    private const int FramingBytesMax = 4;

    // In the order in which they end the headers of a letter.
    private static readonly string[] HeaderNames =
        ["chorus-error", "chorus-topic", "chorus-consumer", "chorus-partition", "chorus-offset"];

    // Retention must not drop what nobody has looked at. A full topic stalls the consumer, which reports that.
    private static readonly TopicOptions Settings = new() { Age = TimeSpan.Zero, UntilConsumed = true };

    /// <summary>A name in the slot of the topic.</summary>
    public static string DefaultNameOf(string topic, string consumer) =>
        $"{(topic.Contains('{') ? topic : $"{{{topic}}}")}.{consumer}.dead";

    /// <summary>Checks the name that was given, or the default.</summary>
    public static string NameOf(string topic, string consumer, string? given)
    {
        string name = given ?? DefaultNameOf(topic, consumer);
        string? error = name == topic ? "it is the topic itself" : TopicRules.CheckName("topic", name);
        return error is null ? name : throw new ArgumentException($"set a valid DeadLetterTopic: {error}");
    }

    /// <summary>Throws at the start what would otherwise end the consumer at its first dead letter.</summary>
    public static async ValueTask CheckAsync(ConsumerContext context)
    {
        (string topic, string name) = (context.Topic.Name, context.Options.DeadLetterTopic!);
        try
        {
            await context.Requests.PollAsync(name, context.Stopping).ConfigureAwait(false);
        }
        catch (ClientException error) when (error.Result is { IsDenied: true, IsKeyFault: false })
        {
            throw new InvalidOperationException(
                $"it may not use {name}; set a DeadLetterTopic that its key allows. {error.Message}");
        }
        if (AreInDifferentSlots(context.Requests.Client, name, topic))
            throw new InvalidOperationException($"its DeadLetterTopic {name} needs the same {{tag}} as {topic}");
    }

    /// <summary>Publishes a message with the cause of its failure, and commits it, in one record.</summary>
    public static async Task CommitAsync(
        ConsumerContext context, StoredMessage stored, Exception error, OwnedPartition partition)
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
        CommitOutcome outcome = await RunningMember
            .CommitAsync(partition, (ulong)stored.Offset + 1, new CommitEffects(null, publishes), context.Aborted)
            .ConfigureAwait(false);
        if (outcome == CommitOutcome.Committed)
            context.Health.GaveUp(stored, name, error);
    }

    /// <summary>Removes the headers of a dead letter from a message.</summary>
    /// <returns>Where it has failed; null if it has no such headers.</returns>
    public static LetterOrigin? TakeOrigin(TopicMessage letter)
    {
        TopicHeader[] last = [.. letter.Headers.TakeLast(HeaderNames.Length)];
        if (!last.Select(header => header.Name.ToStringUtf8()).SequenceEqual(HeaderNames)
            || !uint.TryParse(last[3].Value.Span, out uint partition))
            return null;
        for (int i = 0; i < last.Length; i++)
            letter.Headers.RemoveAt(letter.Headers.Count - 1);
        return new LetterOrigin(last[1].Value.ToStringUtf8(), last[2].Value.ToStringUtf8(), partition);
    }

    /// <summary>Whether the first message has only the headers for which the second one had no room.</summary>
    public static bool AreSplit(StoredMessage first, StoredMessage second) =>
        first.Offset + 1 == second.Offset && first.TimeMicros == second.TimeMicros
        && first.Field(TopicMessage.ValueFieldNumber) is null && first.Field(TopicMessage.KeyFieldNumber) is null
        && first.Bytes.Length + second.Bytes.Length > TopicLimits.BatchBytesMax - FramingBytesMax;

    /// <summary>Whether one record cannot write to both topics, because the store is sharded.</summary>
    public static bool AreInDifferentSlots(ICommandClient client, string one, string other) =>
        client is RoutedClient { IsSharded: true } && SlotOf(one) != SlotOf(other);

    private static int SlotOf(string topic) => ShardSlots.Of(Encoding.UTF8.GetBytes(topic));

    // A message that has no room for more headers stays as it is, and follows one that has only those.
    private static TopicMessage[] LettersOf(ConsumerContext context, StoredMessage stored, Exception error)
    {
        string cause = $"{error.GetType().Name}: {error.Message}"
            + (error.InnerException is { } inner ? $" ({inner.Message})" : "");
        string[] values =
        [
            cause[..Math.Min(cause.Length, CauseLengthMax)], context.Topic.Name, context.Name, $"{stored.Partition}",
            $"{stored.Offset}",
        ];
        TopicHeader[] headers = [.. HeaderNames.Zip(values, PublishOptions.HeaderOf)];
        TopicMessage original = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        var letter = new TopicMessage(original) { Headers = { headers } };
        return new TopicMessages { Messages = { letter } }.CalculateSize() <= TopicLimits.BatchBytesMax
            ? [letter]
            : [new TopicMessage { Headers = { headers } }, original];
    }
}
