namespace Chorus.Common.Client;

/// <summary>The result of <see cref="TopicClient.ReadLastAsync"/>. Its cursors are those of the HTTP API.</summary>
/// <typeparam name="T">The type of the values.</typeparam>
public sealed class MessagePage<T>
{
    internal MessagePage(IReadOnlyList<ReceivedMessage<T>> messages, string? earlier, string cursor, TopicPosition end)
    {
        Messages = messages;
        Earlier = earlier;
        Cursor = cursor;
        End = end;
    }

    /// <summary>In the order of time, the oldest first.</summary>
    public IReadOnlyList<ReceivedMessage<T>> Messages { get; }

    /// <summary>The <c>before</c> of the next older page, which may be empty; null if nothing is left.</summary>
    public string? Earlier { get; }

    /// <summary>The <c>from</c> with which a subscription over HTTP continues after this page.</summary>
    public string Cursor { get; }

    /// <summary>Where <see cref="TopicClient.ReadAsync"/> continues after this page, with the same options.</summary>
    public TopicPosition End { get; }
}
