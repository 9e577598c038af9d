using Chorus.Common.Protocol;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaCommit.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>One partition of a request for offsets, with its result.</summary>
internal sealed class KafkaPartition(string topic, KafkaOffset offset)
{
    public string Topic => topic;

    /// <summary>What is to be stored, or what was found.</summary>
    public KafkaOffset Offset { get; set; } = offset;

    /// <summary>A partition that has one already is left out.</summary>
    public Error Error { get; set; }

    /// <summary>Whether an open transaction may replace the offset that was found.</summary>
    public bool IsHeld { get; set; }
}

/// <summary>
/// Stores and reads the offsets of Kafka's groups. In a sharded store a topic may be in another cluster than the
/// group's members; docs/design/kafka.md says what keeps stale commits out then.
/// </summary>
internal sealed class KafkaCommits(IKafkaGroupStore store)
{
    /// <summary>The offset that tools commit to send a group to the beginning of a partition.</summary>
    public const long Earliest = -2;

    private readonly IdleGroups _idleGroups = new(store);
    private readonly SubscribedTopics _subscribed = new(store);

    /// <summary>A group's consumer in a topic.</summary>
    public static ConsumerInfo? ConsumerOf(TopicInfo? topic, string group) =>
        topic?.Consumers.FirstOrDefault(consumer => consumer.Name == group);

    /// <summary>What a consumer has stored for a partition.</summary>
    public static KafkaOffset OffsetOf(ConsumerPosition position)
    {
        var offset = new KafkaOffset { Partition = position.Partition, Offset = (long)position.Offset };
        if (position.Kafka is not { } stored)
            return offset;
        if (stored.Uncommitted)
            offset.Offset = -1;
        offset.Metadata = stored.Metadata;
        if (stored.HasLeaderEpoch)
            offset.LeaderEpoch = stored.LeaderEpoch;
        return offset;
    }

    /// <summary>Gives an error to the partitions that have none yet.</summary>
    public static void Fail(IEnumerable<KafkaPartition> partitions, Error error)
    {
        foreach (KafkaPartition one in partitions.Where(one => one.Error == Error.None))
            one.Error = error;
    }

    /// <summary>
    /// Commits, and sets the error of each partition. Of several offsets for one partition the last one counts.
    /// Offsets that have not changed write nothing.
    /// </summary>
    public async Task CommitAsync(
        KafkaSession session, IReadOnlyList<KafkaPartition> partitions, CancellationToken cancellation)
    {
        var question = new KafkaHeartbeat { Kind = KafkaHeartbeat.Types.Kind.Commit, Caller = session.Caller };
        if (session.HasEpoch)
        {
            question.Partitions.Add(partitions.Where(one => one.Error == Error.None)
                .GroupBy(one => one.Topic, one => one.Offset, KafkaGroupViews.PartitionsOf));
        }
        byte[] check = KafkaGroupCommand.Heartbeat(session.Group, question);
        (KafkaGroupReply reply, ulong version) = await store.AskAsync(check, cancellation).ConfigureAwait(false);
        if (reply.Error == Error.None)
        {
            if (session.FenceAt(version) is not { } fence)
            {
                Fail(partitions, Error.CoordinatorNotAvailable);
                return;
            }
            var commit = new KafkaCommit
            {
                Kind = Kind.Store,
                Group = session.Group,
                Caller = session.Caller,
                Fence = fence,
            };
            ulong groupFence = Math.Min(reply.Groups[0].Fence, fence);
            ulong leastFence = Math.Max(groupFence, session.FirstFence);
            bool isChecked =
                await ForEachTopicAsync(partitions, one => StoreAsync(commit, leastFence, session, one, cancellation))
                    .ConfigureAwait(false);
            if (isChecked)
                return;
            (reply, _) = await store.AskAsync(check, cancellation).ConfigureAwait(false);
        }
        Fail(partitions, reply.Error);
    }

    /// <summary>Removes offsets, and sets the error of each partition.</summary>
    /// <param name="group">Its members do not subscribe to the topics.</param>
    /// <param name="fence">The version of the state that has said so.</param>
    /// <param name="partitions">With the offset -1.</param>
    /// <param name="cancellation">The client has gone.</param>
    public Task ForgetAsync(
        string group, ulong fence, IReadOnlyList<KafkaPartition> partitions, CancellationToken cancellation)
    {
        var commit = new KafkaCommit { Kind = Kind.Forget, Group = group, Fence = fence };
        return ForEachTopicAsync(
            partitions, topic => StoreAsync(commit, leastFence: 0, session: null, topic, cancellation));
    }

