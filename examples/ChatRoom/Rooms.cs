using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Hosting;

namespace Chorus.Examples.ChatRoom;

/// <summary>What somebody said. The index is its place in the log, and the same for everybody.</summary>
internal sealed record Line(ulong Index, DateTimeOffset Time, string Nick, string Text);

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
    public async IAsyncEnumerable<Line> ListenAsync(
        string room, ulong from, [EnumeratorCancellation] CancellationToken stop)
    {
        byte[] key = KeyOf(room);
        while (true)
        {
            await using IAsyncEnumerator<KeyChange> changes = _log.ReadFromAsync(from, stop).GetAsyncEnumerator(stop);
            while (true)
            {
                try
                {
                    await changes.MoveNextAsync();
                }
                catch (HistoryGapException gap)
                {
                    // Clusters forget old history; the chat begins where theirs does.
                    from = gap.KeptFrom;
                    break;
                }
                catch (UnknownOutcomeException unknown)
                {
                    from = unknown.Change.Index + 1; // another program's conditional write, never a line
                    break;
                }
                KeyChange change = changes.Current;
                if (change.Key.Span.SequenceEqual(key) && Read(change.Value.Span) is { } said)
                    yield return new Line(change.Index, change.Time, said.Nick, said.Text);
            }
        }
    }

    public ValueTask DisposeAsync() => _kv.DisposeAsync();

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
