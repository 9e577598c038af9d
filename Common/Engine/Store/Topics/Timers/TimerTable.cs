using System.Buffers.Binary;
using System.Text;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>The timers of all topics. Every access needs the lock of the state, unless a member says otherwise.
/// </summary>
/// <remarks>
/// There may be millions, so they are serialized in a table like that of the keys, by topic and name. A second table,
/// which is in no snapshot, indexes them by queue, due time and serial number. The timers of a deleted topic leave the
/// state at once, and each replica frees their memory later, in <see cref="Sweep"/>.
/// </remarks>
internal sealed class TimerTable(TopicState state, KvStateMachineOptions options)
{
    /// <summary>The most that a timer takes beside the bytes of its step and a second copy of its name.</summary>
    public const int OverheadBytes = (2 * EntryBytes) + 96;

    // What an entry of either table takes beside its key and value.
    private const int EntryBytes = 96;
    private const int NameKeyBytesMax = sizeof(ulong) + TopicLimits.NameLengthMax;
    private const int DueKeyBytes = 3 * sizeof(ulong);

    // Firing or cancelling a timer takes about as long as publishing so many bytes.
    private const int RemovalBytes = 2 << 10;

    // It also bounds a CANCEL by prefix, so all replicas need the same value.
    private const int PageBytes = 256 << 10;

    private readonly KvTable _byName = new(options.SegmentBytesMax);
    private readonly KvTable _byDue = new(options.SegmentBytesMax);
    private readonly Dictionary<ulong, TopicTimers> _topics = [];
    private readonly Queue<TopicTimers> _deleted = [];
    private SerialCounter _serials = new();
    private KvSnapshot? _snapshot;
    private uint _snapshots;
    private ulong _lastQueueId;

    /// <summary>How many there are. May be read without the lock.</summary>
    public int Count { get; private set; }

    /// <summary>The sum of the hashes of their records.</summary>
    public ulong Digest { get; private set; }

    /// <summary>Their memory, for the quota. May be read without the lock.</summary>
    public long UsedBytes => _byName.LiveBytes + _byDue.LiveBytes + (2L * EntryBytes * _byName.Count);

    /// <summary>The memory of its tables, including room that is not in use.</summary>
    public long HeapBytes => _byName.HeapBytes + _byDue.HeapBytes;

    /// <summary>See <see cref="State.IStateExpansion"/>. Not replicated.</summary>
    public long ExpandedBytes { get; private set; }

    /// <summary>Whether <see cref="Sweep"/> has work. A snapshot would have to keep copies of what it frees.</summary>
    public bool CanSweep => _deleted.Count > 0 && _snapshot is null;

    /// <summary>The topics that have timers.</summary>
    public Dictionary<ulong, TopicTimers>.ValueCollection Topics => _topics.Values;

    /// <summary>What a snapshot needs beside the timers themselves.</summary>
    public IEnumerable<TopicEntry> Entries => _serials.Last == 0 ? [] : [_serials];

    /// <summary>The number of a topic's timers.</summary>
    public int CountOf(Topic topic) => _topics.GetValueOrDefault(topic.Files)?.Count ?? 0;

    /// <summary>A topic's timers get their turn; see <see cref="TopicTimers.HeldAtEnd"/>.</summary>
    public void NoteFiring(Topic topic) => _topics.GetValueOrDefault(topic.Files)?.HeldAtEnd = null;

    /// <summary>The number of timers that are due at a time, up to a limit. It reads them all.</summary>
    public int CountDueBy(long timeMicros, int countMax = int.MaxValue) => Topics
        .SelectMany(timers => timers.Queues.Values).SelectMany(queue => DueBy(queue, timeMicros))
        .Take(countMax).Count();

    /// <summary>Finds a timer by a valid name, and returns a copy.</summary>
    public TimerInfo? Find(Topic topic, string name)
    {
        int place = _byName.Find(NameKey(stackalloc byte[NameKeyBytesMax], topic.Files, name));
        return place < 0 ? null : Read(place);
    }

    /// <summary>Adds a timer whose name is free, and gives it the next serial number.</summary>
    public void Add(Topic topic, TimerInfo timer)
    {
        // A state that only replays a log has no loop that would sweep it.
        Sweep(countMax: 2);
        NoteSerial(_serials.Last + 1);
        timer.Files = topic.Files;
        timer.Serial = _serials.Last;
        Check.That(TryInsert(topic, timer, timer.ToByteArray()), "a timer is removed before its name is used again");
    }

