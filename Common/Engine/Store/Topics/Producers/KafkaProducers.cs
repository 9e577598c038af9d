using Chorus.Common.Protocol;
using Chorus.Raft;
using Batch = Chorus.Common.Protocol.KafkaProducerInfo.Types.Batch;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Kafka's idempotent producers: gives out their ids, and keeps the epoch and the last batches of each in each
/// partition. They are apart from the <see cref="Producers"/>, so that neither kind displaces the other.
/// </summary>
internal sealed class KafkaProducers(TopicDigest digest)
{
    /// <summary>Most entries.</summary>
    public static int CountMax => ScaledLimits.Current.KafkaProducersMax;

    // An id is its time in microseconds, followed by bits of the index against a move to another group's clock.
    private const int IndexBits = 11;

    // What a client may have in flight.
    private const int BatchesMax = 5;
    private const uint SequenceMask = int.MaxValue;
    private const ulong NoOffset = ulong.MaxValue;
    private const long KeptMicros = 7 * 86_400_000_000;

    // A retry may come for this long, so a full table refuses new producers rather than drop such an entry.
    private const long RetryMicros = 600_000_000;

    // By which the clocks of two groups may differ.
    private const long ClockMicros = 60_000_000;

    private readonly Dictionary<(ulong Files, uint Partition, ulong Id), LinkedListNode<Entry>> _byId = [];
    private readonly LinkedList<Entry> _byUse = new();
    private Times? _times;

    /// <summary>All entries of a snapshot; none before the first command for a producer.</summary>
    public IEnumerable<TopicEntry> All => _times is null ? [] : [_times, .. _byUse];

    /// <summary>
    /// Whether a batch may have been stored before its producer was displaced, by the time of its newest message. A
    /// time from before the producer began was set by its application, and tells nothing.
    /// </summary>
    public static bool MayBeLateRetry(ulong id, long messageMicros, long nowMicros) =>
        messageMicros >= IssuedMicros(id) - ClockMicros && messageMicros <= nowMicros - RetryMicros + ClockMicros;

    /// <summary>An id that no producer has had.</summary>
    public ulong NewId(LogIndex index, long timeMicros)
    {
        Times times = _times ??= new Times(new());
        times.State.LastIdMicros = Math.Max(times.State.LastIdMicros + 1, timeMicros);
        digest.Change(times);
        return ((ulong)times.State.LastIdMicros << IndexBits) | (index.Value % (1 << IndexBits));
    }

    /// <summary>Decides about a batch, and remembers it if the caller is to append it.</summary>
    /// <param name="partition">Its partition.</param>
    /// <param name="batch">The batch.</param>
    /// <param name="timeMicros">The time of the command.</param>
    /// <param name="resumes">Whether its producer has no earlier batch that is still to come.</param>
    public KafkaBatchResult Admit(Partition partition, KafkaBatch batch, long timeMicros, bool resumes)
    {
        LinkedListNode<Entry>? node = Find(partition, batch);
        KafkaProducerInfo? known = node?.Value.State;
        if (RepeatOf(known, batch) is { } repeat)
            return repeat;
        Verdict verdict = batch.Producer == 0 ? Verdict.Appended : Judge(partition.Topic, known, batch);
        if (verdict == Verdict.OutOfOrder && resumes && MayHaveLostHistory(partition.Topic, known, batch))
            verdict = Verdict.Appended;
        if (verdict == Verdict.Appended && Retention.IsFull(partition.Topic))
            verdict = Verdict.Full;
        if (verdict == Verdict.Appended && batch.Producer != 0 && node is null && !TryMakeRoom(timeMicros))
            verdict = Verdict.Crowded;
        if (verdict != Verdict.Appended)
            return new KafkaBatchResult { Verdict = verdict };
        if (batch.Producer != 0)
            Note(node, partition, batch, timeMicros);
        return new KafkaBatchResult { Offset = partition.End };
    }