    /// <summary>Sets the offset of each partition that has one, or its error.</summary>
    public Task FetchAsync(string group, IReadOnlyList<KafkaPartition> partitions, CancellationToken cancellation) =>
        ForEachTopicAsync(partitions, async ofTopic =>
        {
            (TopicInfo? topic, Error error) = await FindAsync(ofTopic.Key, group, cancellation).ConfigureAwait(false);
            Fail(ofTopic, error);
            foreach (KafkaPartition one in ofTopic)
            {
                if (ConsumerOf(topic, group)?.Positions.ElementAtOrDefault((int)one.Offset.Partition) is not { } found)
                    continue;
                one.Offset = OffsetOf(found);
                one.IsHeld = found.Held;
            }
            return true;
        });

    // True if all were.
    private static async Task<bool> ForEachTopicAsync(
        IEnumerable<KafkaPartition> partitions, Func<IGrouping<string, KafkaPartition>, Task<bool>> work)
    {
        bool all = true;
        IEnumerable<KafkaPartition> open = partitions.Where(one => one.Error == Error.None);
        foreach (IGrouping<string, KafkaPartition>[] topics in
            open.GroupBy(one => one.Topic).Chunk(KafkaGroupRequests.TopicsAtOnce))
            all &= (await Task.WhenAll(topics.Select(work)).ConfigureAwait(false)).All(result => result);
        return all;
    }

    private static IEnumerable<KafkaOffset> LatestOffsets(IEnumerable<KafkaPartition> partitions) => partitions
        .Where(one => one.Error == Error.None).Select(one => one.Offset).Reverse().DistinctBy(one => one.Partition);

    private static bool SetsBack(KafkaCommit commit, ConsumerInfo? consumer) => consumer is not null
        && commit.Offsets.Any(offset => offset.Offset < OffsetOf(consumer.Positions[(int)offset.Partition]).Offset);

    // An offset is written once more after the group's fence has risen, and on a new connection. Otherwise a delayed
    // commit of its former owner or connection could replace it.
    private bool IsStored(KafkaCommit commit, ConsumerInfo? consumer, ulong leastFence) =>
        consumer is not null && _idleGroups.IsFresh(consumer)
        && commit.Offsets.All(offset => consumer.Positions[(int)offset.Partition] is var position
            && !position.Held && position.Kafka?.Fence >= leastFence && OffsetOf(position).Equals(offset));

    // False if a write was applied without a check of the caller.
    private async Task<bool> StoreAsync(
        KafkaCommit template, ulong leastFence, KafkaSession? session, IGrouping<string, KafkaPartition> partitions,
        CancellationToken cancellation)
    {
        (TopicInfo? topic, Error error) =
            await FindAsync(partitions.Key, template.Group, cancellation).ConfigureAwait(false);
        if (session?.Topics?.IsReplacedBy(topic) == true)
            error = await _subscribed.RestartAsync(session, cancellation).ConfigureAwait(false);
        Fail(partitions, error);
        int count = topic?.Partitions.Count ?? 0;
        Fail(partitions.Where(one => one.Offset.Partition >= count), Error.UnknownTopicOrPartition);
        if (topic is null)
            return true;
        foreach (KafkaPartition one in partitions.Where(one => one is { Error: Error.None, Offset.Offset: Earliest }))
        {
            long? first =
                await store.FindFirstAsync(topic, (int)one.Offset.Partition, cancellation).ConfigureAwait(false);
            if (first is null)
                one.Error = Error.CoordinatorNotAvailable;
            else
                one.Offset.Offset = first.Value;
        }
        var commit = new KafkaCommit(template) { Files = topic.Files, Offsets = { LatestOffsets(partitions) } };
        ConsumerInfo? consumer = ConsumerOf(topic, commit.Group);
        if (commit.Offsets.Count == 0 || IsStored(commit, consumer, leastFence))
            return true;
        if (SetsBack(commit, consumer) && session is { IsAbandoned: true })
        {
            Fail(partitions, Error.CoordinatorNotAvailable);
            return true;
        }
        KafkaGroupReply reply =
            await _idleGroups.WriteAsync(topic.Name, commit, consumer is null, cancellation).ConfigureAwait(false);
        if (reply.Error == Error.InconsistentGroupProtocol)
            store.WarnOfOwnMembers(commit.Group, topic.Name);
        Fail(partitions, reply.Error);
        return reply.Checked || reply.Error != Error.None;
    }

    private ValueTask<(TopicInfo?, Error)> FindAsync(string topic, string group, CancellationToken cancellation) =>
        store.FindTopicAsync(topic, group, ReadMode.Index, cancellation);
}
