using System.Diagnostics;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>Carries out the steps of one command, which <see cref="TopicConditions"/> has allowed.</summary>
/// <param name="state">What they change.</param>
/// <param name="index">The index of the command.</param>
/// <param name="timeMicros">Its time.</param>
/// <param name="batches">Its batches, as <see cref="TopicRules"/> has found them.</param>
internal readonly struct TopicChanges(TopicState state, LogIndex index, long timeMicros, Queue<BatchSummary> batches)
{
    /// <summary>Carries out a step.</summary>
    public TopicResult Apply(TopicStep step, StepMessages messages = default)
    {
        if (step.Kind == Kind.NewProducer)
            return new TopicResult { Producer = state.KafkaProducers.NewId(index, timeMicros) };
        if (step.Kind == Kind.ExpireProducers)
        {
            state.Producers.Expire(timeMicros);
            state.RequestNames.Expire(timeMicros);
            return new TopicResult();
        }
        if (step.Kind == Kind.Cancel && state.Find(step.Topic) is null)
            return new TopicResult();
        Topic topic = state.Find(step.Topic) ?? state.Create(
            step.Topic, step.Kind.IsCreation() ? step.Settings : null, timeMicros, PartitionerOf(step));
        if (step.Kind == Kind.Grow)
            state.Grow(topic, step.Settings.Partitions, index, timeMicros);
        if (step.Kind.IsSetting() && state.Rules.DefaultSizeOnlyRefuses)
            LiftDefaultSize(topic, step.Settings);
        TopicResult result = TopicConditions.ResultOf(topic);
        switch (step.Kind)
        {
            case var kind when kind.IsPublish():
                result.Partition = TopicConditions.PartitionOf(step, topic, index);
                Publish(topic.Partitions[result.Partition], step, messages, result);
                break;
            case var kind when kind.IsStage():
                result.Staged = new TransactionSteps(state, index, timeMicros)
                    .Stage(topic.Partitions[step.Partition], step, messages, batches);
                return result;
            case var kind when kind.IsAppend():
                Append(topic.Partitions[result.Partition = step.Partition], step, messages, result);
                break;
            // SET ignores the settings that later versions have added, as the replicas of older releases do.
            case Kind.Set:
                Configure(topic, TopicState.Merge(topic.Settings, step.Settings));
                break;
            case Kind.Configure or Kind.CreateConfigured:
                Configure(topic, TopicState.MergeAll(topic.Settings, step.Settings));
                break;
            case Kind.ConfigureCompaction or Kind.CreateCompacted:
                Configure(topic, TopicState.MergeWithCompaction(topic.Settings, step.Settings));
                break;
            case Kind.Keep:
                batches.TryDequeue(out BatchSummary block);
                BatchSource source = SourceOf(messages.Of(step), messages) with { IsAlwaysCopied = true };
                KeepSteps.Apply(state, topic.Partitions[step.Partition], step, block, source, timeMicros);
                break;
            case Kind.Schedule:
                new TimerSteps(state, topic, timeMicros).Set(step, result);
                return result;
            case Kind.Cancel:
                new TimerSteps(state, topic, timeMicros).Cancel(step.Timer, result);
                return result;
            case Kind.Fire:
                new TimerSteps(state, topic, timeMicros).Fire(step);
                break;
            case Kind.Delete:
                state.Delete(topic, index);
                return result;
            case Kind.Trim:
                Trim(topic, step, result);
                break;
            case Kind.Expire:
                Expire(topic);
                break;
            case Kind.DeleteConsumer:
                state.Delete(topic, topic.Consumers[step.Consumer]);
                break;
            case Kind.Commit or Kind.Join or Kind.Leave or Kind.Reset:
            case Kind.Share or Kind.ShareFifo or Kind.ShareByKey:
                ChangeConsumer(topic, step, result);
                break;
            case Kind.Take or Kind.TakeFifo or Kind.TakeByKey:
                QueueOf(topic, step).Take(step, index, timeMicros, result);
                break;
            case Kind.Settle:
                QueueOf(topic, step).Settle(step, timeMicros, result);
                break;
            case Kind.NoteKeys:
                QueueOf(topic, step).NoteKeys(step);
                break;
            case Kind.Unpark:
                QueueOf(topic, step).Unpark(step);
                break;
            case Kind.Wake:
                QueueOf(topic, step).Wake(timeMicros, step.SparesLeases);
                break;
            case var kind when kind.IsControl():
                new ConsumerControl(state, topic.Consumers[step.Consumer], step).Apply(index, timeMicros, result);
                break;
            // These have had their effect above.
            case Kind.Create or Kind.CreateWithPartitioner or Kind.Grow:
                break;
            default:
                throw HasNoCase(step.Kind);
        }
        if (topic.Queues.Count > 0)
            state.QueuesChanged?.Invoke(topic);
        Retention.TrimToSize(state, topic, index, timeMicros);
        // A leader of 0.3.0 lets a lower size remove too much; the rest must not follow it.
        if (step.Kind == Kind.Set && !state.Rules.OlderStayDueAfterSet)
            topic.DroppedMicros = 0;
        return result;
    }

    /// <summary>Stops a replica that would otherwise acknowledge a valid step without its effect.</summary>
    public static UnreachableException HasNoCase(Kind kind) => new($"a step of kind {kind} cannot be applied");

    /// <summary>Whether an EXPIRE would change a topic.</summary>
    public static bool HasExpired(Topic topic, long timeMicros) =>
        topic.Partitions.Any(partition => Retention.IsDue(partition, timeMicros))
        || topic.Consumers.Values.Any(consumer => consumer.HasEndedLease(timeMicros));

    // Replicas of 0.3.0 apply a CREATE, too, and do not know that field.
    private static Partitioner PartitionerOf(TopicStep step) =>
        step.Kind is Kind.CreateWithPartitioner or Kind.CreateConfigured or Kind.CreateCompacted
            ? step.Settings?.Partitioner ?? default
            : default;

    private static Partition[] Named(Topic topic, TopicStep step) =>
        step.HasPartition ? [topic.Partitions[step.Partition]] : topic.Partitions;

    private static JobQueue QueueOf(Topic topic, TopicStep step) => topic.Consumers[step.Consumer].Queue!;

    private static ReadOnlySpan<byte> Skip(ReadOnlySpan<byte> batch, int count, out BatchSummary summary)
    {
        if (!CompressedBatch.Begins(batch))
        {
            ReadOnlySpan<byte> rest = MessageBatch.Skip(batch, count);
            summary = MessageBatch.Measure(rest);
            return rest;
        }
        byte[] marked = new CompressedBatch(batch).Skip(count);
        summary = new CompressedBatch(marked).Summary;
        return marked;
    }

    private BatchSource SourceOf(ReadOnlySpan<byte> batch, StepMessages all) =>
        new(index, all.BytesToEnd(batch)) { IsAlwaysCopied = all.IsOneOfSeveral };

    private void Configure(Topic topic, TopicSettings settings)
    {
        state.Configure(topic, settings);
        if (settings.HasPartitionBytes)
            topic.DroppedMicros = 0;
        KafkaOffsets.NoteSettings(state, topic);
    }

    // Once the topic stops waiting for its consumers, a size that nobody has chosen would remove messages.
    private void LiftDefaultSize(Topic topic, TopicSettings? changes)
    {
        if (changes is { HasUntilConsumed: true, UntilConsumed: false }
            && topic.Settings is { UntilConsumed: true, Bytes: TopicLimits.DefaultBytes, HasPartitionBytes: false })
            state.Configure(topic, new TopicSettings(topic.Settings) { Bytes = 0 });
    }

    private void Publish(Partition partition, TopicStep step, StepMessages all, TopicResult result)
    {
        ReadOnlySpan<byte> messages = all.Of(step);
        BatchSummary batch = batches.Dequeue();
        if (state.Producers.Find(partition, step) is { } known)
        {
            ulong last = known.Sequences[^1];
            if (step.Sequences[^1] <= last)
            {
                result.Skipped = (uint)batch.Count;
                result.Partition = known.Partition;
                if (known.OffsetOfRepeat(step.Sequences, batch.Count) is { } offset)
                    result.Offset = offset;
                return;
            }
            while (step.Sequences[(int)result.Skipped] <= last)
                result.Skipped++;
            if (result.Skipped > 0)
                messages = Skip(messages, (int)result.Skipped, out batch);
        }
        result.Offset = partition.End;
        state.Append(partition, messages, batch, timeMicros, SourceOf(messages, all));
        if (step.Producer.Length > 0)
            state.Producers.Note(partition, step, timeMicros);
        state.RequestNames.Note(RequestNames.Read(partition.Topic, step), timeMicros);
    }

    private void Append(Partition partition, TopicStep step, StepMessages all, TopicResult result)
    {
        ReadOnlySpan<byte> rest = all.Of(step);
        foreach (KafkaBatch batch in step.Batches)
        {
            bool resumes = step.Kind == Kind.Resume && result.Batches.Count == 0;
            KafkaBatchResult outcome = state.KafkaProducers.Admit(partition, batch, timeMicros, resumes);
            result.Batches.Add(outcome);
            for (int left = (int)batch.Count; left > 0;)
            {
                BatchSummary part = batches.Dequeue();
                if (outcome.Verdict == KafkaBatchResult.Types.Verdict.Appended)
                    state.Append(partition, rest[..part.Length], part, timeMicros, SourceOf(rest, all));
                rest = rest[part.Length..];
                left -= part.Count;
            }
        }
    }

    private void Trim(Topic topic, TopicStep step, TopicResult result)
    {
        foreach (Partition partition in Named(topic, step))
        {
            if (step.Purges)
                Purge(partition, step);
            ulong offset = step.HasOffset ? step.Offset : partition.End;
            if (step.ForRetention)
                Retention.Remove(state, partition, offset, index, timeMicros);
            else
                state.Trim(partition, offset, index);
            foreach (JobQueue queue in topic.Queues)
                result.DroppedJobs += queue.DropTrimmed(partition);
        }
    }

    private void Purge(Partition partition, TopicStep trim)
    {
        if (!state.Rules.RemembersPurges)
            return;
        partition.Purged = trim.HasOffset ? Math.Clamp(trim.Offset, partition.Purged, partition.End) : partition.End;
        state.Digest.Change(partition);
    }

    private void Expire(Topic topic)
    {
        foreach (Partition partition in topic.Partitions)
            Retention.TrimExpired(state, partition, index, timeMicros);
        foreach (Consumer consumer in topic.Consumers.Values)
        {
            if (!RemoveMembers(consumer, leaving: ""))
                continue;
            consumer.Rebalance(index.Value);
            state.Digest.Change(consumer);
        }
    }

    private void ChangeConsumer(Topic topic, TopicStep step, TopicResult result)
    {
        bool isNew = !topic.Consumers.TryGetValue(step.Consumer, out Consumer? consumer);
        consumer ??= state.Create(topic, new ConsumerInfo
        {
            Name = step.Consumer,
            Positions =
            {
                topic.Partitions.Select(
                    one => new ConsumerPosition { Partition = (uint)one.Number, Offset = one.First }),
            },
        }, timeMicros);
        if (step.Kind == Kind.Commit)
            consumer.Commit(step.Partition, step.Offset);
        foreach (Partition partition in isNew || step.Kind == Kind.Reset ? Named(topic, step) : [])
        {
            ulong offset = step.HasOffset ? Math.Min(step.Offset, partition.End) : partition.First;
            consumer.Reset(partition, offset);
        }
        if (step.Kind.IsShare() && consumer.Queue is null)
            state.Share(topic, consumer);
        if (step.Kind.Order() != JobOrder.None && (isNew || step.Converts))
            consumer.Queue!.Order = step.Kind.Order();
        if (step.Kind == Kind.Join)
        {
            if (Renew(consumer, step) | RemoveMembers(consumer, leaving: ""))
                consumer.Rebalance(index.Value);
            result.Paused = consumer.Info.Paused;
            if (topic.Boundaries.Count > 0)
                consumer.NoteDelivered(step);
            if (!result.Paused)
                result.Assigned.Add(consumer.AssignmentOf(step.Member));
        }
        else if (step.Kind == Kind.Leave && RemoveMembers(consumer, step.Member))
            consumer.Rebalance(index.Value);
        KafkaOffsets.NoteStep(state, consumer.Info, step, timeMicros);
        state.Digest.Change(consumer);
    }

    // True if the member is new.
    private bool Renew(Consumer consumer, TopicStep step)
    {
        ConsumerMember? member = consumer.Info.Members.FirstOrDefault(member => member.Name == step.Member);
        bool isNew = member is null;
        if (member is null)
        {
            consumer.Info.Members.Add(member = new ConsumerMember { Name = step.Member });
            state.MemberCount++;
        }
        member.ExpiresMicros = timeMicros + (step.LeaseMs * 1_000L);
        return isNew;
    }

    // Also removes those whose lease has ended.
    private bool RemoveMembers(Consumer consumer, string leaving)
    {
        IList<ConsumerMember> members = consumer.Info.Members;
        int before = members.Count;
        if (state.Rules.CountsMemberCrashes)
            CrashWatches.NoteLapses(consumer, leaving, timeMicros);
        for (int i = before - 1; i >= 0; i--)
        {
            if (members[i].Name == leaving || members[i].ExpiresMicros <= timeMicros)
                members.RemoveAt(i);
        }
        state.MemberCount -= before - members.Count;
        return members.Count < before;
    }
}
