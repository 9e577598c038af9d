using System.Text;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>Decides whether valid steps may take place. Changes nothing, so a transaction fails as a whole.</summary>
internal sealed class TopicConditions(TopicState state, ISlots slots)
{
    /// <summary>The reply for the first step that fails; null if all may take place.</summary>
    /// <param name="steps">The steps.</param>
    /// <param name="index">The index of their command.</param>
    /// <param name="isEdit">Whether the command also has keys.</param>
    public TopicReply? Check(TopicSteps steps, LogIndex index, bool isEdit)
    {
        HashSet<string>? created = null;
        for (int i = 0; i < steps.Steps.Count; i++)
        {
            TopicStep step = steps.Steps[i];
            TopicReply? failure;
            if (step.Kind is Kind.NewProducer or Kind.ExpireProducers)
                continue;
            if (state.Find(step.Topic) is { } topic)
                failure = Check(topic, step, index);
            else if (step.Kind.IsCreation() || (step.Kind.IsPublish() && step.TopicId == 0))
                failure = CheckNew(step, created ??= []);
            else if (step is { Kind: Kind.Schedule or Kind.Cancel, TopicId: 0 })
                failure = step.Kind == Kind.Schedule ? CheckNew(step, created ??= []) : null;
            else
                failure = Fail(Failure.NoTopic, $"there is no topic {step.Topic}");
            if (failure is null && step.Kind == Kind.Settle && JobRules.HasEffects(steps, isEdit))
                failure = CheckReceipts(step);
            if (failure is null || (failure.Failure == Failure.Full && FinishesMessageOf(step.Topic, steps)))
                continue;
            failure.Step = (uint)i;
            return failure;
        }
        return null;
    }

    /// <summary>Refuses more partitions for a compacted topic that has messages.</summary>
    private static TopicReply? CheckCompactedGrowth(Topic topic) =>
        topic.IsCompacted && topic.Partitions.Any(partition => partition.First < partition.End)
            ? Fail(Failure.Compacted, $"topic {topic.Name} is or was compacted, and with more partitions a newer "
                + "message or a tombstone would no longer remove the older ones of its key; copy the messages to a new "
                + "topic")
            : null;

    /// <summary>The partition of a publish; it may not exist.</summary>
    public static uint PartitionOf(TopicStep step, Topic topic, LogIndex index) =>
        step.HasPartition ? step.Partition
        : topic.Partitions.Length == 1 ? 0
        : ChoosePartition(step, topic, topic.Partitions.Length) ?? AnyPartition(topic, index.Value);

    /// <summary>The one among a number of partitions for its key or its producer; null if it has neither.</summary>
    public static uint? ChoosePartition(TopicStep step, Topic topic, int partitions) => (uint?)PartitionChoice.Of(
        partitions, TryGetFirstKey(step, out var key), key, step.Producer, partitioner: topic.Settings.Partitioner);

    /// <summary>A partition that varies with a number.</summary>
    public static uint AnyPartition(Topic topic, ulong number) =>
        (uint)((number * 0x9E3779B97F4A7C15 >> 32) % (ulong)topic.Partitions.Length);

    /// <summary>What every result says.</summary>
    public static TopicResult ResultOf(Topic topic) => new()
    {
        TopicId = topic.Id,
        Partitions = topic.Settings.Partitions,
        Partitioner = topic.Settings.Partitioner,
        Compact = topic.Settings.Compact,
    };

    // A message that was in hand when its topic got more partitions is still the same. Other steps depend on their
    // number, or come from a client that must learn of the new ones.
    private static bool FitsId(Topic topic, TopicStep step) => step.TopicId == 0 || step.TopicId == topic.Id
        || (step.Kind is Kind.Commit or Kind.Mark && topic.Boundaries.HasFormerId(step.TopicId));

    private static bool TryGetFirstKey(TopicStep step, out ReadOnlySpan<byte> key)
    {
        if (step.Kind == Kind.Publish)
            return MessageBatch.TryGetFirstKey(step.Messages.Span, out key);
        key = step.FirstKey.Span;
        return step.HasFirstKey;
    }

