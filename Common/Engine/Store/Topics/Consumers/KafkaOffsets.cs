using System.Buffers;
using System.Text;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaCommit.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>The offsets of Kafka's consumer groups: in each topic, the consumer of the group's name.</summary>
internal static class KafkaOffsets
{
    /// <summary>Checks a KAFKA_COMMIT.</summary>
    public static Code Validate(in StoreCommand command, out string message)
    {
        message = Read(command) is null ? "the command is not a valid KafkaCommit" : "";
        return message.Length == 0 ? Code.Ok : Code.BadRequest;
    }

    /// <summary>Applies a KAFKA_COMMIT.</summary>
    public static Code Apply(
        TopicState state, LogIndex index, long timeMicros, in StoreCommand command, IBufferWriter<byte> response)
    {
        if (Read(command) is not { } commit)
            return Code.BadRequest;
        var reply = new KafkaGroupReply();
        string name = Encoding.UTF8.GetString(command.Key);
        KafkaPartitionSet partitions = KafkaGroupViews.PartitionsOf(name, commit.Offsets);
        lock (state.Lock)
        {
            // This also marks the snapshots, which an older program must refuse.
            state.Adopt(CommandVersions.Kafka);
            if (commit.Kind == Kind.Store
                && state.KafkaGroups?.CheckCommit(commit.Group, commit.Caller, [partitions]) is { } error)
                (reply.Checked, reply.Error) = (true, error);
            if (state.Find(name) is not { } topic)
                reply.Error = Error.UnknownTopicOrPartition;
            else if (reply.Error == Error.None && (reply.Error = Check(state, topic, commit)) == Error.None)
            {
                Change(state, topic, commit, timeMicros);
                HeldOffsets.NotePlainCommit(state, topic, commit, index);
                Retention.TrimToSize(state, topic, index, timeMicros);
            }
        }
        reply.WriteTo(response);
        return reply.Error == Error.None ? Code.Ok : Code.ConditionFailed;
    }

    /// <summary>The running members of the group whose offsets a consumer holds, if this cluster serves it.</summary>
    public static int MembersOf(TopicState state, ConsumerInfo? consumer) =>
        consumer?.Kafka is null ? 0 : state.KafkaGroups?.MembersOf(consumer.Name) ?? 0;

    /// <summary>What a position adds to <see cref="TopicState.MetadataBytes"/>.</summary>
    public static int MetadataBytesOf(ConsumerPosition position) => position.Kafka?.Metadata.Length ?? 0;

    /// <summary>Completes the copy of a consumer for a query. Metadata is large, and only its group needs it.</summary>
    public static void Describe(TopicState state, ConsumerInfo copy, bool withMetadata)
    {
        copy.Kafka?.Members = (uint)MembersOf(state, copy);
        foreach (ConsumerPosition position in copy.Positions.Where(_ => !withMetadata))
            position.Kafka?.Metadata = ByteString.Empty;
    }

    /// <summary>A native step has changed a consumer. All but a reset make it a native one.</summary>
    public static void NoteStep(TopicState state, ConsumerInfo consumer, TopicStep step, long timeMicros)
    {
        if (consumer.Kafka is null || step.Kind == TopicStep.Types.Kind.Leave)
            return;
        bool isReset = step.Kind == TopicStep.Types.Kind.Reset;
        consumer.Kafka = isReset ? new KafkaConsumer(consumer.Kafka) { UsedMicros = timeMicros } : null;
        foreach (ConsumerPosition position in consumer.Positions)
        {
            if (!isReset)
                Replace(state, position, null);
            else if (!step.HasPartition || step.Partition == position.Partition)
                Replace(state, position, new() { Fence = Math.Max(position.Kafka?.Fence ?? 0, step.Generation) });
        }
    }

    /// <summary>A topic that now keeps unconsumed messages must not take later ones for consumed.</summary>
    public static void NoteSettings(TopicState state, Topic topic)
    {
        foreach (Consumer consumer in topic.Consumers.Values)
        {
            if (!topic.Settings.UntilConsumed || consumer.Info.Kafka is null)
                continue;
            foreach (ConsumerPosition position in consumer.Info.Positions)
                position.Offset = Math.Min(position.Offset, topic.Partitions[position.Partition].End);
            state.Digest.Change(consumer);
        }
    }

    /// <summary>A restored cluster has other versions, and its backup may be older than unused offsets last.</summary>
    public static void BeginNewCluster(ConsumerInfo consumer, long timeMicros)
    {
        consumer.Kafka?.UsedMicros = timeMicros;
        foreach (ConsumerPosition position in consumer.Positions)
        {
            position.Kafka?.Fence = 0;
            position.Kafka?.SentIndex = 0;
        }
    }

    private static KafkaCommit? Read(in StoreCommand command) =>
        KafkaCommit.Parser.ParseOrNull(command.TopicBody) is { } commit && KafkaGroupRules.IsValid(commit)
            ? commit
            : null;

