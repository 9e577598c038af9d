using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Storage;

namespace Chorus.Doors;

/// <summary>
/// A stretch of the log as events, which one subscription fills and many streams read at their own pace. When it is
/// full it drops its oldest commands, after a grace time also those that streams still need. Those streams go on in
/// another window. Thread-safe.
/// </summary>
/// <remarks>
/// Two windows may merge the logs of a sharded store in different orders. So a reader with a cursor of several groups
/// begins before the first command that it lacks, and passes over those that it has.
/// </remarks>
/// <param name="origin">The position after which it begins.</param>
/// <param name="bytesMax">Its size; what a fetch under way brings comes on top.</param>
/// <param name="graceMs">For how long after it was read a command is kept for slow streams.</param>
/// <param name="budget">Pays for the commands.</param>
internal sealed class ChangeWindow(FeedCursor origin, long bytesMax, long graceMs, MemoryBudget budget)
{
    private const int BytesPerReadMax = 32 << 10;

    // So much is kept without the budget, so that streams go on while other buffers have taken all of it.
    private const long UnchargedBytesMax = 1 << 20;

    private readonly Lock _gate = new();
    private readonly List<WatchedCommand> _commands = [];
    private readonly HashSet<WatchReader> _readers = [];
    private readonly IdleReaders _idle = new();
    private readonly List<WatchReader> _found = [];
    private ulong _start = origin.Index.Value;
    private ulong _end = origin.Index.Value;
    private ulong _announced = origin.Index.Value;
    private FeedCursor _startCursor = origin;
    private FeedCursor _last = origin with { Chain = 0 };
    private long _bytes;
    private long _unchargedBytes;
    private Exception? _trouble;
    private bool _isClosed;

    /// <summary>The position after which it began.</summary>
    public FeedCursor Origin { get; } = origin;

    /// <summary>The index up to which the log has been read.</summary>
    public ulong End => Volatile.Read(ref _end);

    /// <summary>Called under the lock when a stream has moved while the window is full.</summary>
    public Action? Moved { get; set; }

    /// <summary>Whether it takes no more readers or commands.</summary>
    public bool IsClosed => Volatile.Read(ref _isClosed);

    /// <summary>Whether it has no readers.</summary>
    public bool IsEmpty
    {
        get
        {
            lock (_gate)
                return _readers.Count == 0;
        }
    }

    private bool IsFull => _bytes >= bytesMax || _unchargedBytes >= UnchargedBytesMax;

    /// <summary>Takes a reader, unless the window begins after its position.</summary>
    public bool TryAttach(WatchReader reader)
    {
        lock (_gate)
        {
            if (!Reaches(reader.Position))
                return false;
            if (reader.Cursor.Others is not null)
                reader.Given = _commands.FindLast(command => reader.Cursor.Covers(command.Cursor))?.Index ?? _start;
            reader.Written = reader.Given;
            return _readers.Add(reader);
        }
    }

    /// <summary>Whether a reader at this position could attach.</summary>
    public bool Reaches(FeedCursor position)
    {
        lock (_gate)
            return !_isClosed && position.Covers(_startCursor);
    }

    /// <summary>Whether it has been read as far as a position.</summary>
    public bool HasRead(FeedCursor position)
    {
        lock (_gate)
            return position.Others is null ? _end >= position.Index.Value : _last.Covers(position);
    }

    /// <summary>Lets a reader go.</summary>
    public void Detach(WatchReader reader)
    {
        lock (_gate)
        {
            EndIdling(reader);
            _readers.Remove(reader);
            budget.Release(reader.ChargedBytes);
            (reader.ChargedBytes, reader.GivenBytes) = (0, 0);
        }
    }

    /// <summary>
    /// Gives a reader its next commands, which it must have written before it asks again. If there are none, the reader
    /// is woken when there may be some.
    /// </summary>
    /// <param name="reader">The reader.</param>
    /// <param name="commands">Takes the commands.</param>
    /// <param name="cursor">The position after them.</param>
    /// <param name="position">The position up to which the reader has been given everything.</param>
    /// <returns>Why the reader gets nothing more from this window; null if the log is only quiet.</returns>
    public Exception? Read(
        WatchReader reader, List<WatchedCommand> commands, out FeedCursor cursor, out FeedCursor position)
    {
        lock (_gate)
        {
            EndIdling(reader);
            Exception? trouble = _readers.Contains(reader)
                ? Verify(reader) ?? Give(reader, commands)
                : new FellBehindException();
            (cursor, position) = (reader.Cursor, reader.Position);
            return trouble;
        }
    }

    /// <summary>Adds the next command, and wakes the readers of its keys.</summary>
    public void Append(WatchedCommand command)
    {
        lock (_gate)
        {
            if (_isClosed)
                return;
            if (_last.Others is not null)
                command.Index = _end + 1;
            _end = command.Index - 1;
            foreach (WatchEvent one in command.Events)
            {
                _idle.Find(one.Key.Span, _found);
                foreach (WatchReader reader in _found)
                    Wake(reader);
                _found.Clear();
            }
            command.IsCharged = budget.TryTake(command.Bytes);
            _bytes += command.Bytes;
            _unchargedBytes += command.IsCharged ? 0 : command.Bytes;
            _commands.Add(command);
            (_end, _last) = (command.Index, command.Cursor);
        }
    }

