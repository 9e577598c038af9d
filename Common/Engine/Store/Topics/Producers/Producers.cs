using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The last batches of each producer in each partition. Lasting producers have a list of their own, so that a flood of
/// short-lived ones cannot displace them.
/// </summary>
internal sealed class Producers(TopicState topics, TopicDigest digest)
{
    /// <summary>
    /// The entries of each list that do not count against the memory quota, so that keys which fill the quota stop no
    /// publisher. Before command version 10 a list has no more: the one that was used longest ago is dropped.
    /// </summary>
    public const int FreeCount = 32_768;

    /// <summary>The memory of an entry with a name of usual length, and of its record for snapshots.</summary>
    public const int EntryBytes = 768;

    // The leader waits this much longer before it writes a step to drop entries, so that one step drops many.
    private const long ExpirySlackMicros = 10_000_000;

    private const int BatchesMax = 5;
    private const long BriefMicros = 600_000_000;
    private const long LastingMicros = 7 * 86_400_000_000;

    private readonly Dictionary<(ulong, uint, string), LinkedListNode<Entry>> _byName = [];
    private readonly LinkedList<Entry> _brief = new();
    private readonly LinkedList<Entry> _lasting = new();

    /// <summary>All entries, each list from its oldest.</summary>
    public IEnumerable<TopicEntry> All => _brief.Concat(_lasting);

    /// <summary>What counts against the memory quota. May be read without the lock.</summary>
    public long UsedBytes =>
        (long)EntryBytes * (Math.Max(0, _brief.Count - FreeCount) + Math.Max(0, _lasting.Count - FreeCount));

    private bool KeepsAll => topics.Rules.KeepsAllProducers;

    /// <summary>Whether a new entry would count against the memory quota. May be called without the lock.</summary>
    public bool ChargesNewEntry(bool isLasting) =>
        KeepsAll && (isLasting ? _lasting : _brief).Count >= FreeCount;

    /// <summary>Whether entries whose time is over hold memory of the quota.</summary>
    public bool NeedsExpiry(long timeMicros) =>
        HoldsQuota(_brief, timeMicros - BriefMicros) || HoldsQuota(_lasting, timeMicros - LastingMicros);

    /// <summary>What is known of a producer; null if nothing.</summary>
    public TopicRecord.Types.Producer? Find(Partition partition, string name) =>
        _byName.GetValueOrDefault((partition.Topic.Files, (uint)partition.Number, name))?.Value.State;

    /// <summary>The partition that has stored a single publish, in a topic that has since got more; else null.
    /// </summary>
    public uint? PartitionBeforeGrowth(Topic topic, TopicStep step)
    {
        // A restore hides the growth, so every topic whose id has changed is searched.
        if (topic.Id == topic.Files || !IsSingle(step))
            return null;
        foreach (Partition partition in topic.Partitions)
        {
            if (Find(partition, step.Producer) is { IsSingle: true })
                return (uint)partition.Number;
        }
        return null;
    }

    /// <summary>The offset that the first message of a repeated batch got; null if that is not known.</summary>
    /// <remarks>If it was published in several batches, messages of other producers may lie between them.</remarks>
    public static ulong? OffsetOfRepeat(TopicRecord.Types.Producer known, TopicStep step, int count)
    {
        int at = known.Sequences.IndexOf(step.Sequences[^1]);
        if (at < 0 || known.Ends[at] < (ulong)count)
            return null;
        bool wasOneBatch = step.Sequences.Count == 1
            || (at > 0 ? known.Sequences[at - 1] < step.Sequences[0] : known.Sequences.Count < BatchesMax);
        return wasOneBatch ? known.Ends[at] - (ulong)count : null;
    }

