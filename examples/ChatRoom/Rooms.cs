using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;

namespace Chorus.Examples.ChatRoom;

/// <summary>What somebody said. The index is its place in the log, and the same for everybody.</summary>
internal sealed record Line(ulong Index, DateTimeOffset Time, string Nick, string Text)
{
    /// <summary>Where a listener continues after it; null for a notice of the chat itself.</summary>
    public FeedCursor? Cursor { get; init; }

    public static Line Notice(string text) => new(0, DateTimeOffset.UtcNow, "*", text);
}

/// <summary>
/// Rooms on a replicated log. To say something is to set the key of the room; to listen is to follow the changes of
/// that key. So everybody gets every line once and in the same order, also those that were said before they came.
/// </summary>
internal sealed class Rooms(string servers) : IAsyncDisposable
{
    private readonly KvClient _kv = new(servers);
    private readonly KeyChangeLog _log = new(servers);

    /// <summary>Says a line. The client's session takes care that it is said once, whoever leads.</summary>
    /// <returns>Null, or why nobody hears it.</returns>
    public async Task<string?> SayAsync(string room, string nick, string text, CancellationToken stop)
    {
        byte[] line = JsonSerializer.SerializeToUtf8Bytes(new Said(nick, text));
        ClientResult result = await _kv.SetAsync(KeyOf(room), line, stop);
        return result.IsOk ? null : $"{result.Message}. {result.Cure}";
    }

    /// <summary>Listens in a room, from an index of the log on: 0 begins with all that is still kept.</summary>
    public IAsyncEnumerable<Line> ListenAsync(string room, ulong from, CancellationToken stop) =>
        ListenAsync(room, from, null, stop);

    /// <summary>The same, but after a cursor if there is one. Unlike an index, it names its log.</summary>
    public async IAsyncEnumerable<Line> ListenAsync(
        string room, ulong from, FeedCursor? cursor, [EnumeratorCancellation] CancellationToken stop)
    {
        byte[] key = KeyOf(room);
        string? lastNotice = null;
        while (true)
        {
            await using IAsyncEnumerator<KeyChange> changes =
                (cursor is null ? _log.ReadFromAsync(from, stop) : _log.ReadAsync(cursor, stop))
                .GetAsyncEnumerator(stop);
            Exception? failure;
            while ((failure = await TryMoveNextAsync(changes)) is null)
            {
                KeyChange change = changes.Current;
                (cursor, lastNotice) = (change.Cursor, null);
                if (change.Key.Span.SequenceEqual(key) && Read(change.Value.Span) is { } said)
                    yield return new Line(change.Index, change.Time, said.Nick, said.Text) { Cursor = cursor };
            }
            (from, cursor, string? notice) = failure switch
            {
                // Clusters forget old history; the chat begins where theirs does.
                HistoryGapException gap => (gap.KeptFrom, null, null),
                ChangesUnavailableException { Gap: { } gap } => (gap.KeptFrom, null, "older lines are unavailable"),
                // Another program's conditional write, never a line.
                UnknownOutcomeException unknown => (from, unknown.Change.Cursor, null),
                WrongClusterException => (0, null, "the cluster was restored or replaced; these are its lines"),
                _ => (from, cursor, failure.Message),
            };
            if (notice is not null && notice != lastNotice)
                yield return Line.Notice(lastNotice = notice);
            if (failure is UnknownCommandException)
                await Task.Delay(Timeout.Infinite, stop);
        }
    }

    public ValueTask DisposeAsync() => _kv.DisposeAsync();

    private static async Task<Exception?> TryMoveNextAsync(IAsyncEnumerator<KeyChange> changes)
    {
        try
        {
            await changes.MoveNextAsync();
            return null;
        }
        catch (Exception error) when (error is HistoryGapException or UnknownOutcomeException or WrongClusterException
            or ChangesUnavailableException or UnknownCommandException)
        {
            return error;
        }
    }

    private static byte[] KeyOf(string room) => Encoding.UTF8.GetBytes("chat/" + room);

    // Other programs may have written there, too.
    private static Said? Read(ReadOnlySpan<byte> value)
    {
        try
        {
            return JsonSerializer.Deserialize<Said>(value) is { Nick: not null, Text: not null } said ? said : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    private sealed record Said(string Nick, string Text);
}
