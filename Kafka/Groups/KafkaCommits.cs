using Chorus.Common.Client;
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
}

/// <summary>
/// Stores and reads the offsets of Kafka's groups. In a sharded store a topic may be in another cluster than the
/// group's members; docs/design/kafka.md says what keeps stale commits out then.
/// </summary>
internal sealed class KafkaCommits(IKafkaGroupStore store)
{
    private const int TopicsAtOnce = 32;

    /// <summary>A group's consumer in a topic. A replica of 0.3.0 sends all of them.</summary>
    public static ConsumerInfo? ConsumerOf(TopicInfo? topic, string group) =>
        topic?.Consumers.FirstOrDefault(consumer => consumer.Name == group);

    /// <summary>What a consumer has stored for a partition.</summary>
    public static KafkaOffset OffsetOf(ConsumerPosition position)
    {
        var offset = new KafkaOffset { Partition = position.Partition, Offset = (long)position.Offset };
        if (position.Kafka is not { } stored)
            return offset;
        (offset.Offset, offset.Metadata) = (stored.Uncommitted ? -1 : offset.Offset, stored.Metadata);
        if (stored.HasLeaderEpoch)
            offset.LeaderEpoch = stored.LeaderEpoch;
        return offset;
    }

    /// <summary>Commits, and sets the error of each partition. Offsets that have not changed write nothing.</summary>
    public async Task CommitAsync(
        string group, KafkaCaller caller, IReadOnlyList<KafkaPartition> partitions, CancellationToken cancellation)
    {
        byte[] check = KafkaGroupCommand.Heartbeat(group, KafkaHeartbeat.Types.Kind.Commit, caller);
        (KafkaGroupReply reply, ulong fence) = await store.AskAsync(check, cancellation).ConfigureAwait(false);
        if (reply.Error == Error.None)
        {
            var commit = new KafkaCommit { Kind = Kind.Store, Group = group, Caller = caller, Fence = fence };
            ulong groupFence = KafkaGroupMutants.FencesNotRaised ? 0 : reply.Groups[0].Fence;
            if (await StoreAsync(commit, groupFence, partitions, cancellation).ConfigureAwait(false)
                || KafkaGroupMutants.RemoteCommitsCheckedOnce)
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
        string group, ulong fence, IReadOnlyList<KafkaPartition> partitions, CancellationToken cancellation) =>
        StoreAsync(new KafkaCommit { Kind = Kind.Forget, Group = group, Fence = fence }, 0, partitions, cancellation);

    /// <summary>Sets the offset of each partition that has one, or its error.</summary>
    public Task FetchAsync(string group, IReadOnlyList<KafkaPartition> partitions, CancellationToken cancellation) =>
        ForEachTopicAsync(partitions, async ofTopic =>
        {
            (TopicInfo? topic, Error error) = await FindAsync(ofTopic.Key, group, cancellation).ConfigureAwait(false);
            Fail(ofTopic, error);
            foreach (KafkaPartition one in ofTopic)
            {
                if (ConsumerOf(topic, group) is { } consumer && one.Offset.Partition < consumer.Positions.Count)
                    one.Offset = OffsetOf(consumer.Positions[(int)one.Offset.Partition]);
            }
            return true;
        });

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

    /// <summary>Gives an error to the partitions that have none yet.</summary>
    public static void Fail(IEnumerable<KafkaPartition> partitions, Error error)
    {
        foreach (KafkaPartition one in partitions.Where(one => one.Error == Error.None))
            one.Error = error;
    }

    // True if all were.
    private static async Task<bool> ForEachTopicAsync(
        IEnumerable<KafkaPartition> partitions, Func<IGrouping<string, KafkaPartition>, Task<bool>> work)
    {
        bool all = true;
        foreach (IGrouping<string, KafkaPartition>[] topics in
            partitions.Where(one => one.Error == Error.None).GroupBy(one => one.Topic).Chunk(TopicsAtOnce))
            all &= (await Task.WhenAll(topics.Select(work)).ConfigureAwait(false)).All(result => result);
        return all;
    }

    private bool IsFresh(ConsumerInfo consumer) =>
        store.NowMicros - consumer.Kafka?.UsedMicros < KafkaGroupRules.DayMicros;

    // False if a write was applied without a check of the caller. An offset is written once more after the group's
    // fence has risen, or a delayed commit of its former owner could replace it.
    private Task<bool> StoreAsync(
        KafkaCommit template, ulong groupFence, IEnumerable<KafkaPartition> partitions,
        CancellationToken cancellation) => ForEachTopicAsync(partitions, async ofTopic =>
    {
        (TopicInfo? topic, Error error) =
            await FindAsync(ofTopic.Key, template.Group, cancellation).ConfigureAwait(false);
        Fail(ofTopic, error);
        int count = topic?.Partitions.Count ?? 0;
        Fail(ofTopic.Where(one => one.Offset.Partition >= count), Error.UnknownTopicOrPartition);
        var commit = new KafkaCommit(template);
        commit.Offsets.Add(ofTopic.Where(one => one.Error == Error.None).Select(one => one.Offset).Reverse()
            .DistinctBy(offset => offset.Partition));
        if (commit.Offsets.Count == 0 || (ConsumerOf(topic, commit.Group) is { } consumer && IsFresh(consumer)
            && !KafkaGroupMutants.UnchangedCommitsWritten
            && commit.Offsets.All(offset => consumer.Positions[(int)offset.Partition] is var position
                && position.Kafka?.Fence >= groupFence && OffsetOf(position).Equals(offset))))
            return true;
        KafkaGroupReply reply =
            await store.ChangeAsync(KafkaGroupCommand.Commit(ofTopic.Key, commit), cancellation).ConfigureAwait(false);
        Fail(ofTopic, reply.Error);
        return reply.Checked || reply.Error != Error.None;
    });

    private async ValueTask<(TopicInfo?, Error)> FindAsync(string topic, string group, CancellationToken cancellation)
    {
        if (TopicRules.CheckName("topic", topic) is not null)
            return (null, Error.None);
        ClientResult result = await store.ReadAsync(
            TopicCommand.Query(topic, new TopicQuery { Consumers = true, Consumer = group }),
            KafkaGroupMutants.StaleOffsetsRead ? ReadMode.Stale : ReadMode.Index, cancellation).ConfigureAwait(false);
        return result.IsOk
            ? (TopicList.Parser.ParseFrom(result.Payload.Span).Topics.FirstOrDefault(), Error.None)
            : (null, Error.CoordinatorNotAvailable);
    }
}
