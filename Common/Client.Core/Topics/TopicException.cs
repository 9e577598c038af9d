using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Why an operation on a topic was refused.</summary>
public enum TopicError
{
    /// <summary>Another reason, which a newer server may give.</summary>
    Other,

    /// <summary>The topic does not exist, or was deleted or restored since it was first used.</summary>
    NoTopic,

    /// <summary>The topic has no such partition.</summary>
    NoPartition,

    /// <summary>The topic has no such consumer.</summary>
    NoConsumer,

    /// <summary>There are too many topics, partitions, consumers or members.</summary>
    Limit,

    /// <summary>The topic is full of messages that are not consumed yet.</summary>
    Full,

    /// <summary>An offset is not the expected one, or lies after the end.</summary>
    WrongOffset,

    /// <summary>An earlier message of the producer has failed, and this one would have overtaken it.</summary>
    OutOfOrder,

    /// <summary>The consumer has running members.</summary>
    Fenced,

    /// <summary>No server could deliver the next messages for a while.</summary>
    Unavailable,

    /// <summary>The next messages are no longer kept: see <see cref="TopicGapException"/>.</summary>
    Gap,

    /// <summary>The consumer is a shared one, and was used as an ordered one, or the reverse.</summary>
    WrongKind,

    /// <summary>The job that was named is finished, or not in the state that the operation needs.</summary>
    NoJob,

    /// <summary>The topic is compacted, and a message has no key.</summary>
    NoKey,

    /// <summary>A compacted topic cannot be a work queue, or keep messages until they are consumed.</summary>
    Compacted,
}

/// <summary>An operation on a topic was refused, and has changed nothing.</summary>
public class TopicException : ChorusClientException
{
    /// <summary>Makes a refusal.</summary>
    /// <param name="error">Why.</param>
    /// <param name="message">The cause, and what to do about it.</param>
    public TopicException(TopicError error, string message)
        : this(error, message, null)
    {
    }

    internal TopicException(TopicError error, string message, Exception? inner)
        : base(message, inner) => Error = error;

    /// <summary>Why it was refused.</summary>
    public TopicError Error { get; }

    /// <summary>The topic of the step that was refused; null if it is not known.</summary>
    internal string? Topic { get; private init; }

    internal static TopicException Unavailable(string cause) => new(TopicError.Unavailable, cause);

    internal static TopicException Of(TopicReply reply, string? topic = null) => new(
        Enum.TryParse(reply.Failure.ToString(), out TopicError error) && Enum.IsDefined(error)
            && Enum.IsDefined(reply.Failure) ? error : TopicError.Other,
        reply.Message)
    {
        Topic = topic,
    };
}

/// <summary>Messages that a reader has not seen were trimmed, and no Logger has delivered them.</summary>
/// <param name="topic">The topic.</param>
/// <param name="partition">The partition.</param>
/// <param name="from">The first offset that is missing.</param>
/// <param name="until">The next offset that can be read.</param>
/// <param name="remark">Added to the message.</param>
public sealed class TopicGapException(string topic, int partition, long from, long until, string remark = "")
    : TopicException(
        TopicError.Gap,
        $"the messages {from} to {until - 1} of partition {partition} of topic {topic} are no longer kept{remark}")
{
    /// <summary>The partition.</summary>
    public int Partition => partition;

    /// <summary>The first offset that is missing.</summary>
    public long From => from;

    /// <summary>The next offset that can be read.</summary>
    public long Until => until;

    /// <summary>Whether the messages may still exist. See <see cref="ReadOptions.IsHistoryOptional"/>.</summary>
    public bool IsLoggerUnavailable { get; internal init; }
}