    private static Error Check(TopicState state, Topic topic, KafkaCommit commit)
    {
        Error error = CheckOffsets(state, topic, commit);
        return error == Error.None ? HeldOffsets.CheckPlainCommit(topic, commit) : error;
    }

    /// <summary>Whether a topic and its consumer can take the offsets of a commit.</summary>
    public static Error CheckOffsets(TopicState state, Topic topic, KafkaCommit commit)
    {
        bool isForAnother = commit.Files != 0 && commit.Files != topic.Files;
        if (isForAnother && state.Rules.RefusesCommitsOfDeletedTopics)
            return Error.UnknownTopicOrPartition;
        ConsumerInfo? consumer = topic.Consumers.GetValueOrDefault(commit.Group)?.Info;
        if (commit.Kind is Kind.Keep or Kind.Expire)
            return Error.None;
        if (consumer is { Members.Count: > 0 } or { Shared: not null })
        {
            // A member that is told that it is unknown would join again for ever.
            return commit.Kind == Kind.Forget ? Error.GroupSubscribedToTopic
                : commit.Caller.Generation < 0 ? Error.UnknownMemberId
                : Error.InconsistentGroupProtocol;
        }
        long growthBytes = 0;
        foreach (KafkaOffset one in commit.Offsets)
        {
            if (one.Partition >= topic.Partitions.Length)
                return Error.UnknownTopicOrPartition;
            if (topic.Settings.UntilConsumed && one.Offset > (long)topic.Partitions[one.Partition].End)
                return Error.OffsetOutOfRange;
            KafkaPosition? stored = consumer?.Positions[(int)one.Partition].Kafka;
            // A delayed commit must not replace that of a later owner or connection.
            if (stored?.Fence > commit.Fence)
                return Error.CoordinatorLoadInProgress;
            growthBytes += one.Metadata.Length - (stored?.Metadata.Length ?? 0);
        }
        bool isFull = consumer is null && commit.Offsets.Any(one => one.Offset >= 0)
            && (topic.Consumers.Count >= TopicLimits.ConsumersMax
                || state.PositionCount + topic.Partitions.Length > TopicLimits.PositionsMax);
        return isFull || (growthBytes > 0 && state.MetadataBytes + growthBytes > KafkaGroupRules.AllMetadataBytesMax)
            ? Error.InvalidCommitOffsetSize
            : Error.None;
    }

    private static void Change(TopicState state, Topic topic, KafkaCommit commit, long timeMicros)
    {
        Consumer? consumer = topic.Consumers.GetValueOrDefault(commit.Group);
        if (commit.Kind is Kind.Store or Kind.Forget)
        {
            if (consumer is null && commit.Offsets.All(one => one.Offset < 0))
                return;
            consumer ??= state.Create(topic, NewConsumer(topic, commit.Group), timeMicros);
            consumer.Info.Kafka ??= new KafkaConsumer();
            foreach (KafkaOffset one in commit.Offsets)
                Store(state, topic, consumer.Info.Positions[(int)one.Partition], one, commit.Fence);
        }
        if (consumer?.Info is not { Kafka: { } use } info)
            return;
        if (commit.Kind != Kind.Expire)
        {
            use.UsedMicros = timeMicros;
            state.Digest.Change(consumer);
        }
        bool isGone = commit.Kind == Kind.Expire
            ? KafkaGroupRules.IsUnused(topic.Settings, info, timeMicros) && MembersOf(state, info) == 0
            : commit.Kind == Kind.Forget && use.Expires && info.Positions.All(one => one.Kafka?.Uncommitted == true);
        if (isGone && consumer.Holds.Count == 0)
            state.Delete(topic, consumer);
    }

    /// <summary>The consumer of a group that has committed nothing.</summary>
    public static ConsumerInfo NewConsumer(Topic topic, string name) => new()
    {
        Name = name,
        Kafka = new KafkaConsumer { Expires = true },
        Positions =
        {
            topic.Partitions.Select(partition => new ConsumerPosition
            {
                Partition = (uint)partition.Number,
                Offset = partition.First,
                Kafka = new KafkaPosition { Uncommitted = true },
            }),
        },
    };

    /// <summary>Stores one offset. The caller tells the digest.</summary>
    public static void Store(TopicState state, Topic topic, ConsumerPosition position, KafkaOffset one, ulong fence)
    {
        position.Offset = one.Offset < 0 ? topic.Partitions[one.Partition].First : (ulong)one.Offset;
        Replace(state, position, new() { Uncommitted = one.Offset < 0, Fence = fence, Metadata = one.Metadata });
        if (one.HasLeaderEpoch)
            position.Kafka.LeaderEpoch = one.LeaderEpoch;
    }

    private static void Replace(TopicState state, ConsumerPosition position, KafkaPosition? kafka)
    {
        state.MetadataBytes -= MetadataBytesOf(position);
        position.Kafka = kafka;
        state.MetadataBytes += MetadataBytesOf(position);
    }
}
