using System.Runtime.CompilerServices;
using Chorus.Common.Client;

namespace Chorus.Examples.ChatRoom;

/// <summary>A line of a room. The index is its offset in the room's topic.</summary>
internal sealed record Line(long Index, DateTimeOffset Time, string Nick, string Text)
{
    /// <summary>The id of the topic; 0 for a notice of the chat itself.</summary>
    public ulong TopicId { get; init; }

    public static Line Notice(string text) => new(0, DateTimeOffset.UtcNow, "*", text);
}

/// <summary>
/// Each room is a topic. So each listener gets every line once and in the same order, also those of the last week.
/// </summary>
internal sealed class Rooms(string servers) : IAsyncDisposable
{
    private const int NameLengthMax = 195;

    private readonly KeyValueStore _store = new(servers);

    /// <summary>Says a line, once, whichever replica leads.</summary>
    /// <returns>Null, or why it may not be heard.</returns>
    public async Task<string?> SayAsync(string room, string nick, string text, CancellationToken stop)
    {
        try
        {
            await TopicOf(room).PublishAsync(text, new PublishOptions { Key = nick }, stop);
            return null;
        }
        catch (ChorusClientException error)
        {
            return error.Message;
        }
    }

    /// <summary>Listens in a room. After a failure it gives a notice, and continues after the last line.</summary>
    public async IAsyncEnumerable<Line> ListenAsync(
        string room, TopicPosition from, [EnumeratorCancellation] CancellationToken stop)
    {
        // Old lines are trimmed; the chat begins where the topic does.
        var options = new ReadOptions { Partition = 0, OnGap = _ => { } };
        for (string? lastNotice = null; ; await Task.Delay(TimeSpan.FromSeconds(1), stop))
        {
            await using IAsyncEnumerator<ReceivedMessage<byte[]>> messages =
                TopicOf(room).ReadAsync<byte[]>(from, options, stop).GetAsyncEnumerator(stop);
            ChorusClientException? failure;
            while ((failure = await TryMoveNextAsync(messages)) is null)
            {
                ReceivedMessage<byte[]> message = messages.Current;
                (from, lastNotice) = (TopicPosition.At(message.TopicId, [message.Offset + 1]), null);
                string text = System.Text.Encoding.UTF8.GetString(message.Data.GetValueOrDefault().Span);
                yield return new Line(message.Offset, message.Published, message.Key ?? "?", text)
                {
                    TopicId = message.TopicId,
                };
            }
            if (failure is TopicException { Error: TopicError.NoTopic or TopicError.WrongOffset })
                from = TopicPosition.Beginning;
            if (failure.Message != lastNotice)
                yield return Line.Notice(lastNotice = failure.Message);
        }
    }

    public ValueTask DisposeAsync() => _store.DisposeAsync();

    private static async Task<ChorusClientException?> TryMoveNextAsync<T>(IAsyncEnumerator<T> messages)
    {
        try
        {
            await messages.MoveNextAsync();
            return null;
        }
        catch (ChorusClientException error)
        {
            return error;
        }
    }

    // The name of a room may have any characters, and that of a topic only some.
    private TopicClient TopicOf(string room)
    {
        string name = Uri.EscapeDataString(room).Replace("~", "%7E").Replace('%', ':');
        return _store.Topic("chat/" + name[..Math.Min(name.Length, NameLengthMax)]);
    }
}
