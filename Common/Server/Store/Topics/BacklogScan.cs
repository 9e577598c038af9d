using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>Some consecutive messages of a partition, whose keys the leader needs.</summary>
internal readonly record struct MessageRange(uint Partition, ulong From, ulong Until)
{
    public bool Has(uint partition, ulong offset) => partition == Partition && offset >= From && offset < Until;
}

/// <summary>
/// Finds the parked messages of one queue again, on the leader. It chooses the ranges to read for the keys that run
/// low, and then looks in them for all parked keys. So keys whose messages are mixed share one pass. Needs the lock of
/// the state.
/// </summary>
internal sealed class BacklogScan(JobQueue queue)
{
    private const int RangesMax = 16;

    // Bounds the time of one plan while the memory quota has no room for most runs.
    private const int PlannedRunsMax = 1_024;

    // The low runs take turns, so that a key whose messages lie far apart does not keep the others waiting.
    private readonly Queue<ParkedRun> _round = [];
    private readonly Dictionary<ParkedRun, Cursor> _cursors = [];

    // The runs for which the last ranges were chosen. All low runs may be thousands more.
    private readonly List<ParkedRun> _served = [];

    private static ulong RangeMessagesMax => 2 * (ulong)JobRules.KeysPerStep;

    /// <summary>The ranges to read next. The caller may stop early; the other runs then come first next time.</summary>
    /// <param name="roomOf">See <see cref="LookAheadLimit.RoomOfRuns"/>.</param>
    public IEnumerable<MessageRange> Plan(Func<ParkedRun, int> roomOf)
    {
        BeginRoundIfOver();
        _served.Clear();
        List<MessageRange> planned = [];
        for (int i = 0; i < PlannedRunsMax && planned.Count < RangesMax && _round.TryDequeue(out ParkedRun? run); i++)
        {
            int room = queue.Parked.Low.Contains(run) ? roomOf(run) : 0;
            if (room == 0)
                continue;
            _served.Add(run);
            TopicRecord.Types.Parked info = run.Info;
            ulong from = CursorOf(run).Next;
            if (planned.Exists(range => range.Has(info.Partition, from)))
                continue;
            // Twice what the key needs if its messages are spread evenly.
            ulong spacing = Math.Clamp((info.Last - info.First + 1) / info.Count, 1, RangeMessagesMax);
            ulong count = Math.Min(2 * spacing * (ulong)(room + 1), RangeMessagesMax);
            planned.Add(new MessageRange(info.Partition, from, Math.Min(from + count, info.Last + 1)));
            yield return planned[^1];
        }
    }

    /// <summary>Takes the keys of the ranges that were read, and returns what an UNPARK should say.</summary>
    /// <param name="ranges">They may be shorter than planned, and the queue may have changed since.</param>
    /// <param name="roomOf">As for <see cref="Plan"/>.</param>
    /// <param name="offsetsMax">How many messages it may find.</param>
    public List<UnparkedMessages> Match(IEnumerable<KeyRange> ranges, Func<ParkedRun, int> roomOf, int offsetsMax)
    {
        Dictionary<ParkedRun, Cursor> active = [];
        foreach (ParkedRun run in _served.Where(run => !run.IsRemoved))
            Activate(run);
        foreach (KeyRange range in ranges)
        {
            ulong offset = range.From;
            for (int i = 0; i < range.KeyHashes.Count && offsetsMax > 0; i++, offset++)
            {
                if (queue.Parked.Find(range.Partition, range.KeyHashes[i]) is { } run && run.Spans(offset)
                    && Activate(run).TryAdd(range.From, offset))
                    offsetsMax--;
            }
            var passed = new MessageRange(range.Partition, range.From, offset);
            foreach (Cursor cursor in active.Values)
                cursor.Pass(passed);
        }
        return [.. active.Values.Where(cursor => cursor.HasNews).Select(Report)];

        Cursor Activate(ParkedRun run)
        {
            if (active.TryGetValue(run, out Cursor? cursor))
                return cursor;
            cursor = CursorOf(run);
            cursor.Room = roomOf(run);
            return active[run] = cursor;
        }
    }

    private void BeginRoundIfOver()
    {
        while (_round.TryPeek(out ParkedRun? next) && !queue.Parked.Low.Contains(next))
            _round.Dequeue();
        if (_round.Count > 0)
            return;
        foreach (ParkedRun run in queue.Parked.Low)
            _round.Enqueue(run);
        if (_cursors.Count <= 2 * queue.Parked.RunCount)
            return;
        foreach (ParkedRun ended in _cursors.Keys.Where(run => run.IsRemoved).ToArray())
            _cursors.Remove(ended);
    }

    // A cursor is void if the UNPARK that it has expected was lost, or a trim has cut its run.
    private Cursor CursorOf(ParkedRun run) =>
        _cursors.TryGetValue(run, out Cursor? cursor) && cursor.From == run.Info.First
            ? cursor
            : _cursors[run] = new Cursor(run);

    private UnparkedMessages Report(Cursor cursor)
    {
        TopicRecord.Types.Parked info = cursor.Run.Info;
        var found = new UnparkedMessages
        {
            Partition = info.Partition,
            KeyHash = info.KeyHash,
            From = cursor.From,
            Offsets = { cursor.Found },
        };
        if (cursor.IsAtEnd)
            _cursors.Remove(cursor.Run);
        else
            cursor.KeepLast();
        return found;
    }

    // Invariant: Found has all messages of the run's key in [From, Next).
    private sealed class Cursor(ParkedRun run)
    {
        public ParkedRun Run => run;

        /// <summary>Where the run begins, once the last UNPARK is applied.</summary>
        public ulong From { get; private set; } = run.Info.First;

        public ulong Next { get; private set; } = run.Info.First;

        public List<ulong> Found { get; private set; } = [];

        /// <summary>How many messages may begin to wait in this step. One more is needed, to stay in the run.</summary>
        public int Room { get; set; }

        public bool IsAtEnd => Found.Count > 0 && Found[^1] == run.Info.Last;

        /// <summary>Whether an UNPARK would change the run.</summary>
        public bool HasNews => IsAtEnd || (Found.Count > 0 && Found[^1] != From);

        private bool IsFull => Found.Count > Room || IsAtEnd;

        /// <summary>Takes a message of its key, unless it has not seen all offsets before that one.</summary>
        public bool TryAdd(ulong rangeFrom, ulong offset)
        {
            if (IsFull || Next < rangeFrom || Next > offset)
                return false;
            Found.Add(offset);
            Next = offset + 1;
            return true;
        }

        /// <summary>It was offered all messages of its key in a range.</summary>
        public void Pass(MessageRange range)
        {
            if (!IsFull && range.Has(run.Info.Partition, Next))
                Next = range.Until;
        }

        public void KeepLast()
        {
            From = Found[^1];
            Found = [From];
        }
    }
}
