using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Client.Commands;

/// <summary>What a watch prints: changes on standard output, where it listens on standard error.</summary>
internal sealed class WatchOutput(Terminal terminal, Answer answer, KeyText text, IReadOnlyList<NodeStatus> nodes)
{
    private const int TextMax = 200;

    private string _feed = "";
    private ChangesUnavailableException? _outage;

    /// <summary>Why changes cannot be delivered at present; null if they can.</summary>
    public ChangesUnavailableException? Outage => Volatile.Read(ref _outage);

    /// <summary>Whether any feed has spoken.</summary>
    public bool HasHeard => _feed.Length > 0;

    /// <summary>Says where the watch listens, when that is another feed than before.</summary>
    public void Note(KeyWatch watch)
    {
        if (!watch.IsHeard || watch.Feed == _feed)
            return;
        string who = nodes
            .FirstOrDefault(node => node.Status!.FeedAddress == watch.Feed || node.Address == watch.Feed)?.Id
            ?? "another group";
        string role = watch.Role == FeedRole.Leader ? "the leader" : "a follower";
        terminal.Error.WriteLine(HasHeard
            ? $"listening to {who} at {watch.Feed}, {role}, from now on: changes in between may be missing"
            : $"listening to {who} at {watch.Feed}, {role}; a watch can miss changes");
        terminal.Error.Flush();
        _feed = watch.Feed;
    }

    /// <summary>Says when an outage begins, and when it ends (null). Any thread.</summary>
    public void Note(ChangesUnavailableException? outage)
    {
        if (Interlocked.Exchange(ref _outage, outage) != outage)
            Warn(outage is null ? "changes are available again" : $"{outage.Message}. The watch keeps trying");
    }

    /// <summary>Says where a later watch continues. In JSON each change says it.</summary>
    public void NoteEnd(FeedCursor cursor)
    {
        // A reader that has left has not seen all changes up to the cursor.
        if (!answer.IsJson && !StandardStreams.IsOutputClosed && terminal.OpenPipe() is not { IsClosed: true })
            Warn($"continue with -cursor {cursor}");
    }

    /// <summary>Prints a line to standard error.</summary>
    public void Warn(string line)
    {
        terminal.Error.WriteLine(line);
        terminal.Error.Flush();
    }

    /// <summary>Prints a change that came from the feed.</summary>
    public void Tell(KeyChange change) => answer.Tell(Line(change), () => Node(change));

    /// <summary>Prints the changes of one command. Only the last one has a cursor after the command.</summary>
    public void Tell(List<KeyChange> command, FeedCursor after)
    {
        for (int i = 0; i < command.Count; i++)
        {
            (KeyChange change, bool hasMore) = (command[i], i < command.Count - 1);
            answer.Tell(Line(change), () =>
            {
                JsonObject json = Node(change);
                json["cursor"] = (hasMore ? change.Cursor : after).ToString();
                if (hasMore)
                    json["more"] = true;
                return json;
            });
        }
    }

    private string Line(KeyChange change)
    {
        string head = $"{change.Index} {NameOf(change)} {Show(change.Key.Span)}";
        return change.Operation switch
        {
            Operation.Delete => head,
            Operation.Edit when change.Edit == KvEdit.Touch => head,
            Operation.Increment => string.Create(CultureInfo.InvariantCulture, $"{head} {change.Delta:+0;-0;0}"),
            _ => $"{head} {Show(change.Value.Span)}",
        };
    }

    private static string NameOf(KeyChange change) => change.Operation switch
    {
        Operation.Edit => change.Edit.ToString()!.ToLowerInvariant(),
        Operation.Delete when change.Edit == KvEdit.Expire => "expire",
        Operation.CompareAndSet => "compare-and-set",
        _ => change.Operation.ToString().ToLowerInvariant(),
    };

    // A line is a line, whatever somebody stored.
    private string Show(ReadOnlySpan<byte> bytes)
    {
        string all = text.Show(bytes[..Math.Min(bytes.Length, TextMax * 4)]);
        string shown = string.Concat(all.Take(TextMax).Select(letter => char.IsControl(letter) ? '\ufffd' : letter));
        return shown.Length < all.Length || bytes.Length > TextMax * 4
            ? string.Create(CultureInfo.InvariantCulture, $"{shown}... ({bytes.Length} bytes)") : shown;
    }

    private JsonObject Node(KeyChange change)
    {
        JsonObject json = new()
        {
            ["index"] = change.Index,
            ["term"] = change.Term,
            ["time"] = change.Time.ToString("yyyy-MM-ddTHH:mm:ss.ffffffZ", CultureInfo.InvariantCulture),
            ["operation"] = NameOf(change),
        };
        text.Add(json, "key", change.Key.Span);
        if (change.Operation == Operation.Increment)
            json["delta"] = change.Delta;
        else if (!change.IsDelete && change.Edit != KvEdit.Touch)
            text.Add(json, "value", change.Value.Span);
        if (change.Flags != 0)
            json["flags"] = change.Flags;
        if (change.Expires is { } expires)
            json["expires"] = expires.ToString("yyyy-MM-ddTHH:mm:ss.fffZ", CultureInfo.InvariantCulture);
        return json;
    }
}
