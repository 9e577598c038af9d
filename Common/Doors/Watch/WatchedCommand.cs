using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Protocol;
using Chorus.Web;

namespace Chorus.Doors;

/// <summary>The changes of one command as events. They are encoded once and shared by all streams.</summary>
/// <param name="cursor">The position after the command.</param>
/// <param name="events">One for each change.</param>
internal sealed class WatchedCommand(FeedCursor cursor, WatchEvent[] events)
{
    private const int ObjectBytes = 112;
    private const int PositionBytes = 40;

    public FeedCursor Cursor { get; } = cursor;

    /// <summary>Its place in its window: the log index, or a running number once the cursor spans groups.</summary>
    public ulong Index { get; set; } = cursor.Index.Value;

    /// <summary>The position after it in the log of its own group.</summary>
    public FeedCursor Own { get; init; } = cursor;

    public WatchEvent[] Events => events;

    /// <summary>The memory that it holds.</summary>
    public long Bytes { get; } = ObjectBytes + ((cursor.Others?.Length ?? 0) * PositionBytes)
        + events.Sum(one => (long)ObjectBytes + one.Key.Length + one.Data.Length);

    /// <summary>When it was read, as <see cref="Environment.TickCount64"/>.</summary>
    public long ReadAtMs { get; } = Environment.TickCount64;

    /// <summary>Whether the memory budget had room for it.</summary>
    public bool IsCharged { get; set; }

    /// <summary>The number of the last event whose key has the prefix; -1 if there is none.</summary>
    public int LastOf(ReadOnlySpan<byte> prefix)
    {
        int at = events.Length - 1;
        while (at >= 0 && !events[at].Key.Span.IsShownUnder(prefix))
            at--;
        return at;
    }
}

/// <summary>A server-sent event about a key.</summary>
/// <param name="Name">The event's name.</param>
/// <param name="Key">The key.</param>
/// <param name="Data">One line of JSON, with its line break.</param>
internal readonly record struct WatchEvent(string Name, ReadOnlyMemory<byte> Key, byte[] Data)
{
    /// <summary>The event of a change.</summary>
    public static WatchEvent Of(KeyChange change)
    {
        string name = change.Edit == KvEdit.Expire ? "expire"
            : change.IsDelete ? "delete"
            : change.Operation == KvCommand.Types.Operation.Edit ? change.Edit.ToString()!.ToLowerInvariant()
            : "set";
        return new WatchEvent(name, change.Key, KeyJson.Make(json =>
        {
            json.WriteStartObject();
            KeyJson.Write(json, "key", change.Key.Span);
            if (!change.IsDelete && change.Edit != KvEdit.Touch)
                KeyJson.Write(json, "value", change.Value.Span);
            json.WriteNumber("index", change.Index);
            json.WriteString("time", KeyJson.TimeOf(change.Time));
            if (change.Writer is { } writer)
                json.WriteString("writer", writer);
            if (change.Flags != 0)
                json.WriteNumber("flags", change.Flags);
            if (change.Expires is { } expires)
                json.WriteString("expires", KeyJson.TimeOf(expires));
            json.WriteEndObject();
        }));
    }

    /// <summary>The event of a key as it is stored.</summary>
    public static WatchEvent Of(KeyEntry entry) =>
        new("set", entry.Key, KeyJson.Make(json => KeyJson.WriteEntry(json, entry)));
}