    /// <summary>Remembers the batch that was just appended to a partition.</summary>
    public void Note(Partition partition, TopicStep step, long timeMicros)
    {
        (ulong files, uint number) = (partition.Topic.Files, (uint)partition.Number);
        if (_byName.TryGetValue((files, number, step.Producer), out LinkedListNode<Entry>? node))
            node.List!.Remove(node);
        else
            node = Register(new() { Files = files, Partition = number, Name = step.Producer });
        TopicRecord.Types.Producer state = node.Value.State;
        (state.Lasting, state.TimeMicros) = (step.Lasting, timeMicros);
        state.IsSingle = topics.Rules.SinglePublishesOutliveGrowth && IsSingle(step);
        if (state.Sequences.Count == BatchesMax)
        {
            state.Sequences.RemoveAt(0);
            state.Ends.RemoveAt(0);
        }
        state.Sequences.Add(step.Sequences[^1]);
        state.Ends.Add(partition.End);
        node.Value.ForgetRecord();
        Enqueue(node);
        Expire(timeMicros);
    }

    /// <summary>Drops the entries whose time is over.</summary>
    public void Expire(long timeMicros)
    {
        Expire(_brief, timeMicros - BriefMicros);
        Expire(_lasting, timeMicros - LastingMicros);
    }

    /// <summary>The age of a list's oldest entry if its limit, and not time, drops entries; otherwise null.</summary>
    public long? ShortenedWindowMicros(bool isLasting, long nowMicros)
    {
        LinkedList<Entry> list = isLasting ? _lasting : _brief;
        if (KeepsAll || list.Count < FreeCount)
            return null;
        long ageMicros = Math.Max(0, nowMicros - list.First!.Value.State.TimeMicros);
        return ageMicros < (isLasting ? LastingMicros : BriefMicros) ? ageMicros : null;
    }

    /// <summary>Drops the entries of a topic that gets more partitions, except those of single publishes.</summary>
    public void Forget(Topic topic)
    {
        foreach (var node in _byName.Values.Where(one => one.Value.State.Files == topic.Files).ToArray())
        {
            if (!node.Value.State.IsSingle)
                Drop(node);
        }
    }

    /// <summary>Takes an entry of a snapshot.</summary>
    public void Load(TopicRecord.Types.Producer state) => Enqueue(Register(state));

    /// <summary>Forgets all.</summary>
    public void Clear()
    {
        _byName.Clear();
        _brief.Clear();
        _lasting.Clear();
    }

    // A publish with an idempotency key has this form. Its sender has not divided it by the number of partitions, so a
    // repeat is the same step however many there are by then.
    private static bool IsSingle(TopicStep step) => step is { HasPartition: false, Lasting: false, Sequences: [1] };

    private static bool HoldsQuota(LinkedList<Entry> list, long beforeMicros) =>
        list.Count > FreeCount && list.First!.Value.State.TimeMicros < beforeMicros - ExpirySlackMicros;

    private LinkedListNode<Entry> Register(TopicRecord.Types.Producer state) =>
        _byName[(state.Files, state.Partition, state.Name)] = new(new Entry(state));

    private void Enqueue(LinkedListNode<Entry> node)
    {
        (node.Value.State.Lasting ? _lasting : _brief).AddLast(node);
        digest.Change(node.Value);
    }

    private void Expire(LinkedList<Entry> list, long beforeMicros)
    {
        int countMax = KeepsAll ? int.MaxValue : FreeCount;
        while (list.First?.Value is { } oldest && (list.Count > countMax || oldest.State.TimeMicros < beforeMicros))
            Drop(list.First);
    }

    private void Drop(LinkedListNode<Entry> node)
    {
        node.List!.Remove(node);
        _byName.Remove((node.Value.State.Files, node.Value.State.Partition, node.Value.State.Name));
        digest.Remove(node.Value);
    }

    private sealed class Entry(TopicRecord.Types.Producer state) : TopicEntry
    {
        // A snapshot collects all records at once, and must not have to encode a million of them meanwhile.
        private byte[]? _record;

        public TopicRecord.Types.Producer State => state;

        public override TopicRecord ToRecord() => new() { Producer = state };

        public override byte[] Encode() => _record ??= base.Encode();

        public void ForgetRecord() => _record = null;
    }
}
