using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Answers Metadata and DescribeCluster.</summary>
internal sealed class KafkaMetadata(IKafkaStore store, KafkaTopics topics)
{
    private const int NotAsked = int.MinValue;
    private const int BrokerEndpoints = 1;

    // Bits of Kafka's AclOperation.
    private const int Read = 1 << 3, Write = 1 << 4, Create = 1 << 5, Delete = 1 << 6, Alter = 1 << 7;
    private const int Describe = 1 << 8, DescribeConfigs = 1 << 10, AlterConfigs = 1 << 11, IdempotentWrite = 1 << 12;
    private const int ClusterAction = 1 << 9;

    public async Task AnswerAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        (Guid Uuid, string? Name)[]? asked =
            body.NullableStructs(() => (version >= 10 ? body.Uuid() : Guid.Empty, body.NullableString()));
        bool mayCreate = version < 4 || body.Boolean();
        bool showsClusterRights = version is >= 8 and <= 10 && body.Boolean();
        bool showsTopicRights = version >= 8 && body.Boolean();
        Entry[] entries = asked is null || (version == 0 && asked.Length == 0)
            ? await ListAsync(request).ConfigureAwait(false)
            : await FindAsync(request, asked, mayCreate).ConfigureAwait(false);
        // After the topics, whose lookup waits for an election to end.
        KafkaCluster cluster = await store.DescribeAsync(request.Closed).ConfigureAwait(false);
        WriteBrokers(response.Throttle(version >= 3), cluster, hasRack: version >= 1);
        if (version >= 2)
            response.String(cluster.Id);
        if (version >= 1)
            response.Int32(cluster.Leader.Id);
        response.Structs(entries, entry => WriteTopic(request, cluster, entry, showsTopicRights));
        if (version is >= 8 and <= 10)
            response.Int32(showsClusterRights ? ClusterRights(request) : NotAsked);
    }

    public async Task DescribeClusterAsync(KafkaRequest request)
    {
        bool showsRights = request.Body.Boolean();
        bool isForBrokers = request.Version == 0 || request.Body.Int8() == BrokerEndpoints;
        KafkaCluster cluster = await store.DescribeAsync(request.Closed).ConfigureAwait(false);
        KafkaWriter response = request.Response.Throttle()
            .Error(isForBrokers ? KafkaError.None : KafkaError.InvalidRequest)
            .String(isForBrokers ? null : "Chorus has no controllers; connect with bootstrap.servers");
        if (request.Version >= 1)
            response.Int8(BrokerEndpoints);
        WriteBrokers(response.String(cluster.Id).Int32(cluster.Leader.Id), cluster, hasRack: true);
        response.Int32(showsRights ? ClusterRights(request) : NotAsked);
    }

    private static void WriteBrokers(KafkaWriter response, KafkaCluster cluster, bool hasRack) =>
        response.Structs(cluster.Brokers, broker =>
        {
            response.Int32(broker.Id).String(broker.Address.Host).Int32(broker.Address.Port);
            if (hasRack)
                response.String(null);
        });

    private static int ClusterRights(KafkaRequest request) =>
        Describe | DescribeConfigs | (request.Has(Rights.Write) ? Create | IdempotentWrite : 0)
        | (request.Has(Rights.Administer) ? Alter | AlterConfigs | ClusterAction : 0);

    private static int TopicRights(KafkaRequest request, string name) =>
        (request.Has(Rights.Read, name) ? Read | Describe | DescribeConfigs : 0)
        | (request.Has(Rights.Write, name) ? Write | Create | Delete | Alter | AlterConfigs : 0);

    private void WriteTopic(KafkaRequest request, KafkaCluster cluster, Entry entry, bool showsRights)
    {
        (KafkaWriter response, int version, TopicInfo? info) = (request.Response, request.Version, entry.Found.Info);
        // Error 6 is one of partitions, and a client would take "unknown" for a deletion.
        response.Error(
            entry.Found.Error == KafkaError.NotLeaderOrFollower ? KafkaError.LeaderNotAvailable : entry.Found.Error);
        response.String(entry.Name ?? (version >= 12 ? null : ""));
        if (version >= 10)
            response.Uuid(info is null ? entry.Uuid : topics.UuidOf(info));
        if (version >= 1)
            response.Boolean(false);
        response.Length(info?.Partitions.Count ?? 0);
        for (int partition = 0; partition < info?.Partitions.Count; partition++)
        {
            response.Error(KafkaError.None).Int32(partition).Int32(cluster.Leader.Id);
            // Without a leader epoch, clients do not check for truncation, which never happens here.
            if (version >= 7)
                response.Int32(-1);
            response.Array(cluster.Brokers, WriteId).Array(cluster.Brokers, WriteId);
            if (version >= 5)
                response.Length(0);
            response.Tags();
        }
        if (version >= 8)
            response.Int32(showsRights && info is not null ? TopicRights(request, info.Name) : NotAsked);

        void WriteId(KafkaBroker broker) => response.Int32(broker.Id);
    }

    private async Task<Entry[]> ListAsync(KafkaRequest request)
    {
        KafkaListing listing = await store.ListAsync(request.Closed).ConfigureAwait(false);
        IEnumerable<Entry> unreachable = (listing.Unreachable ?? [])
            .Select(name => new Entry(name, Guid.Empty, new FoundTopic(KafkaError.LeaderNotAvailable)));
        return
        [
            .. listing.Topics.Select(topic => new Entry(topic.Name, Guid.Empty, new FoundTopic(KafkaError.None, topic)))
                .Concat(unreachable).Where(entry => request.Has(Rights.Read, entry.Name)),
        ];
    }

    private async Task<Entry[]> FindAsync(KafkaRequest request, (Guid Uuid, string? Name)[] asked, bool mayCreate)
    {
        bool isResolved = await topics.TryResolveAsync(request, asked.Select(one => one.Uuid)).ConfigureAwait(false);
        var distinct = asked.DistinctBy(one => (one.Uuid, one.Uuid == Guid.Empty ? one.Name : null));
        return await KafkaTopics.ForEachAsync(distinct, async one =>
        {
            FoundTopic found = one.Uuid == Guid.Empty
                ? await OpenAsync(request, one.Name ?? "", mayCreate).ConfigureAwait(false)
                : await topics.FindAsync(request, one.Uuid).ConfigureAwait(false);
            if (!isResolved && found.Error == KafkaError.UnknownTopicId)
                found = new FoundTopic(request.Unreachable());
            return new Entry(found.Info?.Name ?? one.Name, one.Uuid, found);
        }).ConfigureAwait(false);
    }

    private async Task<FoundTopic> OpenAsync(KafkaRequest request, string name, bool mayCreate)
    {
        FoundTopic found = await topics.FindAsync(request, name).ConfigureAwait(false);
        if (found.Error != KafkaError.UnknownTopicOrPartition)
            return found;
        if (TopicRules.CheckName("topic", name) is not null)
            return new FoundTopic(KafkaError.InvalidTopic);
        try
        {
            return mayCreate && request.Has(Rights.Write) && await store.TryCreateAsync(name).ConfigureAwait(false)
                ? await topics.FindAsync(request, name).ConfigureAwait(false)
                : found;
        }
        catch (Exception error) when (KafkaRequest.IsStoreFailure(error))
        {
            // This response has no room for the cause.
            request.Connection.LogRefusal("the creation of a topic by Kafka Metadata", error.Message);
            return new FoundTopic(request.Unreachable());
        }
    }

    private sealed record Entry(string? Name, Guid Uuid, FoundTopic Found);
}