    /// <summary>Removes a timer, given as it was found.</summary>
    public void Remove(TimerInfo timer)
    {
        TopicTimers timers = _topics[timer.Files];
        ulong hash = Erase(timers, timer);
        timers.Digest -= hash;
        Digest -= hash;
        Count--;
        ExpandedBytes += RemovalBytes + timer.Message.Length;
        if (timers.Count == 0)
            _topics.Remove(timer.Files);
    }

    /// <summary>Removes all timers of a topic, in constant time.</summary>
    public void Forget(Topic topic)
    {
        if (!_topics.Remove(topic.Files, out TopicTimers? timers))
            return;
        Digest -= timers.Digest;
        Count -= timers.Count;
        _deleted.Enqueue(timers);
    }

    /// <summary>Frees the memory of some timers of deleted topics. It changes no replicated state.</summary>
    public void Sweep(int countMax)
    {
        if (!CanSweep)
            return;
        TopicTimers timers = _deleted.Peek();
        foreach (TimerInfo timer in List(timers.Topic, "", "", countMax).Timers)
            Erase(timers, timer);
        if (timers.Count == 0)
            _deleted.Dequeue();
    }

    /// <summary>Lists the timers whose names have a prefix and follow a name. Both may be any text.</summary>
    public TimerPage List(Topic topic, string prefix, string after, int countMax)
    {
        ReadOnlySpan<byte> start = KeyOfText(prefix);
        ReadOnlySpan<byte> last = KeyOfText(after);
        bool continues = last.SequenceCompareTo(start) >= 0;
        KvOrder.Cursor cursor = _byName.Order.Seek(continues ? last : start, isInclusive: !continues);
        var page = new TimerPage();
        int bytes = 0;
        while (cursor.TryNext(out int place) && _byName.KeyAt(place).StartsWith(start))
        {
            page.HasMore = page.Timers.Count == countMax || bytes >= PageBytes;
            if (page.HasMore)
                break;
            page.Timers.Add(Read(place));
            bytes += _byName.At(place).ValueLength;
        }
        return page;

        ReadOnlySpan<byte> KeyOfText(string text) =>
            NameKey(new byte[sizeof(ulong) + Encoding.UTF8.GetByteCount(text)], topic.Files, text);
    }

    /// <summary>When the first timer of a queue is due.</summary>
    public long FirstDueMicros(TimerQueue queue) =>
        queue.KnownFirstMicros ??= DueBy(queue, long.MaxValue).First().DueMicros;

    /// <summary>The timers of a queue that are due at a time, in order. Valid until the next change.</summary>
    public IEnumerable<TimerInfo> DueBy(TimerQueue queue, long timeMicros)
    {
        KvOrder.Cursor cursor = _byDue.Order.Seek(DueKey(new byte[DueKeyBytes], queue, 0, 0), isInclusive: true);
        for (int i = 0; i < queue.Count && cursor.TryNext(out int place); i++)
        {
            if (BinaryPrimitives.ReadInt64BigEndian(_byDue.KeyAt(place)[sizeof(ulong)..]) > timeMicros)
                yield break;
            yield return Read(BinaryPrimitives.ReadInt32LittleEndian(_byDue.ValueAt(place)));
        }
    }

    /// <summary>Begins a snapshot of the timers; null if there are none.</summary>
    public IKeySnapshot? BeginSnapshot()
    {
        Check.That(_snapshot is null, "one snapshot of a state at a time");
        if (Count == 0)
            return null;
        _snapshot = new KvSnapshot(_byName, ++_snapshots, options.SnapshotDisplacedBytesMax, () => _snapshot = null);
        return new TimerSnapshot(_snapshot, [.. _topics.Keys], state.Lock);
    }

    /// <summary>Forgets everything, before a snapshot is loaded.</summary>
    public void Clear()
    {
        Check.That(_snapshot is null, "a state is restored before anybody takes a snapshot of it");
        _byName.Clear();
        _byDue.Clear();
        _topics.Clear();
        _deleted.Clear();
        _serials = new SerialCounter();
        Count = 0;
        Digest = 0;
    }

