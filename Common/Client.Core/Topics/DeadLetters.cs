using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>Where a dead letter has failed.</summary>
internal sealed record LetterOrigin(string Topic, string Consumer, uint Partition);

/// <summary>The topic for the messages that a consumer has given up.</summary>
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

    /// <summary>Throws at the start what would otherwise hold a consumer up at its first dead letter.</summary>
    /// <param name="requests">The cluster.</param>
    /// <param name="topic">The consumer's topic.</param>
    /// <param name="name">Its dead-letter topic.</param>
    /// <param name="setting">What the user calls that.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public static async ValueTask CheckAsync(
        TopicRequests requests, string topic, string name, string setting, CancellationToken cancellation)
    {
        try
        {
            await requests.PollAsync(name, cancellation).ConfigureAwait(false);
        }
        catch (ClientException error) when (error.Result is { IsDenied: true, IsKeyFault: false })
        {
            throw new InvalidOperationException(
                $"it may not use {name}; set a {setting} that its key allows. {error.Message}");
        }
        if (AreInDifferentSlots(requests.Client, name, topic))
            throw new InvalidOperationException($"its {setting} {name} needs the same {{tag}} as {topic}");
    }

    /// <summary>The header <c>chorus-error</c> for an exception.</summary>
    public static string CauseOf(Exception error) =>
        $"{error.GetType().Name}: {error.Message}" + (error.InnerException is { } inner ? $" ({inner.Message})" : "");

    /// <summary>The same for a job that is handed out again after its last try.</summary>
    public static string CauseOfExhaustion(int tries) =>
        $"the job has had its {Plural.Grouped(tries, "attempt")}; its last worker has crashed, hung, or not said why";

    /// <summary>Creates a dead-letter topic, unless it exists.</summary>
    public static async ValueTask CreateAsync(TopicRequests requests, string name, CancellationToken cancellation)
    {
        if (await requests.PollAsync(name, cancellation).ConfigureAwait(false) is not null)
            return;
        var topic = new TopicClient(requests, name, JsonStateSerializer.Default);
        await topic.CreateAsync(Settings, cancellation).ConfigureAwait(false);
    }

    /// <summary>The steps that publish a message with the cause of its failure.</summary>
    /// <param name="name">The dead-letter topic.</param>
    /// <param name="topic">The topic of the message.</param>
    /// <param name="consumer">The consumer that gives it up.</param>
    /// <param name="stored">The message.</param>
    /// <param name="cause">Why.</param>
    public static TopicStep[] StepsOf(string name, string topic, string consumer, StoredMessage stored, string cause) =>
    [
        .. LettersOf(topic, consumer, stored, cause).Select(letter => new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = name,
            Partition = 0,
            KnowsPartitioner = letter.HasKey,
            Messages = new TopicMessages { Messages = { letter } }.ToByteString(),
        }),
    ];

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
    private static TopicMessage[] LettersOf(string topic, string consumer, StoredMessage stored, string cause)
    {
        string shortened = cause[..Math.Min(cause.Length, CauseLengthMax)];
        string[] values = [shortened, topic, consumer, $"{stored.Partition}", $"{stored.Offset}"];
        TopicHeader[] headers = [.. HeaderNames.Zip(values, PublishOptions.HeaderOf)];
        TopicMessage original = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        var letter = new TopicMessage(original) { Headers = { headers } };
        return new TopicMessages { Messages = { letter } }.CalculateSize() <= TopicLimits.BatchBytesMax
            ? [letter]
            : [new TopicMessage { Headers = { headers } }, original];
    }
}