    private static bool HasKeys(TopicStep step) =>
        step.Kind == Kind.Publish ? MessageBatch.HasKeys(step.Messages.Span) : step.HasKeys;

    // Clients of 0.3.0 choose by the slot, so one key would go to two partitions.
    private static TopicReply? CheckPartitioner(Topic topic, TopicStep step) =>
        topic.Settings is { Partitioner: not Partitioner.Slot, Partitions: > 1 }
        && step is { HasPartition: true, KnowsPartitioner: false } && HasKeys(step)
            ? Fail(Failure.OtherPartitioner, $"topic {topic.Name} assigns keys to partitions as Kafka does; publish "
                + "keys to it with a client of 0.4.0 or later")
            : null;

    // Kafka's port checks the batches of an APPEND, which Apply cannot decompress.
    private static TopicReply? CheckKeys(Topic topic, TopicStep step)
    {
        if (!topic.Settings.Compact)
            return null;
        bool hasKeyless = step.Kind.MayBeCompressed() ? step.HasKeyless : MessageBatch.HasKeyless(step.Messages.Span);
        return hasKeyless ? Fail(Failure.NoKey, TopicRules.NoKeyText(topic.Name)) : null;
    }

    private static TopicReply? CheckCompaction(Topic topic, TopicStep step)
    {
        bool compacts = step is { Kind: Kind.ConfigureCompaction, Settings.Compact: true };
        if (!topic.IsCompacted && !compacts)
            return null;
        if (!topic.IsCompacted && topic.Boundaries is [.., { } last]
            && topic.Partitions.Any(partition => partition.First < last.EndOf(partition.Number)))
        {
            return Fail(Failure.Compacted, $"topic {topic.Name} has messages from before it got more partitions, which "
                + "no newer message or tombstone of their key would remove; trim those, or copy the messages to a "
                + "new compacted topic");
        }
        if (topic.Queues.Count > 0)
        {
            return Fail(Failure.Compacted, $"topic {topic.Name} has the shared consumer {topic.Queues[0].Name}, whose "
                + "jobs compaction would remove; delete that consumer first");
        }
        return TopicState.Merge(topic.Settings, step.Settings).UntilConsumed
            ? Fail(Failure.Compacted, $"topic {topic.Name} cannot keep messages until they are consumed and also be "
                + "compacted, now or earlier; choose one of the two, or use another topic")
            : null;
    }

    private static TopicReply Fail(Failure failure, string message) => new() { Failure = failure, Message = message };

    private static TopicReply WrongOffset(ulong actual, string message) =>
        new() { Failure = Failure.WrongOffset, Message = message, Results = { new TopicResult { Offset = actual } } };

    private static TopicReply NoPartition(TopicStep step, int partitions) => Fail(
        Failure.NoPartition, $"topic {step.Topic} has no partition {step.Partition}; the highest is {partitions - 1}");

    private static TopicReply NoConsumer(TopicStep step) =>
        Fail(Failure.NoConsumer, $"topic {step.Topic} has no consumer {step.Consumer}");

    // By the epoch, a worker tells a deleted consumer from a new topic.
    private static TopicReply NoQueue(Topic topic, TopicStep step) =>
        new(NoConsumer(step)) { Results = { new TopicResult { TopicId = topic.Epoch } } };

    private static bool NeedsQueue(Kind kind) =>
        kind is Kind.Settle or Kind.Wake or Kind.NoteKeys or Kind.Unpark || kind.IsTake();

    // Whether the step fits a consumer that is ordered, or one that is shared.
    private static TopicReply? CheckKind(Topic topic, TopicStep step)
    {
        if (!topic.Consumers.TryGetValue(step.Consumer, out Consumer? consumer))
            return null;
        return (step.Kind, consumer.Queue) switch
        {
            (Kind.Commit or Kind.Join, not null) => Fail(
                Failure.WrongKind, $"consumer {step.Consumer} of topic {topic.Name} is a shared one; take its jobs "
                    + "with Client work, HTTP or Shared = true, or choose another name"),
            (Kind.Reset or Kind.DeleteConsumer, { HasLeases: true }) => Fail(
                Failure.Fenced, $"consumer {step.Consumer} has running jobs; stop its workers, and wait for the lease "
                    + "of any that has crashed"),
            (Kind.ShareFifo, { } queue) when step.Converts => ConsumerControl.CheckEndOfOrder(queue),
            (_, null) when step.Kind.IsShare() && step.Converts => CheckConversion(topic, consumer.Info),
            (_, null) when step.Kind.IsShare() || NeedsQueue(step.Kind) => Fail(
                Failure.WrongKind, $"consumer {step.Consumer} of topic {topic.Name} is an ordered one; choose another "
                    + $"name, or stop it and run: Client consumer set {topic.Name} {step.Consumer} "
                    + step.Kind.Order().Flag()),
            _ => null,
        };
    }