    /// <summary>Sets the highest serial number so far.</summary>
    public void NoteSerial(ulong serial)
    {
        _serials.Last = serial;
        state.Digest.Change(_serials);
    }

    /// <summary>Takes a timer of a snapshot, after its topic; false if it does not fit.</summary>
    public bool TryLoad(ReadOnlySpan<byte> record) =>
        TimerInfo.Parser.ParseOrNull(record) is { DueMicros: >= 0 } timer
        && TopicRules.CheckName("timer", timer.Name) is null
        && state.PartitionOf(new ExtentKey(timer.Files, (int)timer.Partition, 0)) is { } partition
        && TryInsert(partition.Topic, timer, record);

    private static ReadOnlySpan<byte> NameKey(Span<byte> room, ulong files, string name)
    {
        BinaryPrimitives.WriteUInt64BigEndian(room, files);
        return room[..(sizeof(ulong) + Encoding.UTF8.GetBytes(name, room[sizeof(ulong)..]))];
    }

    private static ReadOnlySpan<byte> DueKey(Span<byte> room, TimerQueue queue, long dueMicros, ulong serial)
    {
        BinaryPrimitives.WriteUInt64BigEndian(room, queue.Id);
        BinaryPrimitives.WriteInt64BigEndian(room[sizeof(ulong)..], dueMicros);
        BinaryPrimitives.WriteUInt64BigEndian(room[(2 * sizeof(ulong))..], serial);
        return room;
    }

    private TimerInfo Read(int place) => TimerInfo.Parser.ParseFrom(_byName.ValueAt(place));

    private bool TryInsert(Topic topic, TimerInfo timer, ReadOnlySpan<byte> record)
    {
        ReadOnlySpan<byte> name = NameKey(stackalloc byte[NameKeyBytesMax], timer.Files, timer.Name);
        int place = _byName.FindOrAdd(name, record.Length, out bool isNew);
        if (!isNew)
            return false;
        _snapshot?.BeforeChange(place, isNew: true);
        _byName.Store(place, record);
        ulong hash = KvDigest.OfEntry(default, record);
        _byName.At(place).Hash = hash;

        if (!_topics.TryGetValue(topic.Files, out TopicTimers? timers))
            _topics[topic.Files] = timers = new TopicTimers(topic);
        Enqueue(timers, timer, place);
        timers.Digest += hash;
        timers.Count++;
        Digest += hash;
        Count++;
        return true;
    }

    private void Enqueue(TopicTimers timers, TimerInfo timer, int place)
    {
        var clock = TimerClock.Of(timer);
        if (!timers.Queues.TryGetValue(clock, out TimerQueue? queue))
            timers.Queues[clock] = queue = new TimerQueue(++_lastQueueId, clock);
        ReadOnlySpan<byte> key = DueKey(stackalloc byte[DueKeyBytes], queue, timer.DueMicros, timer.Serial);
        Span<byte> value = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(value, place);
        _byDue.Store(_byDue.FindOrAdd(key, value.Length, out _), value);
        queue.KnownFirstMicros = null;
        queue.Count++;
    }

    // Takes a timer out of both tables, and returns its hash.
    private ulong Erase(TopicTimers timers, TimerInfo timer)
    {
        TimerQueue queue = timers.Queues[TimerClock.Of(timer)];
        int indexed = _byDue.Find(DueKey(stackalloc byte[DueKeyBytes], queue, timer.DueMicros, timer.Serial));
        int place = BinaryPrimitives.ReadInt32LittleEndian(_byDue.ValueAt(indexed));
        _byDue.Remove(indexed);
        queue.KnownFirstMicros = null;
        queue.Count--;
        if (queue.Count == 0)
            timers.Queues.Remove(queue.Clock);

        ulong hash = _byName.At(place).Hash;
        _snapshot?.BeforeChange(place, isNew: false);
        _byName.Remove(place);
        timers.Count--;
        return hash;
    }

    // Unlike an index of the log, a serial number orders the timers of one record, and stays unique after a restore.
    private sealed class SerialCounter : TopicEntry
    {
        public ulong Last { get; set; }

        public override TopicRecord ToRecord() => new() { LastTimerSerial = Last };
    }
}
