using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaCommit.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>Deletes the offsets of unused groups: after a week, or when a new group needs room.</summary>
internal sealed class IdleGroups(IKafkaGroupStore store)
{
    // A group that has had members only once has this generation after they have left.
    private const int SingleRunGeneration = 2;
    private const int CandidatesMax = 32;

    // New groups may take the room that was made for another one.
    private const int RoomAttemptsMax = 4;

    /// <summary>Whether the use of a consumer was noted within the last day.</summary>
    public bool IsFresh(ConsumerInfo consumer) =>
        store.NowMicros - consumer.Kafka?.UsedMicros < KafkaGroupRules.DayMicros;

    /// <summary>
    /// Deletes the offsets of dead groups. A topic cannot tell an idle group from a dead one, so once a day it is told
    /// of those that are in use.
    /// </summary>
    /// <param name="topics">With their consumers.</param>
    /// <param name="cancellation">Ends it.</param>
    public async Task SweepAsync(IEnumerable<TopicInfo> topics, CancellationToken cancellation)
    {
        foreach ((TopicInfo topic, ConsumerInfo consumer) in
            topics.SelectMany(topic => topic.Consumers, (topic, consumer) => (topic, consumer)))
        {
            if (consumer.Kafka is not { Expires: true } || IsFresh(consumer))
                continue;
            (KafkaGroupReply reply, _) =
                await store.AskAsync(KafkaGroupCommand.Query(consumer.Name), cancellation).ConfigureAwait(false);
            bool isInUse = reply.Groups.Count > 0;
            if (reply.Error != Error.None
                || !(isInUse || KafkaGroupRules.IsUnused(topic.Settings, consumer, store.NowMicros)))
                continue;
            var commit = new KafkaCommit { Kind = isInUse ? Kind.Keep : Kind.Expire, Group = consumer.Name };
            await store.ChangeAsync(KafkaGroupCommand.Commit(topic.Name, commit), cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Writes offsets. If they are a group's first in a full topic, an idle group makes room.</summary>
    public async Task<KafkaGroupReply> WriteAsync(
        string topic, KafkaCommit commit, bool isNew, CancellationToken cancellation)
    {
        byte[] command = KafkaGroupCommand.Commit(topic, commit);
        KafkaGroupReply reply = await store.ChangeAsync(command, cancellation).ConfigureAwait(false);
        for (int attempt = 0; isNew && attempt < RoomAttemptsMax; attempt++)
        {
            if (reply.Error != Error.InvalidCommitOffsetSize
                || !await TryMakeRoomAsync(topic, commit, cancellation).ConfigureAwait(false))
                break;
            reply = await store.ChangeAsync(command, cancellation).ConfigureAwait(false);
        }
        if (reply.Error == Error.InvalidCommitOffsetSize)
            store.NoteFullTopic($"group {commit.Group} could not store its offsets in topic {topic}");
        return reply;
    }

    /// <summary>Deletes the offsets of the group that has been idle for longest; false if no group is idle.</summary>
    public async Task<bool> TryMakeRoomAsync(string topicName, KafkaCommit refused, CancellationToken cancellation)
    {
        byte[] query = TopicCommand.Query(topicName, new TopicQuery { Consumers = true });
        ClientResult result = await store.ReadAsync(query, ReadMode.Index, cancellation).ConfigureAwait(false);
        if (!result.IsOk
            || TopicList.Parser.ParseFrom(result.Payload.Span).Topics is not [{ Settings.UntilConsumed: false } topic])
            return false;
        // The limit of all metadata gives the same error, and deleting offsets is no cure for that.
        if (topic.Consumers.Count < TopicLimits.ConsumersMax && refused.Offsets.Any(one => !one.Metadata.IsEmpty))
            return false;
        if (await ChooseAsync(topic, cancellation).ConfigureAwait(false) is not { } commit)
            return false;
        commit.Files = topic.Files;
        commit.Offsets.Add(
            topic.Partitions.Select((_, partition) => new KafkaOffset { Partition = (uint)partition, Offset = -1 }));
        // Members may have joined since the choice. FORGET does not check that, but a commit without a member does.
        var removal = new KafkaCommit(commit) { Kind = Kind.Store, Caller = new KafkaCaller { Generation = -1 } };
        KafkaGroupReply reply =
            await store.ChangeAsync(KafkaGroupCommand.Commit(topicName, removal), cancellation).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return reply.Error != Error.CoordinatorNotAvailable;
        store.NoteFullTopic($"the offsets of the idle group {commit.Group} in topic {topicName} were deleted");
        reply = await store.ChangeAsync(KafkaGroupCommand.Commit(topicName, commit), cancellation)
            .ConfigureAwait(false);
        return reply.Error != Error.CoordinatorNotAvailable;
    }

    // A group that has come back before is likely to come back again, so it goes last.
    private async Task<KafkaCommit?> ChooseAsync(TopicInfo topic, CancellationToken cancellation)
    {
        IEnumerable<ConsumerInfo> candidates = topic.Consumers
            .Where(consumer => consumer.Kafka is { Expires: true, Members: 0 })
            .Where(consumer => !consumer.Positions.Any(position => position.Held))
            .OrderBy(consumer => consumer.Kafka.UsedMicros)
            .Take(CandidatesMax);
        KafkaCommit? returning = null;
        foreach (ConsumerInfo consumer in candidates)
        {
            (KafkaGroupReply reply, ulong fence) =
                await store.AskAsync(KafkaGroupCommand.Query(consumer.Name), cancellation).ConfigureAwait(false);
            if (reply.Error != Error.None)
                break;
            KafkaGroupInfo group = reply.Groups.FirstOrDefault() ?? new KafkaGroupInfo();
            if (group.Phase != KafkaPhase.Empty)
                continue;
            var commit = new KafkaCommit { Kind = Kind.Forget, Group = consumer.Name, Fence = fence };
            if (group.Generation <= SingleRunGeneration)
                return commit;
            returning ??= commit;
        }
        return returning;
    }
}
