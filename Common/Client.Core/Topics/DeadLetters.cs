using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>Where and why a dead letter has failed.</summary>
internal sealed record LetterOrigin(
    string Topic, string Consumer, uint Partition, ulong Offset, string Cause, long? Attempts);

/// <summary>The form of the messages that a consumer has given up.</summary>
internal static class DeadLetters
{
    private const int CauseLengthMax = 2_000;

    // The tag and the length of a message in its batch.
    private const int FramingBytesMax = 4;

    // Stands before the others, because a replay looks for those at the end.
    private const string AttemptsHeader = "chorus-attempts";

    // In the order in which they end the headers of a letter.
    private static readonly string[] HeaderNames =
        ["chorus-error", "chorus-topic", "chorus-consumer", "chorus-partition", "chorus-offset"];

    /// <summary>Checks the name that was given, or the default.</summary>
    public static string NameOf(string topic, string consumer, string? given)
    {
        string name = given ?? JobRules.DeadLettersOf(topic, consumer);
        string? error = name == topic ? "it is the topic itself" : TopicRules.CheckName("topic", name);
        return error is null ? name : throw new ArgumentException($"set a valid DeadLetterTopic: {error}");
    }

    /// <summary>The header <c>chorus-error</c> for an exception.</summary>
    public static string CauseOf(Exception error) =>
        $"{error.GetType().Name}: {error.Message}" + (error.InnerException is { } inner ? $" ({inner.Message})" : "");

    /// <summary>Adds a stack trace to a cause, which is cut if a letter would have no room for the trace.</summary>
    public static string WithTrace(string cause, string trace)
    {
        int room = Math.Max(CauseLengthMax - trace.Length, CauseLengthMax / 2);
        return cause[..Math.Min(cause.Length, room)] + trace;
    }

    /// <summary>Removes the headers of a dead letter from a message.</summary>
    /// <returns>Where it has failed; null if it has no such headers.</returns>
    public static LetterOrigin? TakeOrigin(TopicMessage letter)
    {
        TopicHeader[] last = [.. letter.Headers.TakeLast(HeaderNames.Length)];
        if (!last.Select(header => header.Name.ToStringUtf8()).SequenceEqual(HeaderNames)
            || !uint.TryParse(last[3].Value.Span, out uint partition)
            || !ulong.TryParse(last[4].Value.Span, out ulong offset))
            return null;
        for (int i = 0; i < last.Length; i++)
            letter.Headers.RemoveAt(letter.Headers.Count - 1);
        long? attempts = null;
        if (letter.Headers is [.., var header] && header.Name.ToStringUtf8() == AttemptsHeader
            && long.TryParse(header.Value.Span, out long count))
        {
            attempts = count;
            letter.Headers.RemoveAt(letter.Headers.Count - 1);
        }
        string[] texts = [.. last.Select(one => one.Value.ToStringUtf8())];
        return new LetterOrigin(texts[1], texts[2], partition, offset, texts[0], attempts);
    }

    /// <summary>Whether the first message has only the headers for which the second one had no room.</summary>
    public static bool AreSplit(StoredMessage first, StoredMessage second) =>
        first.Offset + 1 == second.Offset && first.TimeMicros == second.TimeMicros
        && first.Field(TopicMessage.ValueFieldNumber) is null && first.Field(TopicMessage.KeyFieldNumber) is null
        && first.Bytes.Length + second.Bytes.Length > TopicLimits.BatchBytesMax - FramingBytesMax;

    /// <summary>Whether one record cannot write to both topics, because the store is sharded.</summary>
    public static bool AreInDifferentSlots(ICommandClient client, string one, string other) =>
        client is RoutedClient { IsSharded: true } && SlotOf(one) != SlotOf(other);

    /// <summary>The step that publishes a letter again, after <see cref="TakeOrigin"/>.</summary>
    /// <param name="target">The topic that gets it.</param>
    /// <param name="message">The letter.</param>
    /// <param name="origin">Where it has failed.</param>
    /// <param name="partitions">How many that topic has now.</param>
    public static TopicStep ReplayOf(string target, TopicMessage message, LetterOrigin? origin, int partitions)
    {
        var publish = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = target,
            Messages = new TopicMessages { Messages = { message } }.ToByteString(),
        };
        // A key chooses the partition anew, because the topic may have got more of them.
        if (!message.HasKey && target == origin?.Topic && origin.Partition < partitions)
            publish.Partition = origin.Partition;
        return publish;
    }

    /// <summary>The letter for a message. One that has no room for more headers follows one with only those.</summary>
    public static TopicMessage[] LettersOf(
        string topic, string consumer, StoredMessage stored, string cause, long? attempts)
    {
        string shortened = cause[..Math.Min(cause.Length, CauseLengthMax)];
        string[] values = [shortened, topic, consumer, $"{stored.Partition}", $"{stored.Offset}"];
        List<TopicHeader> headers = [.. HeaderNames.Zip(values, PublishOptions.HeaderOf)];
        if (attempts is not null)
            headers.Insert(0, PublishOptions.HeaderOf(AttemptsHeader, $"{attempts}"));
        TopicMessage original = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        var letter = new TopicMessage(original) { Headers = { headers } };
        return new TopicMessages { Messages = { letter } }.CalculateSize() <= TopicLimits.BatchBytesMax
            ? [letter]
            : [new TopicMessage { Headers = { headers } }, original];
    }

    private static int SlotOf(string topic) => ShardSlots.Of(Encoding.UTF8.GetBytes(topic));
}
