using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Shards;

/// <summary>
/// An application that follows the changes of the whole store with the production merge. Each log reaches it with
/// delays of its own, and it restarts from its stored cursor. The transport of a log is tested by the other runs.
/// </summary>
internal sealed class StoreSubscriber
{
    private const long PollMicros = 20_000;

    private readonly SimulatedStore _store;
    private readonly SeededRandom _random;
    private readonly Dictionary<Guid, Reading> _readings = [];
    private readonly List<(KeyChange Change, bool IsCertain)> _received = [];
    private ShardedChanges _merge;
    private FeedCursor _stored;

    public StoreSubscriber(SimulatedStore store)
    {
        (_store, _random) = (store, store.World.Random.Fork());
        _merge = new ShardedChanges(_stored = new FeedCursor(store.Home.Context.ClusterId, LogIndex.Zero, 0));
        Poll();
    }

    /// <summary>Whether logs stall and it restarts.</summary>
    public bool HasFaults { get; set; } = true;

    /// <summary>Whether it has received every change that was applied.</summary>
    public bool HasAll
    {
        get
        {
            HashSet<(Guid, ulong)> received = [.. _received.Select(one => PlaceOf(one.Change))];
            return _store.Ledger.Changes.All(change => received.Contains((change.Cluster, change.Index)));
        }
    }

    /// <summary>It must have each change of each key once, in order, and with the version of its write.</summary>
    public void Check()
    {
        ILookup<ByteString, KeyEvent> applied = _store.Ledger.Changes.ToLookup(change => change.Key);
        foreach (ByteString key in _store.Ledger.Slots.SelectMany(slot => slot.Keys))
        {
            // If the log does not say what came of a command, the application is told so.
            KeyEvent[] received =
            [
                .. _received.Where(one => one.Change.Key.Span.SequenceEqual(key.Span))
                    .Select(one => (Event: EventOf(key, one.Change), one.IsCertain))
                    .Where(one => one.IsCertain || applied[key].Contains(one.Event)).Select(one => one.Event),
            ];
            int equal = received.Zip(applied[key]).TakeWhile(pair => pair.First == pair.Second).Count();
            if (equal != received.Length || equal != applied[key].Count())
            {
                throw new Violation(
                    "a subscriber gets each change once, in order",
                    $"it has {received.ElementAtOrDefault(equal)} for {applied[key].ElementAtOrDefault(equal)}");
            }
            if (received.Zip(received.Skip(1)).Any(pair => pair.First.Version >= pair.Second.Version))
                throw new Violation("versions never fall", $"a subscriber sees {string.Join(", ", received)}");
        }
    }

    private static (Guid Cluster, ulong Index) PlaceOf(KeyChange change) =>
        (change.Behind.ClusterId, change.Behind.Index.Value);

    private static KeyEvent EventOf(ByteString key, KeyChange change) =>
        new(key, change.Behind.ClusterId, change.Behind.Index.Value, change.Index);

    private void Poll()
    {
        _store.World.Events.After(PollMicros, Poll);
        if (HasFaults && _random.Chance(0.02))
        {
            _merge = new ShardedChanges(_stored);
            _readings.Clear();
        }
        FeedCursor[] logs = [.. _merge.Logs];
        foreach (Guid ended in _readings.Keys.Except(logs.Select(log => log.ClusterId)).ToArray())
            _readings.Remove(ended);
        foreach (FeedCursor log in logs)
            Read(log);
        while (_merge.TryTake(out ChangeRecord record))
        {
            _received.AddRange(record.Changes.Select(change => (change, record.IsCertain)));
            _stored = record.Changes is [.., var last] ? last.Cursor : _stored;
        }
    }

    private void Read(FeedCursor log)
    {
        if (!_readings.TryGetValue(log.ClusterId, out Reading? reading))
            _readings[log.ClusterId] = reading = new Reading(log);
        long now = _store.World.Events.Now;
        if (HasFaults && _random.Chance(0.05))
            reading.StalledUntil = now + _random.Exponential(300_000);
        if (now < reading.StalledUntil)
            return;
        IReadOnlyList<(RecordHeader Header, byte[] Payload)> records =
            _store.GroupOf(ByteString.CopyFrom(log.ClusterId.ToByteArray())).Context.Records!.All;
        for (; reading.Count < records.Count; reading.Count++)
            reading.Reader.Add(records[reading.Count].Header, records[reading.Count].Payload);
        while (reading.Reader.TryTakeRecord(out ChangeRecord record))
            _merge.Add(record);
    }

    private sealed class Reading(FeedCursor after)
    {
        public KeyChangeReader Reader { get; } = new(after.ClusterId) { Begin = after };

        public int Count { get; set; } = (int)after.Index.Value;

        public long StalledUntil { get; set; }
    }
}
