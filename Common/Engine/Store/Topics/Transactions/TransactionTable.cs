using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The transactional ids of Kafka's producers, with all that their open transactions hold. It keeps the limits and the
/// digest; <see cref="TransactionSteps"/> has the rules.
/// </summary>
internal sealed class TransactionTable(TopicState state)
{
    // Bounds the work of one command.
    private const int ExpiredIdsMax = 16;

    // No two ids have the same index, since a step names one.
    private static readonly Comparer<TransactionalId> ByUse =
        Comparer<TransactionalId>.Create((left, right) => left.Info.ControlIndex.CompareTo(right.Info.ControlIndex));

    private readonly Dictionary<string, TransactionalId> _byName = [];
    private readonly SortedSet<TransactionalId> _open = new(ByUse);
    private readonly SortedSet<TransactionalId> _idle = new(ByUse);
    private readonly SortedSet<TransactionalId> _idleWithSequences = new(ByUse);
    private readonly IdSeries _series = new();
    private int _sequenceCount;

    /// <summary>The number of ids.</summary>
    public int Count => _byName.Count;

    /// <summary>All ids, in an order that differs between replicas.</summary>
    public IReadOnlyCollection<TransactionalId> Ids => _byName.Values;

    /// <summary>The ids that have an open transaction.</summary>
    public IReadOnlyCollection<TransactionalId> Open => _open;

    /// <summary>The size of all open transactions. May be read without the lock.</summary>
    public long StagedBytes { get; private set; }

    /// <summary>The length of the metadata of all held offsets.</summary>
    public long HeldMetadataBytes { get; set; }

    /// <summary>What this node has measured as leader.</summary>
    public TransactionTimers Timers => field ??= new(this);

    /// <summary>What this node has seen happen.</summary>
    public TransactionActivity Activity { get; } = new();

    /// <summary>All entries of a snapshot. They must follow the consumers.</summary>
    public IEnumerable<TopicEntry> All => [.. _idle, .. _open, .. _open.SelectMany(id => id.Open!.Entries)];

    public TransactionalId? Find(string name) => _byName.GetValueOrDefault(name);

    /// <summary>Adds an id without a producer; null if the table is full of open transactions.</summary>
    public TransactionalId? TryAdd(string name, LogIndex index, long timeMicros)
    {
        for (int i = 0; i < ExpiredIdsMax && _idle.Min is { } oldest; i++)
        {
            bool isExpired = timeMicros - oldest.Info.UsedMicros >= TransactionRules.IdleMicrosMax;
            if (!isExpired && Count < TransactionRules.IdsMax)
                break;
            // An application that fills the table must not push out the few ids of the others.
            TransactionalId? surplus =
                state.Rules.EvictsLongSeriesFirst && !isExpired ? _series.FirstOfLongSeries(_idle) : null;
            Remove(surplus ?? oldest);
        }
        if (Count >= TransactionRules.IdsMax)
            return null;
        var id = new TransactionalId(new TransactionalIdInfo { Name = name, ControlIndex = index.Value });
        _byName[name] = id;
        _series.Add(name);
        return id;
    }

    /// <summary>Must follow each step that adds an id, or may have opened or ended its transaction.</summary>
    public void NoteControl(TransactionalId id, LogIndex index, long timeMicros)
    {
        Unlist(id);
        id.Info.ControlIndex = index.Value;
        id.Info.UsedMicros = timeMicros;
        List(id);
    }

    /// <summary>Adds to the open transaction of an id.</summary>
    public void Stage(TransactionalId id, StagedEntry entry)
    {
        id.Open!.Add(entry);
        StagedBytes += entry.Bytes;
        if (entry.Offsets is { } offsets)
            HeldOffsets.Hold(state, offsets);
        state.Digest.AddImmutable(entry, entry.Record);
    }

    /// <summary>Drops the transaction of an id, if one is open.</summary>
    public void Close(TransactionalId id)
    {
        if (id.Open is not { } open)
            return;
        foreach (StagedEntry entry in open.Entries)
        {
            if (entry.Offsets is { } offsets)
                HeldOffsets.Release(state, offsets);
            state.Digest.Remove(entry);
        }
        StagedBytes -= open.Bytes;
        id.Open = null;
        id.Info.BeginIndex = 0;
        id.Info.BeginMicros = 0;
    }

