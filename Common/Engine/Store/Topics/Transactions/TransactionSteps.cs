using Chorus.Common.Protocol;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.KafkaTransactionStep.Types.Kind;
using Outcome = Chorus.Common.Protocol.TransactionalIdInfo.Types.Outcome;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Common.KeyValue;

/// <summary>Checks and carries out one valid step of Kafka's transactions. Any step may come late, or twice.</summary>
/// <param name="state">What it changes.</param>
/// <param name="index">The index of its command.</param>
/// <param name="timeMicros">The time of its command.</param>
internal readonly struct TransactionSteps(TopicState state, LogIndex index, long timeMicros)
{
    // Sequences have 31 bits, and wrap.
    private const uint SequenceMask = int.MaxValue;

    private TransactionTable Table => state.Transactions;

    /// <summary>Applies the step of a KAFKA_TRANSACTION.</summary>
    public TransactionReply Apply(string name, KafkaTransactionStep step)
    {
        TransactionalId? id = Table.Find(name);
        switch (step.Kind)
        {
            case Kind.Probe:
                return new TransactionReply();
            case Kind.Init or Kind.Raise:
                return Init(name, id, step);
            case Kind.Expire:
                return Expire(id, step);
        }
        Verdict verdict = TransactionQueries.CheckProducer(id, step.Producer);
        if (verdict != Verdict.Ok)
            return Refuse(verdict);
        return step.Kind == Kind.Offsets ? HoldOffsets(id!, step) : BeginOrEnd(id!, step);
    }

    /// <summary>Applies a STAGE.</summary>
    /// <param name="partition">Its partition.</param>
    /// <param name="step">The step.</param>
    /// <param name="messages">Its messages.</param>
    /// <param name="parts">The same, as <see cref="TopicRules"/> has divided them.</param>
    public TransactionReply Stage(
        Partition partition, TopicStep step, StepMessages messages, IEnumerable<BatchSummary> parts)
    {
        TransactionalId? id = Table.Find(step.Stage.TransactionalId);
        KafkaBatch batch = step.Batches[0];
        Verdict verdict = TransactionQueries.CheckProducer(id, new() { Id = batch.Producer, Epoch = batch.Epoch });
        if (verdict != Verdict.Ok)
            return Refuse(verdict);
        if (id!.Open is null)
            return Refuse(Verdict.NotOpen);
        var reply = new TransactionReply
        {
            Verdict = TryStage(id, partition, step, messages, parts),
            Index = id.Info.SequencesIndex,
            Transaction = id.Info.BeginIndex,
        };
        if (reply.Verdict != Verdict.Ok)
            return reply;
        reply.Offset = id.Open.Find(partition, batch.Sequence, batch.Count)!.Value.OffsetIn(partition);
        if (state.Rules.StagesReportControlIndex)
            reply.ControlIndex = id.Info.ControlIndex;
        return reply;
    }

    private static TransactionReply Refuse(Verdict verdict) => new() { Verdict = verdict };

    private static bool IsNext(TransactionalId id, PartitionKey partition, TopicStep step)
    {
        uint sequence = step.Batches[0].Sequence;
        if (id.Sequences.TryGetValue(partition, out uint next))
            return sequence == next;
        bool mayBeForgotten = id.Info.SequencesIndex != 0;
        return sequence == 0 || (mayBeForgotten && step.Stage.Resumes);
    }

    private Verdict TryStage(
        TransactionalId id, Partition partition, TopicStep step, StepMessages all, IEnumerable<BatchSummary> parts)
    {
        ReadOnlySpan<byte> messages = all.Of(step);
        KafkaBatch batch = step.Batches[0];
        var key = PartitionKey.Of(partition);
        long bytes = messages.Length + TransactionRules.EntryBytes;
        // A paused replica may pass on a batch of a transaction that was aborted since. The abort has forgotten the
        // sequences, so only this index keeps the batch out of the next transaction.
        if (step.Stage.Index != id.Info.SequencesIndex)
            return Verdict.Stale;
        // A repeat takes no room, so it is recognized before the limit is checked.
        if (id.Open!.Find(partition, batch.Sequence, batch.Count) is { } staged)
            return staged.DiffersFrom(step.Stage.Fingerprint) ? Verdict.RepeatDiffers : Verdict.Ok;
        if (!IsNext(id, key, step))
            return Verdict.OutOfOrder;
        if (CheckRoom(id, bytes) is { } limit)
            return limit;
        if (id.Open.WouldOutgrow(partition, messages.Length))
        {
            Table.Activity.NoteRefusal(id.Info.Name, $"it exceeds the size of topic {step.Topic}", timeMicros);
            return Verdict.ExceedsTopic;
        }
        if (Retention.IsFull(partition.Topic))
            return Verdict.TopicFull;
        if (!Table.TrySetSequence(id, key, (batch.Sequence + batch.Count) & SequenceMask, index))
            return Verdict.Crowded;
        var info = new StagedInfo
        {
            TransactionalId = id.Info.Name,
            Index = index.Value,
            Files = key.Files,
            Partition = key.Number,
            Sequence = batch.Sequence,
            BatchCount = batch.Count,
            Fingerprint = state.Rules.KeepsFingerprints ? step.Stage.Fingerprint : 0,
        };
        foreach (BatchSummary part in parts)
        {
            var source = new BatchSource(index, all.BytesToEnd(messages));
            Table.Stage(id, new StagedEntry(info, messages[..part.Length], part) { Source = source });
            messages = messages[part.Length..];
            info.BatchCount = 0;
        }
        return Verdict.Ok;
    }

    // Null if the transaction has room for one more entry.
    private Verdict? CheckRoom(TransactionalId id, long bytes)
    {
        if (state.Rules.LimitsTransactionsByBatches)
        {
            if (id.Open!.Entries.Count < TransactionRules.EntriesMax)
                return null;
            Table.Activity.NoteRefusal(id.Info.Name, TransactionRules.TooManyBatchesText, timeMicros);
            return Verdict.TooManyBatches;
        }
        if (id.Open!.Bytes + bytes <= TransactionRules.Version7BytesMax)
            return null;
        Table.Activity.NoteRefusal(id.Info.Name, TransactionRules.TooLargeText, timeMicros);
        return Verdict.TooLarge;
    }

    private TransactionReply Init(string name, TransactionalId? id, KafkaTransactionStep step)
    {
        bool isRaise = step.Kind == Kind.Raise;
        bool isRepeat = isRaise && step.Producer.Equals(id?.Info.RaisedFrom);
        if (id is not null && !isRepeat && !step.Producer.Equals(id.Info.Producer))
            return Refuse(isRaise ? Verdict.Fenced : Verdict.Stale);
        id ??= Table.TryAdd(name, index, timeMicros);
        if (id is null)
            return Refuse(Verdict.Crowded);
        if (!isRepeat)
            BeginEpoch(id, step);
        Table.NoteControl(id, index, timeMicros);
        return new TransactionReply { Producer = id.Info.Producer, Index = index.Value };
    }

    private void BeginEpoch(TransactionalId id, KafkaTransactionStep step)
    {
        Abort(id);
        TransactionalIdInfo info = id.Info;
        if (info.Producer?.Epoch < TransactionRules.EpochMax)
            info.Producer.Epoch++;
        else
            info.Producer = new ProducerEpoch { Id = state.KafkaProducers.NewId(index, timeMicros) };
        info.RaisedFrom = step.Kind == Kind.Raise ? step.Producer : null;
        info.TimeoutMs = step.TimeoutMs;
        info.Outcome = Outcome.None;
        // The epoch keeps all earlier requests out, so every connection may begin with these.
        info.OffsetsIndex = 0;
        info.SequencesIndex = 0;
    }

    private TransactionReply Expire(TransactionalId? id, KafkaTransactionStep step)
    {
        // The producer may have begun another transaction since the leader saw the timeout.
        if (id?.Open is null || id.Info.BeginIndex != step.Index)
            return Refuse(Verdict.NotOpen);
        Abort(id);
        id.Info.Producer.Epoch++;
        id.Info.Outcome = Outcome.TimedOut;
        Table.NoteControl(id, index, timeMicros);
        Table.Activity.NoteTimeout(id.Info, timeMicros);
        return new TransactionReply();
    }

    private TransactionReply HoldOffsets(TransactionalId id, KafkaTransactionStep step)
    {
        if (id.Open is null)
            return Refuse(Verdict.NotOpen);
        // Late offsets must neither replace newer ones, nor join the transaction after their own was aborted.
        if (step.Index != id.Info.OffsetsIndex)
            return new TransactionReply { Verdict = Verdict.Stale, Index = id.Info.OffsetsIndex };
        if (HeldOffsets.Check(state, step.Offsets) is { } refusal)
            return refusal;
        if (CheckRoom(id, TransactionRules.BytesOf(step.Offsets)) is { } limit)
            return Refuse(limit);
        HeldOffsets.CreateConsumers(state, step.Offsets, timeMicros);
        var info = new StagedInfo { TransactionalId = id.Info.Name, Index = index.Value, Offsets = step.Offsets };
        Table.Stage(id, new StagedEntry(info));
        id.Info.OffsetsIndex = index.Value;
        state.Digest.Change(id);
        return new TransactionReply { Index = index.Value };
    }

    private TransactionReply BeginOrEnd(TransactionalId id, KafkaTransactionStep step)
    {
        // A request does not name its transaction, so a late commit or abort would end the next one halfway. See
        // "Late requests" in docs/design/transactions.md.
        if (step.Index != id.Info.ControlIndex)
            return new TransactionReply { Verdict = Verdict.Stale, Index = id.Info.ControlIndex };
        bool hasCommitted = id.Open is null && id.Info.Outcome == Outcome.Committed;
        switch (step.Kind)
        {
            case Kind.Begin when id.Open is null:
                Begin(id);
                break;
            case Kind.Commit when id.Open is not null:
                Commit(id, id.Open);
                break;
            case Kind.Commit when !hasCommitted:
            case Kind.Abort when hasCommitted && !step.AfterFailedBegin:
                return Refuse(Verdict.NotOpen);
            case Kind.Abort:
                Abort(id, MayHaveLateOffsets(id, step));
                break;
        }
        // Also after a repeat: the connection of the first attempt may hold another copy.
        Table.NoteControl(id, index, timeMicros);
        return new TransactionReply { Index = index.Value, SequencesIndex = id.Info.SequencesIndex };
    }

    private void Begin(TransactionalId id)
    {
        id.Open = new OpenTransaction();
        id.Info.BeginIndex = index.Value;
        id.Info.BeginMicros = timeMicros;
        id.Info.RaisedFrom = null;
    }

    // A client sends offsets only after the response to an AddOffsetsToTxn. The connection that has opened the
    // transaction knows whether it has had that request, and any other would have moved the control index for it.
    private bool MayHaveLateOffsets(TransactionalId id, KafkaTransactionStep abort) =>
        !(state.Rules.AbortsKeepOffsetsIndex && abort.WithoutOffsets && abort.Index == id.Info.BeginIndex);

    private void Abort(TransactionalId id, bool mayHaveLateOffsets = true)
    {
        if (id.Open is not null)
            Table.Activity.NoteAbort();
        Table.Close(id);
        // Some clients use the sequences of unacknowledged batches again, and others skip them.
        Table.ForgetSequences(id, index);
        if (mayHaveLateOffsets)
            id.Info.OffsetsIndex = index.Value;
        id.Info.Outcome = Outcome.Aborted;
    }

    // Nothing here can fail: all limits were checked when the entries were staged.
    private void Commit(TransactionalId id, OpenTransaction open)
    {
        List<Topic> changed = [];
        foreach (StagedEntry entry in open.Entries)
        {
            if (entry.Offsets is { } offsets)
            {
                HeldOffsets.Store(state, offsets, entry.Index, timeMicros, changed);
            }
            else if (FindPartition(entry.Partition) is { } partition)
            {
                Append(partition, entry);
                changed.Add(partition.Topic);
            }
        }
        Table.Close(id);
        id.Info.Outcome = Outcome.Committed;
        Table.Activity.NoteCommit(open.Bytes);
        if (open.Partitions.Select(FindPartition).Contains(null))
            Table.Activity.LostTopic?.Invoke(id.Info.Name);
        foreach (Topic topic in changed.Distinct())
        {
            if (topic.Queues.Count > 0)
                state.QueuesChanged?.Invoke(topic);
            Retention.TrimToSize(state, topic, index, timeMicros);
        }
    }

    // Null if its topic was deleted.
    private Partition? FindPartition(PartitionKey key)
    {
        Topic? topic = state.FindByFiles(key.Files);
        return topic?.Partitions.ElementAtOrDefault((int)key.Number);
    }

    // The messages are neither copied nor read, since for a large transaction either could cause an election.
    private void Append(Partition partition, StagedEntry entry)
    {
        state.Append(
            partition, entry.Messages.Span, entry.Summary, timeMicros, entry.Source, messagesChecksum: entry.Checksum,
            immutableMessages: entry.Messages);
    }
}
