using Chorus.Common.Protocol;
using Chorus.Raft;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The offsets of Kafka's groups that wait in open transactions. Their consumers exist from the beginning, and nothing
/// but the deletion of the topic removes them meanwhile, so that the commit cannot fail.
/// </summary>
internal static class HeldOffsets
{
    /// <summary>Whether a caller may add offsets of a group to a transaction.</summary>
    public static Error CheckMember(TopicState state, GroupOffsets offsets)
    {
        IEnumerable<KafkaPartitionSet> partitions =
            from ofTopic in offsets.Topics
            let topic = state.FindByFiles(ofTopic.Files)
            where topic is not null
            select KafkaGroupViews.PartitionsOf(topic.Name, ofTopic.Offsets);
        return state.KafkaGroups?.CheckTransaction(offsets.Group, offsets.Caller, partitions) ?? Error.None;
    }

    /// <summary>The refusal of offsets; null if all of them may be held.</summary>
    public static TransactionReply? Check(TopicState state, GroupOffsets offsets)
    {
        Error error = CheckMember(state, offsets);
        if (error != Error.None)
            return Refuse(error);
        int positions = state.PositionCount;
        long metadataBytes = state.MetadataBytes + state.Transactions.HeldMetadataBytes;
        foreach (GroupOffsets.Types.Topic ofTopic in offsets.Topics)
        {
            if (state.FindByFiles(ofTopic.Files) is not { } topic)
                return Refuse(Error.UnknownTopicOrPartition);
            error = KafkaOffsets.CheckOffsets(state, topic, CommitOf(offsets, ofTopic));
            if (error != Error.None)
                return Refuse(error, topic.Name);
            long addedBytes = MetadataBytesOf(ofTopic);
            metadataBytes += addedBytes;
            if (addedBytes > 0 && metadataBytes > KafkaGroupRules.AllMetadataBytesMax)
                return Refuse(Error.InvalidCommitOffsetSize, topic.Name);
            if (topic.Consumers.ContainsKey(offsets.Group))
                continue;
            positions += topic.Partitions.Length;
            if (topic.Consumers.Count >= TopicLimits.ConsumersMax || positions > TopicLimits.PositionsMax)
                return Refuse(Error.InvalidCommitOffsetSize, topic.Name);
        }
        return null;
    }

    /// <summary>Creates the consumers for offsets that have passed <see cref="Check"/>.</summary>
    public static void CreateConsumers(TopicState state, GroupOffsets offsets, long timeMicros)
    {
        foreach (GroupOffsets.Types.Topic ofTopic in offsets.Topics)
        {
            Topic topic = state.FindByFiles(ofTopic.Files)!;
            Consumer consumer = topic.Consumers.GetValueOrDefault(offsets.Group)
                ?? state.Create(topic, KafkaOffsets.NewConsumer(topic, offsets.Group), timeMicros);
            NoteUse(state, consumer, timeMicros);
        }
    }

    /// <summary>Why the consumer of a group with held offsets cannot be changed. Sessions store this text.</summary>
    public static string HolderText(TopicState state, Topic topic, string group)
    {
        bool Holds(StagedEntry entry) =>
            entry.Offsets?.Group == group && entry.Offsets.Topics.Any(one => one.Files == topic.Files);
        TransactionalId holder = state.Transactions.Open.First(id => id.Open!.Entries.Exists(Holds));
        return $"the open Kafka transaction of transactional.id '{TransactionRules.Show(holder.Info.Name)}' holds "
            + $"offsets of consumer {group}; stop its producer and wait for up to {holder.Info.TimeoutMs} ms, or abort "
            + "it by starting a producer with that id";
    }

    /// <summary>Offsets have entered a transaction.</summary>
    public static void Hold(TopicState state, GroupOffsets offsets)
    {
        state.Transactions.HeldMetadataBytes += offsets.Topics.Sum(MetadataBytesOf);
        foreach ((Consumer consumer, KafkaOffset offset) in WithConsumers(state, offsets))
            consumer.Holds[offset.Partition] = consumer.Holds.GetValueOrDefault(offset.Partition) + 1;
    }

    /// <summary>Their transaction has ended.</summary>
    public static void Release(TopicState state, GroupOffsets offsets)
    {
        state.Transactions.HeldMetadataBytes -= offsets.Topics.Sum(MetadataBytesOf);
        foreach ((Consumer consumer, KafkaOffset offset) in WithConsumers(state, offsets))
        {
            if (consumer.Holds.Remove(offset.Partition, out int count) && count > 1)
                consumer.Holds[offset.Partition] = count - 1;
        }
    }