    // An ordered consumer can read trimmed messages from a Logger. A shared one would skip them.
    private static TopicReply? CheckConversion(Topic topic, ConsumerInfo consumer)
    {
        ConsumerPosition? behind = consumer.Positions.FirstOrDefault(
            one => one.Offset < topic.Partitions[one.Partition].First && one.Kafka is not { Uncommitted: true });
        return behind is null ? null : WrongOffset(
            behind.Offset, $"consumer {consumer.Name} has not consumed messages of partition {behind.Partition} that "
                + "the replicas have trimmed; let it catch up, or reset it");
    }

    private static TopicReply? CheckOrder(TopicStep step, ulong last, ulong end) =>
        last < step.After
            ? Fail(Failure.OutOfOrder, $"sequence {step.After} of the producer is not published yet; send it first")
        : step.HasOffset && step.Offset != end
            ? WrongOffset(end, $"the next offset of topic {step.Topic} is {end}, not {step.Offset}")
        : null;

    // Only its consumers make room in a topic that is full, so their effects must not wait for room in it.
    private bool FinishesMessageOf(string topic, TopicSteps steps) => steps.Steps.Any(step => step.Topic == topic
        && (step.Kind == Kind.Settle
            || (state.Rules.CommitsPublishToFullTopics && step.Kind == Kind.Commit && step.Offset > step.From)));

    // Sessions store the response, so its text is a part of the state that older replicas must agree with.
    private TopicReply Full(Topic topic) => Fail(
        Failure.Full,
        state.Rules.FullTopicsNameConsumer && ConsumerLimits.OfSize(state, topic) is { Trouble: var trouble }
            ? $"{trouble.Text}. {trouble.Cure}"
            : $"{TopicRules.FullText(topic.Name)}; run its consumers, delete those that are not used, or raise its "
                + "size");

    private TopicReply? CheckNew(TopicStep step, HashSet<string> created)
    {
        if (slots.IsLeaving(ShardSlots.Of(Encoding.ASCII.GetBytes(step.Topic))))
            return Fail(Failure.Moving, $"the slot of topic {step.Topic} is moving to another group; try again");
        created.Add(step.Topic);
        int partitions =
            step.Kind.IsCreation() && step.Settings is { HasPartitions: true } ? (int)step.Settings.Partitions : 1;
        if (state.Topics.Count + created.Count > TopicLimits.TopicsMax
            || state.PartitionCount + created.Count - 1 + partitions > TopicLimits.AllPartitionsMax)
        {
            return Fail(Failure.Limit, $"a cluster can have {TopicLimits.TopicsMax} topics with "
                + $"{TopicLimits.AllPartitionsMax} partitions in all; delete a topic, or add a group");
        }
        return step.Kind.IsCreation() ? null : step.Partition > 0 ? NoPartition(step, 1) : CheckOrder(step, 0, 0);
    }