    /// <summary>
    /// Says how a batch fits the earlier ones of its producer. Unlike <see cref="Admit"/>, it does not take every batch
    /// of a producer that may be forgotten for the next one.
    /// </summary>
    public KafkaBatchResult Check(Partition partition, KafkaBatch batch)
    {
        KafkaProducerInfo? known = Find(partition, batch)?.Value.State;
        if (RepeatOf(known, batch) is { } repeat)
            return repeat;
        if (PrecedesEntry(known, batch))
            return new KafkaBatchResult { Verdict = Verdict.Repeated, Offset = NoOffset };
        bool isUnplaced = known is null && batch.Sequence > 0;
        Verdict verdict = isUnplaced ? Verdict.OutOfOrder : Judge(partition.Topic, known, batch);
        if (isUnplaced && MayBeDisplaced(partition.Topic, batch.Producer))
            verdict = Verdict.Forgotten;
        else if (verdict == Verdict.OutOfOrder && MayHaveLostHistory(partition.Topic, known, batch))
            verdict = Verdict.HistoryLost;
        return new KafkaBatchResult { Verdict = verdict };
    }

    /// <summary>A restored cluster lacks what was published since its backup, also to newer topics.</summary>
    public void NoteRestore(long timeMicros)
    {
        if (_times is null)
            return;
        _times.State.ForgottenMicros = Math.Max(_times.State.ForgottenMicros, timeMicros);
        digest.Change(_times);
    }

    /// <summary>Describes the producers of a topic.</summary>
    public IEnumerable<ActiveProducers.Types.Entry> Of(Topic topic) =>
        from known in _byUse.Select(entry => entry.State)
        where known.Files == topic.Files
        select new ActiveProducers.Types.Entry
        {
            Partition = known.Partition,
            Producer = new ProducerEpoch { Id = known.Id, Epoch = known.Epoch },
            NextSequence = (known.Batches[^1].Sequence + known.Batches[^1].Count) & SequenceMask,
            UsedMicros = known.TimeMicros,
        };

    /// <summary>Forgets the producers of a topic that is deleted.</summary>
    public void Forget(Topic topic)
    {
        foreach (Entry entry in _byUse.Where(entry => entry.State.Files == topic.Files).ToArray())
            Drop(entry);
    }

    /// <summary>Takes an entry of a snapshot.</summary>
    public void Load(KafkaProducerTimes state) => digest.Change(_times = new Times(state));

    /// <inheritdoc cref="Load(KafkaProducerTimes)"/>
    public void Load(KafkaProducerInfo state) => Enqueue(Register(state));

    /// <summary>Forgets all.</summary>
    public void Clear()
    {
        _byId.Clear();
        _byUse.Clear();
        _times = null;
    }

    private static KafkaBatchResult? RepeatOf(KafkaProducerInfo? known, KafkaBatch batch)
    {
        if (known?.Epoch != batch.Epoch)
            return null;
        Batch? same = known.Batches.FirstOrDefault(one => one.Sequence == batch.Sequence && one.Count == batch.Count);
        return same is null ? null : new KafkaBatchResult { Verdict = Verdict.Repeated, Offset = same.Offset };
    }

    // Batches are stored in order, so this one is stored, too. It went to a deleted topic, or Java's producer has sent
    // more than five others to a new leader while it waited for the old one.
    private static bool PrecedesEntry(KafkaProducerInfo? known, KafkaBatch batch) =>
        known?.Epoch == batch.Epoch && Precedes(batch.Sequence, known.Batches[0].Sequence);

    private static bool Precedes(uint first, uint second) =>
        ((second - first) & SequenceMask) is > 0 and < SequenceMask / 2;

    private static long IssuedMicros(ulong id) => (long)(id >> IndexBits);

    private LinkedListNode<Entry>? Find(Partition partition, KafkaBatch batch) => batch.Producer == 0
        ? null
        : _byId.GetValueOrDefault((partition.Topic.Files, (uint)partition.Number, batch.Producer));

    private bool MayHaveLostHistory(Topic topic, KafkaProducerInfo? known, KafkaBatch batch)
    {
        // A topic's files are named by the time of its creation.
        bool isOlderThanTopic = IssuedMicros(batch.Producer) < (long)topic.Files;
        if (known is null)
            return isOlderThanTopic || MayBeForgotten(topic, batch.Producer);
        bool isFromBackup = known.TimeMicros < topic.RestoredMicros;
        // A paused replica may have passed on a batch that was meant for a deleted topic.
        bool mayBeLateCopy = isOlderThanTopic;
        bool isAhead = batch.Epoch > known.Epoch || Precedes(known.Batches[^1].Sequence, batch.Sequence);
        return isAhead && (isFromBackup || mayBeLateCopy) && MayBeForgotten(topic, batch.Producer);
    }