    /// <summary>Notes the next sequence of an id with an open transaction; false if there is no room for it.</summary>
    public bool TrySetSequence(TransactionalId id, PartitionKey partition, uint next, LogIndex index)
    {
        if (!id.Sequences.ContainsKey(partition))
        {
            if (_sequenceCount >= TransactionRules.SequencesMax && _idleWithSequences.Min is { } oldest)
                ForgetSequences(oldest, index);
            if (_sequenceCount >= TransactionRules.SequencesMax)
                return false;
            _sequenceCount++;
        }
        id.Sequences[partition] = next;
        state.Digest.Change(id);
        return true;
    }

    /// <summary>Forgets all sequences of an id.</summary>
    public void ForgetSequences(TransactionalId id, LogIndex index) => Forget(id, [.. id.Sequences.Keys], index);

    /// <summary>Forgets the sequences in a topic that is deleted. A commit skips what is staged for it.</summary>
    public void ForgetSequences(Topic topic, LogIndex index)
    {
        foreach (TransactionalId id in _open.Concat(_idleWithSequences).ToArray())
        {
            PartitionKey[] partitions = [.. id.Sequences.Keys.Where(key => key.Files == topic.Files)];
            if (partitions.Length > 0)
                Forget(id, partitions, index);
        }
    }

    /// <summary>Removes all ids. A backup may hold a part of a transaction, which its producer must not commit.
    /// </summary>
    public void BeginNewCluster()
    {
        foreach (TransactionalId id in _byName.Values.ToArray())
            Remove(id);
    }

    /// <summary>Forgets everything, before a snapshot is loaded.</summary>
    public void Clear()
    {
        _byName.Clear();
        _series.Clear();
        _open.Clear();
        _idle.Clear();
        _idleWithSequences.Clear();
        _sequenceCount = 0;
        StagedBytes = 0;
        HeldMetadataBytes = 0;
    }

    /// <summary>Takes an id from a snapshot; false if it does not fit.</summary>
    public bool TryLoad(TransactionalIdInfo info)
    {
        var id = new TransactionalId(info) { Open = info.BeginIndex == 0 ? null : new OpenTransaction() };
        if (info.Producer is null || !_byName.TryAdd(info.Name, id))
            return false;
        foreach (TransactionalIdInfo.Types.Sequence sequence in info.Sequences)
            id.Sequences[new PartitionKey(sequence.Files, sequence.Partition)] = sequence.Next;
        info.Sequences.Clear();
        _series.Add(info.Name);
        _sequenceCount += id.Sequences.Count;
        List(id);
        return true;
    }

    /// <summary>The same for a <see cref="StagedEntry"/>.</summary>
    public bool TryLoadStaged(TopicRecord record)
    {
        if (Find(record.Staged.TransactionalId) is not { Open: not null } id || StagedEntry.Of(record) is not { } entry)
            return false;
        Stage(id, entry);
        return true;
    }

    private void Forget(TransactionalId id, PartitionKey[] partitions, LogIndex index)
    {
        foreach (PartitionKey partition in partitions)
            id.Sequences.Remove(partition);
        id.Sequences.TrimExcess();
        _sequenceCount -= partitions.Length;
        if (id.Sequences.Count == 0)
            _idleWithSequences.Remove(id);
        id.Info.SequencesIndex = index.Value;
        state.Digest.Change(id);
    }

    private void Remove(TransactionalId id)
    {
        Close(id);
        Unlist(id);
        _byName.Remove(id.Info.Name);
        _series.Remove(id.Info.Name);
        _sequenceCount -= id.Sequences.Count;
        state.Digest.Remove(id);
    }

    private void List(TransactionalId id)
    {
        (id.Open is null ? _idle : _open).Add(id);
        if (id.Open is null && id.Sequences.Count > 0)
            _idleWithSequences.Add(id);
        state.Digest.Change(id);
    }

    private void Unlist(TransactionalId id)
    {
        _open.Remove(id);
        _idle.Remove(id);
        _idleWithSequences.Remove(id);
    }
}
