using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Kafka.Transactions;

/// <summary>Applies the port's rules of groups to the offsets that one connection adds to transactions.</summary>
internal sealed class TransactionOffsets(IKafkaGroupStore store)
{
    private readonly SubscribedTopics _subscribed = new(store);
    private readonly IdleGroups _idleGroups = new(store);

    // The last caller, whose topics stay the same throughout its generation.
    private KafkaSession? _session;

    /// <summary>Adds partitions to the offsets of a caller, bound to the topics that it has read.</summary>
    public async Task<Error> BindAsync(GroupOffsets offsets, IReadOnlyList<KafkaPartition> partitions)
    {
        if (partitions.Any(one => one.Offset.Metadata.Length > KafkaGroupRules.MetadataBytesMax))
            return Error.OffsetMetadataTooLarge;
        if (_session?.Group != offsets.Group || !_session.Caller.Equals(offsets.Caller))
            _session = new KafkaSession(offsets.Group, offsets.Caller);
        if (!await _subscribed.TryLoadAsync(_session, CancellationToken.None).ConfigureAwait(false))
            return Error.CoordinatorNotAvailable;
        ILookup<string, KafkaOffset> byTopic = partitions.ToLookup(one => one.Topic, one => one.Offset);
        (Dictionary<string, TopicInfo> topics, bool isComplete) = await store
            .FindTopicsAsync(byTopic.Select(one => one.Key), group: "", ReadMode.Index, CancellationToken.None)
            .ConfigureAwait(false);
        if (!isComplete)
            return Error.CoordinatorNotAvailable;
        JoinedTopics joined = _session.Topics ?? JoinedTopics.None;
        if (topics.Values.Any(joined.IsReplacedBy))
        {
            Error error = await _subscribed.RestartAsync(_session, CancellationToken.None).ConfigureAwait(false);
            return error == Error.StaleMemberEpoch ? Error.IllegalGeneration : error;
        }
        foreach (IGrouping<string, KafkaOffset> ofTopic in byTopic)
        {
            TopicInfo? topic = topics.GetValueOrDefault(ofTopic.Key);
            if (topic is null || ofTopic.Any(one => one.Partition >= topic.Partitions.Count))
                return Error.UnknownTopicOrPartition;
            IEnumerable<KafkaOffset> latest = ofTopic.Reverse().DistinctBy(one => one.Partition);
            offsets.Topics.Add(new GroupOffsets.Types.Topic { Files = topic.Files, Offsets = { latest } });
        }
        return Error.None;
    }

    /// <summary>Removes the cause of a refusal, or else logs it if an operator must act.</summary>
    /// <returns>Whether a retry may now succeed.</returns>
    public async ValueTask<bool> TryResolveAsync(GroupOffsets offsets, TransactionReply reply)
    {
        // The group's own refusals name no topic.
        if (reply is { GroupError: Error.InconsistentGroupProtocol or Error.UnknownMemberId, Topic.Length: > 0 })
            store.WarnOfOwnMembers(offsets.Group, reply.Topic);
        if (reply.GroupError != Error.InvalidCommitOffsetSize)
            return false;
        var refused = new KafkaCommit { Offsets = { offsets.Topics.SelectMany(topic => topic.Offsets) } };
        (TopicInfo? topic, _) = await store
            .FindTopicAsync(reply.Topic, offsets.Group, ReadMode.Index, CancellationToken.None).ConfigureAwait(false);
        if (topic is { Consumers.Count: 0 }
            && await _idleGroups.TryMakeRoomAsync(reply.Topic, refused, CancellationToken.None).ConfigureAwait(false))
            return true;
        store.NoteFullTopic($"group {offsets.Group} could not store its offsets in topic {reply.Topic}");
        return false;
    }
}