    private TopicReply? Check(Topic topic, TopicStep step, LogIndex index)
    {
        if (step.Kind.IsCreation())
        {
            TopicReply exists = Fail(Failure.Exists, $"topic {topic.Name} already exists");
            exists.Results.Add(ResultOf(topic));
            return exists;
        }
        if (!FitsId(topic, step))
        {
            return Fail(Failure.NoTopic, topic.HasGrown
                ? $"topic {topic.Name} has got more partitions; open it again"
                : $"topic {topic.Name} was deleted and created again, or restored");
        }
        if (step.Partition >= topic.Partitions.Length)
            return NoPartition(step, topic.Partitions.Length);
        if (step.Seen is not null && state.Rules.ChecksSeenState && !SeenStates.Fits(state, topic, step))
            return Fail(Failure.Outdated, $"topic {topic.Name} has just changed");
        return step.Kind switch
        {
            _ when step.Kind.IsPublish() => CheckPartitioner(topic, step)
                ?? CheckPublish(topic.Partitions[PartitionOf(step, topic, index)], step),
            _ when step.Kind.IsSetting() => CheckSettings(topic, step),
            Kind.Keep when !KeepSteps.Fits(topic.Partitions[step.Partition], step.Keep) =>
                Fail(Failure.Outdated, "the step does not continue the compaction of its partition"),
            _ when step.Kind.IsShare() && topic.IsCompacted => Fail(
                Failure.Compacted, $"topic {topic.Name} is or was compacted, which would remove jobs; read it with an "
                    + "ordered consumer, or use another topic for the queue"),
            Kind.Schedule => CheckKeys(topic, step) ?? CheckRoomForTimer(topic, step.Timer.Name),
            Kind.Grow => CheckGrowth(topic, (int)step.Settings.Partitions - topic.Partitions.Length),
            Kind.Commit or Kind.Join or Kind.Leave or Kind.Reset or Kind.DeleteConsumer
                or Kind.Share or Kind.ShareFifo or Kind.ShareByKey =>
                CheckKind(topic, step) ?? CheckConsumer(topic, step),
            _ when NeedsQueue(step.Kind) =>
                topic.Consumers.ContainsKey(step.Consumer) ? CheckKind(topic, step) : NoQueue(topic, step),
            _ when step.Kind.IsControl() => topic.Consumers.TryGetValue(step.Consumer, out Consumer? consumer)
                ? new ConsumerControl(state, consumer, step).Check()
                : NoConsumer(step),
            _ => null,
        };
    }

    private TopicReply? CheckSettings(Topic topic, TopicStep step)
    {
        if (state.Rules.ChecksExpectedSettings && step.Expected?.Equals(topic.Settings) == false)
            return Fail(Failure.Outdated, $"the settings of topic {topic.Name} have just changed; try again");
        if (step.Kind != Kind.Set
            && !DeclaredSettings.Fit(DeclaredSettings.Merge(topic.Settings.Declared, step.Settings.Declared)))
            return Fail(Failure.Limit, DeclaredSettings.TooLongText);
        return CheckCompaction(topic, step);
    }

    // Timers that cannot fire would otherwise pile up until they have taken the whole memory quota.
    private TopicReply? CheckRoomForTimer(Topic topic, string name)
    {
        lock (state.Lock)
            return Retention.IsFull(topic) && state.Timers.Find(topic, name) is null ? Full(topic) : null;
    }

    private TopicReply? CheckGrowth(Topic topic, int added) =>
        added <= 0 ? Fail(Failure.HasPartitions, TopicRules.HasPartitionsText(topic.Name, topic.Partitions.Length))
        : state.Rules.CompactionStopsGrowth && CheckCompactedGrowth(topic) is { } refusal ? refusal
        : state.PartitionCount + added > TopicLimits.AllPartitionsMax
            || state.PositionCount + (added * topic.Consumers.Count) > TopicLimits.PositionsMax
            ? Fail(Failure.Limit, $"a cluster can have {TopicLimits.AllPartitionsMax} partitions and "
                + $"{TopicLimits.PositionsMax} stored offsets; delete a topic or a consumer")
        : null;

    private TopicReply? CheckPublish(Partition partition, TopicStep step)
    {
        TopicRecord.Types.Producer? known = state.Producers.Find(partition, step);
        if (known?.Contradicts(step) == true)
        {
            return Fail(Failure.OtherContent, "this producer has already published messages with these numbers, and "
                + "they may be other ones; use a new name for new messages, and each name in one process at a time");
        }
        ulong last = known?.Sequences[^1] ?? 0;
        if (step.Sequences.Count > 0 && step.Sequences[^1] <= last)
            return null;
        if (state.RequestNames.Contradicts(RequestNames.Read(partition.Topic, step)))
            return RequestNames.Refusal;
        return CheckOrder(step, last, partition.End) ?? CheckKeys(partition.Topic, step)
            ?? (Retention.IsFull(partition.Topic) ? Full(partition.Topic) : null);
    }