    /// <summary>Commits offsets, and adds their topics to a list.</summary>
    public static void Store(
        TopicState state, GroupOffsets offsets, ulong sentIndex, long timeMicros, List<Topic> changed)
    {
        foreach ((Consumer consumer, KafkaOffset offset) in WithConsumers(state, offsets))
        {
            Topic topic = consumer.Topic;
            ConsumerPosition position = consumer.Info.Positions[(int)offset.Partition];
            // As in Kafka, the offset that was sent last counts.
            if (position.Kafka?.SentIndex > sentIndex)
                continue;
            // A higher fence would refuse the plain commits of the member, which keeps the fence of its connection.
            KafkaOffsets.Store(state, topic, position, offset, position.Kafka?.Fence ?? 0);
            position.Kafka!.SentIndex = sentIndex;
            // The topic may have got this setting since the check.
            if (topic.Settings.UntilConsumed)
                position.Offset = Math.Min(position.Offset, topic.Partitions[offset.Partition].End);
            NoteUse(state, consumer, timeMicros);
            changed.Add(topic);
        }
    }

    /// <summary>Refuses a reset or a removal of offsets that a transaction would undo, or has overtaken.</summary>
    public static Error CheckPlainCommit(Topic topic, KafkaCommit commit)
    {
        if (!topic.Consumers.TryGetValue(commit.Group, out Consumer? consumer))
            return Error.None;
        if (commit.Kind == KafkaCommit.Types.Kind.Forget && commit.Offsets.Any(
            offset => consumer.Info.Positions[(int)offset.Partition].Kafka?.SentIndex > commit.Fence))
            return Error.CoordinatorLoadInProgress;
        if (!commit.Offsets.Any(offset => consumer.Holds.ContainsKey(offset.Partition)))
            return Error.None;
        return commit.Kind switch
        {
            KafkaCommit.Types.Kind.Forget => Error.GroupSubscribedToTopic,
            KafkaCommit.Types.Kind.Store when commit.Caller.Generation < 0 => Error.RebalanceInProgress,
            _ => Error.None,
        };
    }

    /// <summary>A commit outside any transaction is stored. It outranks the offsets that are held now.</summary>
    public static void NotePlainCommit(TopicState state, Topic topic, KafkaCommit commit, LogIndex index)
    {
        if (commit.Kind != KafkaCommit.Types.Kind.Store
            || topic.Consumers.GetValueOrDefault(commit.Group) is not { Holds.Count: > 0 } consumer)
            return;
        foreach (KafkaOffset offset in commit.Offsets.Where(offset => consumer.Holds.ContainsKey(offset.Partition)))
            consumer.Info.Positions[(int)offset.Partition].Kafka.SentIndex = index.Value;
        state.Digest.Change(consumer);
    }

    private static long MetadataBytesOf(GroupOffsets.Types.Topic ofTopic) =>
        ofTopic.Offsets.Sum(offset => (long)offset.Metadata.Length);

    // The member is checked in the same command, so no fence is needed.
    private static KafkaCommit CommitOf(GroupOffsets offsets, GroupOffsets.Types.Topic ofTopic) => new()
    {
        Kind = KafkaCommit.Types.Kind.Store,
        Group = offsets.Group,
        Caller = offsets.Caller,
        Fence = ulong.MaxValue,
        Offsets = { ofTopic.Offsets },
    };

    private static TransactionReply Refuse(Error error, string topic = "") =>
        new() { Verdict = TransactionReply.Types.Verdict.OffsetsRefused, GroupError = error, Topic = topic };

    private static void NoteUse(TopicState state, Consumer consumer, long timeMicros)
    {
        consumer.Info.Kafka ??= new KafkaConsumer();
        consumer.Info.Kafka.UsedMicros = timeMicros;
        state.Digest.Change(consumer);
    }

    // Leaves out the topics that were deleted.
    private static IEnumerable<(Consumer, KafkaOffset)> WithConsumers(TopicState state, GroupOffsets offsets) =>
        from ofTopic in offsets.Topics
        let consumer = state.FindByFiles(ofTopic.Files)?.Consumers.GetValueOrDefault(offsets.Group)
        where consumer is not null
        from offset in ofTopic.Offsets
        select (consumer, offset);
}