    /// <summary>Notes how far the log has been read, and whether more can be.</summary>
    /// <param name="index">Every command up to here has been appended.</param>
    /// <param name="trouble">Why nothing more is read; null: no reason.</param>
    /// <param name="wakesAll">Whether every reader is to hear of progress.</param>
    public void Advance(ulong index, Exception? trouble, bool wakesAll)
    {
        lock (_gate)
        {
            if (_isClosed)
                return;
            _end = Math.Max(_end, index);
            bool isNews = (wakesAll && _end > _announced) || (trouble is not null && _trouble is null);
            (_announced, _trouble) = (_end, trouble);
            if (isNews)
                WakeAll();
        }
    }

    /// <summary>Drops old commands if the window is full.</summary>
    /// <param name="lagged">The number of streams that were closed.</param>
    /// <returns>Whether there is room for more.</returns>
    public bool MakeRoom(out int lagged)
    {
        lock (_gate)
        {
            lagged = 0;
            if (!IsFull || _isClosed)
                return !_isClosed;
            ulong written = ulong.MaxValue;
            foreach (WatchReader reader in _readers)
                written = reader.IsIdle ? written : Math.Min(written, reader.Written);
            long overdueMs = Environment.TickCount64 - graceMs;
            int count = 0;
            // A quarter at once, so that the readers are not counted for every command.
            for (; _bytes > bytesMax / 4 * 3 || _unchargedBytes > UnchargedBytesMax / 4 * 3; count++)
            {
                WatchedCommand oldest = _commands[count];
                if (oldest.Index > written && oldest.ReadAtMs > overdueMs)
                    break;
                Release(oldest);
                (_start, _startCursor) = (oldest.Index, oldest.Cursor);
            }
            _commands.RemoveRange(0, count);
            if (written < _start)
                lagged = DropLagging();
            return !IsFull;
        }
    }

    /// <summary>Takes nothing more. Its readers get what it holds, and then the reason.</summary>
    public void Close(Exception reason)
    {
        lock (_gate)
        {
            if (_isClosed)
                return;
            (_isClosed, _trouble, Moved) = (true, reason, null);
            WakeAll();
        }
    }

    /// <summary>Gives its memory back, after it has been closed and its last reader has gone.</summary>
    public void Clear()
    {
        lock (_gate)
        {
            _commands.ForEach(Release);
            _commands.Clear();
        }
    }

    private Exception? Give(WatchReader reader, List<WatchedCommand> commands)
    {
        ulong before = reader.Written;
        (reader.Written, reader.GivenBytes) = (reader.Given, 0);
        int at = FirstAfter(reader.Given);
        for (; at < _commands.Count && reader.GivenBytes < BytesPerReadMax; at++)
        {
            WatchedCommand command = _commands[at];
            bool isKnown = reader.Cursor.Covers(command.Own);
            (reader.Given, reader.Cursor) = (command.Index, reader.Cursor.Merge(command.Cursor));
            if (!isKnown && command.LastOf(reader.Prefix) >= 0)
            {
                commands.Add(command);
                reader.GivenBytes += command.Bytes;
            }
            else if (commands.Count == 0)
            {
                reader.Written = command.Index;
            }
        }
        if (at == _commands.Count)
            reader.Given = Math.Max(reader.Given, _end);
        if (IsFull && reader.Written > before)
            Moved?.Invoke();
        if (commands.Count > 0)
            return null;
        reader.IsIdle = true;
        _idle.Add(reader);
        return _trouble;
    }

    // The same cluster id does not prove the same log: the cluster may have been set back to older data.
    private WrongClusterException? Verify(WatchReader reader)
    {
        FeedCursor start = reader.Start;
        if (!reader.IsUnverified || _end < start.Index.Value)
            return null;
        reader.IsUnverified = false;
        int at = FirstAfter(start.Index.Value) - 1;
        return at >= 0 && _commands[at].Index == start.Index.Value && _commands[at].Cursor != start
            ? new WrongClusterException(start.ClusterId, $"the log has a different record at index {start.Index}")
            : null;
    }

    private int FirstAfter(ulong index) => _commands.CountWhile(index, (command, last) => command.Index <= last);

    private void WakeAll()
    {
        foreach (WatchReader reader in _readers)
            Wake(reader);
    }

    private void Wake(WatchReader reader)
    {
        if (EndIdling(reader))
            reader.Wake();
    }

    // No command since it became idle was for this reader, so it has passed them all.
    private bool EndIdling(WatchReader reader)
    {
        if (!reader.IsIdle)
            return false;
        reader.IsIdle = false;
        _idle.Remove(reader);
        reader.Written = reader.Given = Math.Max(reader.Given, _end);
        reader.Cursor = reader.Cursor.Merge(_last);
        return true;
    }

    // A stream keeps the commands that it is writing alive. It is closed only if the budget cannot spare them.
    private int DropLagging()
    {
        int closed = 0;
        foreach (WatchReader reader in _readers.Where(reader => !reader.IsIdle && reader.Written < _start).ToArray())
        {
            _readers.Remove(reader);
            if (budget.UsedBytes + reader.GivenBytes <= budget.BytesMax / 2)
            {
                budget.Take(reader.ChargedBytes = reader.GivenBytes);
                continue;
            }
            reader.Lagged();
            closed++;
        }
        return closed;
    }

    private void Release(WatchedCommand command)
    {
        _bytes -= command.Bytes;
        if (command.IsCharged)
            budget.Release(command.Bytes);
        else
            _unchargedBytes -= command.Bytes;
    }
}

/// <summary>The window has dropped commands that the reader has not been given.</summary>
internal sealed class FellBehindException() : Exception("the stream has fallen out of its window");