    private TopicReply? CheckConsumer(Topic topic, TopicStep step)
    {
        ConsumerInfo? consumer = topic.Consumers.GetValueOrDefault(step.Consumer)?.Info;
        if (consumer is null && step.Kind is not (Kind.Join or Kind.Reset) && !step.Kind.IsShare())
            return NoConsumer(step);
        if (consumer is null && (topic.Consumers.Count >= TopicLimits.ConsumersMax
            || state.PositionCount + topic.Partitions.Length > TopicLimits.PositionsMax))
        {
            return Fail(Failure.Limit, $"a topic can have {TopicLimits.ConsumersMax} consumers, and a cluster "
                + $"{TopicLimits.PositionsMax} stored offsets; delete a consumer");
        }
        if (step.Kind != Kind.Leave && KafkaOffsets.MembersOf(state, consumer) > 0)
            return Fail(Failure.Fenced, KafkaGroupRules.RunningText(step.Consumer));
        if (step.Kind != Kind.Leave && topic.Consumers.GetValueOrDefault(step.Consumer) is { Holds.Count: > 0 })
            return Fail(Failure.Fenced, HeldOffsets.HolderText(state, topic, step.Consumer));
        if ((step.Kind is Kind.Join or Kind.Commit || step.Kind.IsShare()) && consumer?.Kafka is not null
            && state.KafkaGroups?.Serves(step.Consumer) == false)
        {
            return Fail(Failure.Fenced, $"consumer {step.Consumer} is a Kafka group of another shard, and may have "
                + "running members; choose another name, or stop the group and delete the consumer");
        }
        int members = consumer?.Members.Count ?? 0;
        if (step.Kind == Kind.Join
            && (members >= TopicLimits.MembersMax || state.MemberCount >= TopicLimits.AllMembersMax)
            && consumer?.Members.Any(member => member.Name == step.Member) != true)
        {
            return Fail(Failure.Limit, $"a consumer can have {TopicLimits.MembersMax} members, and a cluster "
                + $"{TopicLimits.AllMembersMax}; stop some");
        }
        bool needsNoMembers = step.Kind is Kind.Reset or Kind.DeleteConsumer || step.Kind.IsShare()
            || step is { Kind: Kind.Commit, Generation: 0 };
        if (members > 0 && needsNoMembers)
        {
            return Fail(Failure.Fenced, $"consumer {step.Consumer} has running members; stop them, and wait for the "
                + "lease of any that has crashed");
        }
        return step.Kind == Kind.Commit
            ? CheckCommit(topic.Partitions[step.Partition], consumer!.Positions[(int)step.Partition], step)
            : null;
    }

    private TopicReply? CheckReceipts(TopicStep step)
    {
        JobQueue queue = state.Find(step.Topic)!.Consumers[step.Consumer].Queue!;
        if (queue.Accepts(step))
            return null;
        JobOutcome[] outcomes = [.. step.Receipts.Select(queue.Judge)];
        TopicReply stale = Fail(Failure.StaleReceipt, "a job is finished already, or its lease is lost");
        stale.Results.Add(new TopicResult { Outcomes = { outcomes } });
        return stale;
    }

    private static TopicReply? CheckCommit(Partition partition, ConsumerPosition position, TopicStep step)
    {
        if (step.Offset > partition.End)
            return WrongOffset(position.Offset, $"the partition ends at offset {partition.End}, before {step.Offset}");
        if (position.Generation != step.Generation)
        {
            return Fail(
                Failure.Fenced,
                $"partition {step.Partition} of consumer {step.Consumer} has been given to another member");
        }
        // Only a member is told what was skipped, and nothing is skipped while there is one.
        if (step.Generation == 0 && position.Skipped.Any(offset => offset < step.Offset))
        {
            return Fail(
                Failure.Fenced, $"consumer {step.Consumer} has committed some of these messages singly; join it again");
        }
        return position.Offset == step.From ? null : WrongOffset(
            position.Offset, $"consumer {step.Consumer} stands at offset {position.Offset}, not at {step.From}");
    }
}
