using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Answers Metadata and DescribeCluster.</summary>
internal sealed class KafkaMetadata(IKafkaStore store, KafkaTopics topics)
{
    // Kafka writes to these itself. An ordinary topic of such a name would stay empty, and its readers wait for ever.
    private static readonly string[] InternalTopics =
        ["__consumer_offsets", "__transaction_state", "__share_group_state"];

    public async Task<MetadataResponse> AnswerAsync(MetadataRequest request, KafkaCall call)
    {
        Entry[] entries = request.IsForAllTopics
            ? await ListAsync(call).ConfigureAwait(false)
            : await FindAsync(call, request.Topics!, request.AllowAutoTopicCreation).ConfigureAwait(false);
        // After the topics, whose lookup waits for an election to end.
        KafkaCluster cluster = await store.DescribeAsync(call.Closed).ConfigureAwait(false);
        MetadataResponse.Broker[] brokers =
            [.. cluster.Brokers.Select(one => new MetadataResponse.Broker(one.Id, one.Address.Host, one.Address.Port))];
        int[] inSync = [.. cluster.Brokers.Select(broker => broker.Id)];
        // Monitors take the first replica for the preferred leader, and warn if another one leads.
        int[] replicas = [.. inSync.Concat(cluster.OfflineIds).OrderBy(id => id != cluster.Leader.Id).ThenBy(id => id)];
        var partition = new MetadataResponse.Partition(
            KafkaError.None, PartitionIndex: 0, cluster.Leader.Id, KafkaEpochs.None, replicas, inSync,
            cluster.OfflineIds);
        return new(
            brokers, cluster.Id, cluster.Leader.Id,
            Array.ConvertAll(entries, entry => Describe(request, call, entry, partition)),
            request.IncludeClusterAuthorizedOperations ? ClusterRights(call) : AclOperations.NotAsked);
    }

    public async Task<DescribeClusterResponse> DescribeClusterAsync(DescribeClusterRequest request, KafkaCall call)
    {
        KafkaCluster cluster = await store.DescribeAsync(call.Closed).ConfigureAwait(false);
        KafkaOutcome outcome = request.EndpointType == EndpointType.Brokers
            ? default
            : new(KafkaError.InvalidRequest, "Chorus has no controllers; connect with bootstrap.servers");
        IEnumerable<DescribeClusterResponse.Broker> brokers = cluster.Brokers
            .Select(one => new DescribeClusterResponse.Broker(one.Id, one.Address.Host, one.Address.Port));
        return new(
            outcome.Error, outcome.Message, EndpointType.Brokers, cluster.Id, cluster.Leader.Id, [.. brokers],
            request.IncludeClusterAuthorizedOperations ? ClusterRights(call) : AclOperations.NotAsked);
    }

    private static AclOperations ClusterRights(KafkaCall call) => call.OperationsOn(AclResource.Cluster);

    private static AclOperations TopicRights(KafkaCall call, string name) => call.OperationsOn(AclResource.Topic, name);

    // All partitions have the same leader and replicas.
    private MetadataResponse.Topic Describe(
        MetadataRequest request, KafkaCall call, Entry entry, MetadataResponse.Partition partition)
    {
        if (entry.Found.Info is not { } topic)
        {
            // Error 6 is one of partitions, and a client would take "unknown" for a deletion.
            bool isUnreachable = entry.Found.Error == KafkaError.NotLeaderOrFollower;
            return new(isUnreachable ? KafkaError.LeaderNotAvailable : entry.Found.Error, entry.Name, entry.Uuid, []);
        }
        int epoch = topics.EpochOf(topic);
        return new(
            KafkaError.None, topic.Name, topics.UuidOf(topic),
            [.. topic.Partitions.Select((_, index) => partition with { PartitionIndex = index, LeaderEpoch = epoch })],
            request.IncludeTopicAuthorizedOperations ? TopicRights(call, topic.Name) : AclOperations.NotAsked);
    }

    private async Task<Entry[]> ListAsync(KafkaCall call)
    {
        KafkaListing listing = await store.ListAsync(call.Closed).ConfigureAwait(false);
        IEnumerable<Entry> unreachable = (listing.Unreachable ?? [])
            .Select(name => new Entry(name, Guid.Empty, new FoundTopic(KafkaError.LeaderNotAvailable)));
        return
        [
            .. listing.Topics.Select(topic => new Entry(topic.Name, Guid.Empty, new FoundTopic(KafkaError.None, topic)))
                .Concat(unreachable).Where(entry => call.Has(Rights.Read, entry.Name)),
        ];
    }

    private async Task<Entry[]> FindAsync(KafkaCall call, MetadataRequest.Topic[] asked, bool mayCreate)
    {
        bool isResolved = await topics.TryResolveAsync(call, asked.Select(one => one.TopicId)).ConfigureAwait(false);
        var distinct = asked.DistinctBy(one => (one.TopicId, one.TopicId == Guid.Empty ? one.Name : null));
        return await KafkaTopics.ForEachAsync(distinct, async one =>
        {
            FoundTopic found = one.TopicId == Guid.Empty
                ? await OpenAsync(call, one.Name ?? "", mayCreate).ConfigureAwait(false)
                : await topics.FindAsync(call, one.TopicId).ConfigureAwait(false);
            if (!isResolved && found.Error == KafkaError.UnknownTopicId)
                found = new FoundTopic(call.Unreachable());
            return new Entry(found.Info?.Name ?? one.Name, one.TopicId, found);
        }).ConfigureAwait(false);
    }

    private async Task<FoundTopic> OpenAsync(KafkaCall call, string name, bool mayCreate)
    {
        FoundTopic found = await topics.FindAsync(call, name).ConfigureAwait(false);
        if (found.Error != KafkaError.UnknownTopicOrPartition)
            return found;
        if (TopicRules.CheckName("topic", name) is not null)
            return new FoundTopic(KafkaError.InvalidTopic);
        if (InternalTopics.Contains(name))
        {
            call.Connection.LogRefusal(
                "Kafka Metadata", $"Chorus has no topic {name}; read offsets with ListGroups and OffsetFetch");
            return found;
        }
        try
        {
            return mayCreate && call.Has(Rights.Write, name) && await store.TryCreateAsync(name).ConfigureAwait(false)
                ? await topics.FindAsync(call, name).ConfigureAwait(false)
                : found;
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            // This response has no room for the cause.
            call.Connection.LogRefusal("the creation of a topic by Kafka Metadata", error.Message);
            return new FoundTopic(call.Unreachable());
        }
    }

    private sealed record Entry(string? Name, Guid Uuid, FoundTopic Found);
}
