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

    /// <summary>The leader waits this much longer to write a step that drops entries, so that it drops many.</summary>
    public const long ExpirySlackMicros = 10_000_000;

    /// <summary>For how long a producer that is not lasting is remembered.</summary>
    public const long BriefMicros = 600_000_000;

    private const long LastingMicros = 7 * 86_400_000_000;

    private readonly Dictionary<Key, LinkedListNode<Entry>> _byName = [];
    private readonly Dictionary<ulong, int> _countsBeforeBoundary = [];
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

    /// <summary>What is known of a producer since the last boundary; null if nothing.</summary>
    public TopicRecord.Types.Producer? Find(Partition partition, string name) =>
        Find(new Key(partition.Topic.Files, Boundary: 0, (uint)partition.Number, name));

    /// <summary>What decides whether a publish to a partition is a repeat; null if its producer is not known.</summary>
    /// <remarks>
    /// If the step leaves the partition to the cluster, or names one without the topic's id, it can be told where the
    /// step went before each boundary. A client that divides messages asks for <see cref="BeforeBoundaries"/> instead.
    /// </remarks>
    public TopicRecord.Types.Producer? Find(Partition partition, TopicStep step)
    {
        if (step.Producer.Length == 0)
            return null;
        Topic topic = partition.Topic;
        TopicRecord.Types.Producer? furthest = Find(partition, step.Producer);
        if ((step.HasPartition && step.TopicId != 0) || !HasAnyBeforeBoundary(topic))
            return furthest;
        for (int i = 0; i < topic.Boundaries.Count; i++)
        {
            uint chosen = step.HasPartition
                ? step.Partition
                : TopicConditions.ChoosePartition(step, topic, topic.Boundaries[i].Ends.Count)!.Value;
            if (Find(new Key(topic.Files, (uint)i + 1, chosen, step.Producer)) is { } former
                && former.Sequences[^1] > (furthest?.Sequences[^1] ?? 0))
                furthest = former;
        }
        return furthest;
    }

    /// <summary>Whether any producer is remembered from before a boundary of a topic.</summary>
    public bool HasAnyBeforeBoundary(Topic topic) =>
        topic.Boundaries.Count > 0 && _countsBeforeBoundary.ContainsKey(topic.Files);

    /// <summary>Copies of the entries that a producer has before the boundaries of a topic.</summary>
    public IEnumerable<TopicRecord.Types.Producer> BeforeBoundaries(Topic topic, string name) =>
        from boundary in topic.Boundaries.Index()
        from partition in Enumerable.Range(0, boundary.Item.Ends.Count)
        let former = Find(new Key(topic.Files, (uint)boundary.Index + 1, (uint)partition, name))
        where former is not null
        select former.Clone();

    /// <summary>Copies of the entries that it has since then.</summary>
    public IEnumerable<TopicRecord.Types.Producer> SinceBoundary(Topic topic, string name) =>
        topic.Partitions.Select(partition => Find(partition, name)?.Clone()).OfType<TopicRecord.Types.Producer>();

    /// <summary>Remembers the batch that was just appended to a partition.</summary>
    public void Note(Partition partition, TopicStep step, long timeMicros)
    {
        (ulong files, uint number) = (partition.Topic.Files, (uint)partition.Number);
        if (_byName.TryGetValue(new Key(files, Boundary: 0, number, step.Producer), out LinkedListNode<Entry>? node))
            node.List!.Remove(node);
        else
            node = Add(new() { Files = files, Partition = number, Name = step.Producer });
        TopicRecord.Types.Producer state = node.Value.State;
        (state.Lasting, state.TimeMicros) = (step.Lasting, timeMicros);
        if (topics.Rules.RemembersContents && (step.Content != 0 || state.Contents.Count > 0))
        {
            while (state.Contents.Count < state.Sequences.Count)
                state.Contents.Add(0);
            state.Contents.Add(step.Content);
        }
        if (state.Sequences.Count == ProducerBatches.CountMax)
        {
            state.Sequences.RemoveAt(0);
            state.Ends.RemoveAt(0);
        }
        if (state.Contents.Count > ProducerBatches.CountMax)
            state.Contents.RemoveAt(0);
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

    /// <summary>Drops the entries of a topic.</summary>
    public void Forget(Topic topic)
    {
        foreach (LinkedListNode<Entry> node in CurrentOf(topic))
            Drop(node);
    }

    /// <summary>A topic has got a boundary. Its entries stay for their time, and producers begin new ones.</summary>
    public void PutBeforeBoundary(Topic topic)
    {
        foreach (LinkedListNode<Entry> node in CurrentOf(topic))
        {
            Unregister(node);
            node.Value.State.Boundary = (uint)topic.Boundaries.Count;
            Register(node);
            node.Value.ForgetRecord();
            digest.Change(node.Value);
        }
    }

    /// <summary>Takes an entry of a snapshot.</summary>
    public void Load(TopicRecord.Types.Producer state) => Enqueue(Add(state));

    /// <summary>Forgets all.</summary>
    public void Clear()
    {
        _byName.Clear();
        _countsBeforeBoundary.Clear();
        _brief.Clear();
        _lasting.Clear();
    }

    private static bool HoldsQuota(LinkedList<Entry> list, long beforeMicros) =>
        list.Count > FreeCount && list.First!.Value.State.TimeMicros < beforeMicros - ExpirySlackMicros;

    private TopicRecord.Types.Producer? Find(Key key) => _byName.GetValueOrDefault(key)?.Value.State;

    private LinkedListNode<Entry>[] CurrentOf(Topic topic) =>
        [.. _byName.Where(one => one.Key.Files == topic.Files && one.Key.Boundary == 0).Select(one => one.Value)];

    private LinkedListNode<Entry> Add(TopicRecord.Types.Producer state) => Register(new(new Entry(state)));

    private LinkedListNode<Entry> Register(LinkedListNode<Entry> node)
    {
        Key key = node.Value.Key;
        if (key.Boundary > 0)
            _countsBeforeBoundary[key.Files] = _countsBeforeBoundary.GetValueOrDefault(key.Files) + 1;
        return _byName[key] = node;
    }

    private void Unregister(LinkedListNode<Entry> node)
    {
        Key key = node.Value.Key;
        _byName.Remove(key);
        if (key.Boundary > 0 && --_countsBeforeBoundary[key.Files] == 0)
            _countsBeforeBoundary.Remove(key.Files);
    }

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
        Unregister(node);
        digest.Remove(node.Value);
    }

    private readonly record struct Key(ulong Files, uint Boundary, uint Partition, string Name);

    private sealed class Entry(TopicRecord.Types.Producer state) : TopicEntry
    {
        // A snapshot collects all records at once, and must not have to encode a million of them meanwhile.
        private byte[]? _record;

        public TopicRecord.Types.Producer State => state;

        public Key Key => new(state.Files, state.Boundary, state.Partition, state.Name);

        public override TopicRecord ToRecord() => new() { Producer = state };

        public override byte[] Encode() => _record ??= base.Encode();

        public void ForgetRecord() => _record = null;
    }
}
