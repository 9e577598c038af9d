using System.Globalization;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The indexes (After, Last] of one log.</summary>
internal sealed record PastRange(PastSources Log, ulong After, ulong Last);

/// <summary>The keys that a question is about: one, or all that begin with these bytes.</summary>
internal sealed record PastKeys(byte[] Bytes, bool IsExact)
{
    /// <summary>See <see cref="PastQuery.WithoutIncrements"/>.</summary>
    public bool WithoutIncrements { get; init; }
}

/// <summary>
/// Reads the changes in fixed ranges of one or more logs, merged by time. A move never lets time go back for its keys,
/// so the changes of each key keep their order. One reading at a time.
/// </summary>
internal sealed class PastChanges(PastKeys keys, IEnumerable<PastRange> ranges, bool isNewestFirst)
{
    private readonly Stream[] _streams = [.. ranges.Select(range => new Stream(range))];

    /// <summary>Improves the failure of one log by what is known of the others.</summary>
    public Func<PastException, Task<PastException>> Explain { get; init; } = Task.FromResult;

    /// <summary>Whether a part of the ranges is left. It may have no changes.</summary>
    public bool HasMore => Array.Exists(_streams, stream => !stream.IsDone);

    /// <summary>What is left of each range.</summary>
    public IEnumerable<PastRange> Left => _streams.Select(one => new PastRange(one.Log, one.After, one.Last));

    /// <summary>The same as text, for <see cref="TryParseCursor"/>.</summary>
    public string Cursor => (isNewestFirst ? "n" : "o") + string.Concat(Left.Select(
        one => string.Create(CultureInfo.InvariantCulture, $"_{one.Log.ClusterId:N}.{one.After}.{one.Last}")));

    /// <summary>Reads a cursor; false if the text is none.</summary>
    public static bool TryParseCursor(
        string text, out bool isNewestFirst, out Dictionary<Guid, (ulong After, ulong Last)> ranges)
    {
        string[] parts = text.Split('_');
        (isNewestFirst, ranges) = (parts[0] == "n", []);
        foreach (string part in parts.Skip(1))
        {
            if (part.Split('.') is not [var id, var after, var last] || !Guid.TryParseExact(id, "N", out Guid cluster)
                || !long.TryParse(after, NumberStyles.None, CultureInfo.InvariantCulture, out long afterIndex)
                || !long.TryParse(last, NumberStyles.None, CultureInfo.InvariantCulture, out long lastIndex))
                return false;
            ranges[cluster] = ((ulong)afterIndex, (ulong)lastIndex);
        }
        return parts[0] is "n" or "o" && ranges.Count > 0;
    }

    /// <summary>
    /// Reads at most one page of each log, and returns the next changes: up to the limit, and the rest of their
    /// transaction. There may be none although <see cref="HasMore"/>.
    /// </summary>
    /// <param name="limit">1 or more.</param>
    /// <param name="takesUnknown">Whether a write with an unknown outcome is returned instead of thrown.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="PastException">The next change is not known.</exception>
    public async ValueTask<List<PastChange>> NextAsync(int limit, bool takesUnknown, CancellationToken cancellation)
    {
        foreach (Stream stream in _streams.Where(one => !one.IsDone && one.Commands.Count == 0))
            await FillAsync(stream, limit, cancellation).ConfigureAwait(false);
        List<PastChange> changes = [];
        while (changes.Count < limit && FindNext() is { } stream)
        {
            ChangedCommand command = stream.Commands.Peek();
            if (command.OutcomeUnknown && !takesUnknown)
                return changes.Count > 0 ? changes : throw stream.ChangeOf(command, 0).ToUnknownOutcome();
            for (int i = 0; i < command.Keys.Count; i++)
                changes.Add(stream.ChangeOf(command, isNewestFirst ? command.Keys.Count - 1 - i : i));
            stream.Take(isNewestFirst);
        }
        return changes;
    }

    private async ValueTask FillAsync(Stream stream, int limit, CancellationToken cancellation)
    {
        var query = new PastQuery
        {
            Exact = keys.IsExact,
            WithoutIncrements = keys.WithoutIncrements,
            AfterIndex = stream.After,
            LastIndex = stream.Last,
            NewestFirst = isNewestFirst,
            Limit = (uint)limit,
        };
        try
        {
            stream.Fill(await stream.Log.AskAsync(keys.Bytes, query, cancellation).ConfigureAwait(false));
        }
        catch (PastException failure)
        {
            throw await Explain(failure).ConfigureAwait(false);
        }
    }

    // Null if a log must be read further before the next command is known.
    private Stream? FindNext()
    {
        Stream? next = null;
        foreach (Stream stream in _streams)
        {
            if (stream.IsDone)
                continue;
            if (stream.Commands.Count == 0)
                return null;
            if (next is null || stream.Order.CompareTo(next.Order) < 0 != isNewestFirst)
                next = stream;
        }
        return next;
    }

    // Invariant: (After, Last] is what has not been taken out, including the commands in the queue.
    private sealed class Stream(PastRange range)
    {
        private PastPage _page = new();

        public PastSources Log => range.Log;

        public ulong After { get; private set; } = range.After;

        public ulong Last { get; private set; } = range.Last;

        public Queue<ChangedCommand> Commands { get; private set; } = [];

        public bool IsDone => After >= Last;

        public (long TimeMicros, ulong Epoch) Order => (Commands.Peek().TimeMicros, Commands.Peek().Epoch);

        public PastChange ChangeOf(ChangedCommand command, int number) =>
            new(command, command.Keys[number], Log.Group?.Name);

        public void Fill(PastPage page)
        {
            (_page, Commands) = (page, new Queue<ChangedCommand>(page.Commands));
            if (Commands.Count == 0)
                (After, Last) = (page.AfterIndex, page.LastIndex);
        }

        public void Take(bool isNewestFirst)
        {
            ulong index = Commands.Dequeue().Index;
            if (Commands.Count == 0)
                (After, Last) = (_page.AfterIndex, _page.LastIndex);
            else if (isNewestFirst)
                Last = index - 1;
            else
                After = index;
        }
    }
}