    // Only a full table displaces entries, and the oldest first. Those that go for their age are past every retry.
    private bool MayBeDisplaced(Topic topic, ulong id)
    {
        if (_byUse.Count < CountMax / 2)
            return false;
        long displacedUntilMicros = Math.Min(_times!.State.ForgottenMicros, _byUse.First!.Value.State.TimeMicros);
        return displacedUntilMicros >= Math.Max((long)topic.Files, IssuedMicros(id) - ClockMicros);
    }

    private Verdict Judge(Topic topic, KafkaProducerInfo? known, KafkaBatch batch)
    {
        if (batch.Epoch < known?.Epoch)
            return Verdict.StaleEpoch;
        bool isNext = known is null ? batch.Sequence == 0 || MayBeForgotten(topic, batch.Producer)
            : batch.Epoch > known.Epoch ? batch.Sequence == 0
            : batch.Sequence == ((known.Batches[^1].Sequence + known.Batches[^1].Count) & SequenceMask);
        return isNext ? Verdict.Appended : Verdict.OutOfOrder;
    }

    // A refusal stops a producer that was forgotten. But if any unknown one were accepted, its second batch could
    // overtake its first, which would then be lost.
    private bool MayBeForgotten(Topic topic, ulong id)
    {
        long forgottenMicros = Math.Max(_times?.State.ForgottenMicros ?? 0, topic.RestoredMicros);
        return forgottenMicros > 0 && IssuedMicros(id) <= forgottenMicros + ClockMicros;
    }

    private bool TryMakeRoom(long timeMicros)
    {
        while (_byUse.First?.Value is { } oldest && timeMicros - oldest.State.TimeMicros
            >= (_byUse.Count < CountMax ? KeptMicros : RetryMicros))
            Drop(oldest);
        return _byUse.Count < CountMax;
    }

    private void Note(LinkedListNode<Entry>? node, Partition partition, KafkaBatch batch, long timeMicros)
    {
        if (_times is null)
            Load(new KafkaProducerTimes());
        if (node is not null)
            _byUse.Remove(node);
        node ??= Register(
            new() { Files = partition.Topic.Files, Partition = (uint)partition.Number, Id = batch.Producer });
        KafkaProducerInfo state = node.Value.State;
        if (state.Epoch != batch.Epoch)
            state.Batches.Clear();
        if (state.Batches.Count == BatchesMax)
            state.Batches.RemoveAt(0);
        (state.Epoch, state.TimeMicros) = (batch.Epoch, timeMicros);
        state.Batches.Add(new Batch { Sequence = batch.Sequence, Count = batch.Count, Offset = partition.End });
        Enqueue(node);
    }

    private LinkedListNode<Entry> Register(KafkaProducerInfo state) =>
        _byId[(state.Files, state.Partition, state.Id)] = new(new Entry(state));

    private void Enqueue(LinkedListNode<Entry> node)
    {
        _byUse.AddLast(node);
        digest.Change(node.Value);
    }

    private void Drop(Entry entry)
    {
        _byId.Remove((entry.State.Files, entry.State.Partition, entry.State.Id), out LinkedListNode<Entry>? node);
        _byUse.Remove(node!);
        digest.Remove(entry);
        _times!.State.ForgottenMicros = Math.Max(_times.State.ForgottenMicros, entry.State.TimeMicros);
        digest.Change(_times);
    }

    private sealed class Entry(KafkaProducerInfo state) : TopicEntry
    {
        public KafkaProducerInfo State => state;

        public override TopicRecord ToRecord() => new() { KafkaProducer = state };
    }

    private sealed class Times(KafkaProducerTimes state) : TopicEntry
    {
        public KafkaProducerTimes State => state;

        public override TopicRecord ToRecord() => new() { KafkaProducerTimes = state };
    }
}
