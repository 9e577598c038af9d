using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Reading;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Transactions;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Hosts;

/// <summary>The store as a Kafka broker.</summary>
internal static class KafkaDoor
{
    /// <summary>Starts to listen.</summary>
    /// <exception cref="ChorusException">The port is in use, or the host is not one of this machine.</exception>
    public static IDisposable Start(
        KafkaOptions options, KvClient store, ReplicaSurroundings replica, ClusterPages pages)
    {
        var requests = new TopicRequests(store.Routed);
        var brokers = new KafkaBrokers(
            options.Advertised, replica.View,
            (address, timeoutMs) => store.Client.StatusAsync(address, timeoutMs, default), TimeProvider.System);
        var lookups = new ShardLookups(store.Routed);
        var cluster = new KafkaClusterStore(requests, brokers, options.Partitions, pages, lookups);
        var port = new KafkaPort(cluster, replica.Tokens, replica.Loggers)
        {
            Limits = options.Limits,
        };
        var topics = new KafkaTopics(port.Store);
        KafkaReads.AddTo(port, topics);
        var rounds = new AppendRounds(requests.Client, TimeProvider.System);
        var appends = new AppendStore(rounds, port.Budget, TimeProvider.System);
        var produce = new KafkaProduce(
            appends, new StageStore(rounds, appends, port.Budget),
            new ProducerIds(store.Routed, () => replica.View.Newest?.Status), new StreamsThrottle(TimeProvider.System));
        port.AddPipelined(
            KafkaApi.Produce, ProduceRequest.Read,
            (request, call) => rounds.Gather(() => produce.BeginAsync(request, call)));
        var settings = new SettingsWriter(requests.Client, appends);
        var creation = new KafkaTopicCreation(settings, topics, Math.Max(options.Partitions, 1));
        port.Add(KafkaApi.CreateTopics, CreateTopicsRequest.Read, creation.CreateAsync);
        var admin = new KafkaTopicAdmin(requests, topics);
        port.Add(KafkaApi.DeleteTopics, DeleteTopicsRequest.Read, admin.DeleteAsync);
        port.Add(KafkaApi.CreatePartitions, CreatePartitionsRequest.Read, admin.GrowAsync);
        port.Add(KafkaApi.DeleteRecords, DeleteRecordsRequest.Read, admin.TrimAsync);
        var configs = new KafkaConfigAdmin(settings, topics, options.Partitions);
        port.Add(KafkaApi.DescribeConfigs, DescribeConfigsRequest.Read, configs.DescribeAsync);
        port.Add(KafkaApi.AlterConfigs, AlterConfigsRequest.Read, configs.ReplaceAsync);
        port.Add(KafkaApi.IncrementalAlterConfigs, IncrementalAlterConfigsRequest.Read, configs.AlterAsync);
        var groups = KafkaGroups.AddTo(port, store.Routed, lookups, options.GroupDelayMs, options.GroupSessionMs);
        var transactions = new KafkaTransactions(requests.Client, groups, produce, () => replica.View.Newest?.Status);
        transactions.AddTo(port);
        port.Add(KafkaApi.InitProducerId, InitProducerIdRequest.Read, (request, call) =>
            request.TransactionalId is null ? produce.InitProducerAsync(call) : transactions.InitAsync(request, call));
        port.Add(KafkaApi.FindCoordinator, FindCoordinatorRequest.Read, (request, call) =>
            request.KeyType == CoordinatorType.Transaction
                ? transactions.FindCoordinatorAsync(request, call)
                : KafkaCoordinators.FindAsync(request, call));
        AddRequestsOfTools(port, requests);
        replica.Tls?.CheckKafkaHost(options.Advertised.Host);
        port.Listen(options.Endpoint, replica.Tls);
        return port;
    }

    private static void AddRequestsOfTools(KafkaPort port, TopicRequests requests)
    {
        port.Add(KafkaApi.DescribeAcls, DescribeAclsRequest.Read, KafkaAcls.Describe);
        var partitions = new PartitionDescriptions(port.Store, requests);
        port.Add(KafkaApi.DescribeLogDirs, DescribeLogDirsRequest.Read, partitions.DescribeSizesAsync);
        port.Add(KafkaApi.DescribeProducers, DescribeProducersRequest.Read, partitions.DescribeProducersAsync);
        var transactions = new TransactionAdmin(requests.Client, port.Store);
        port.Add(KafkaApi.ListTransactions, ListTransactionsRequest.Read, transactions.ListAsync);
        port.Add(KafkaApi.DescribeTransactions, DescribeTransactionsRequest.Read, transactions.DescribeAsync);
    }
}

/// <summary>What the Kafka port of a replica is told.</summary>
/// <param name="Endpoint">Where it listens.</param>
/// <param name="Advertised">Where clients are told to connect.</param>
/// <param name="Partitions">Of a topic that is created at its first use; 0: none is.</param>
/// <param name="GroupDelayMs">How long the first members of a group wait for more.</param>
internal sealed record KafkaOptions(HostEndpoint Endpoint, HostEndpoint Advertised, int Partitions, int GroupDelayMs)
{
    /// <summary>Kafka's default for <see cref="GroupSessionMs"/>.</summary>
    public const int DefaultGroupSessionMs = 45_000;

    /// <summary>The session of a member of the consumer protocol. A classic member chooses its own.</summary>
    public int GroupSessionMs { get; init; } = DefaultGroupSessionMs;

    /// <summary>Where the port notes the limits that it reaches, for the replica's status.</summary>
    public KafkaLimits Limits { get; } = new();
}
