using Chorus.Kafka.Wire;
using Chorus.Tests.Kafka;
using static Chorus.Kafka.Wire.KafkaApi;
using static Chorus.Tests.Access.AccessRow;

namespace Chorus.Tests.Access;

/// <summary>
/// The requests of Kafka's protocol. No topic, member or producer that they name exists, so a request that is allowed
/// fails for another reason. One that names two things has a row for each, in which the other is the caller's own.
/// </summary>
internal static class KafkaRows
{
    private const string Own = "own/absent";
    private const int TopicResource = 2;
    private const int TransactionKey = 1;

    // These refuse no token. The lists among them leave out what it may not see.
    private static readonly KafkaApi[] Open =
    [
        ApiVersions, SaslHandshake, SaslAuthenticate, DescribeCluster, DescribeAcls, DescribeLogDirs, ListGroups,
        ListTransactions,
    ];

    // A Logger has no groups, and answers these two without a look at any.
    private static readonly KafkaApi[] OpenAtLogger = [FindCoordinator, OffsetFetch];

    private static readonly KafkaError[] Denials =
    [
        KafkaError.TopicAuthorizationFailed, KafkaError.GroupAuthorizationFailed,
        KafkaError.TransactionalIdAuthorizationFailed, KafkaError.ClusterAuthorizationFailed,
        KafkaError.PolicyViolation,
    ];

    public static AccessRow[] OfReplica =>
    [
        .. Reads,
        Row(OffsetForLeaderEpoch, 2, Readers, Scope.Topic, (body, name) => Partition(body, name).Int32(-1).Int32(0)),
        Row(DescribeConfigs, 0, Readers, Scope.Topic, (body, name) =>
            body.Length(1).Int8(TopicResource).String(name).Length(-1)),
        Row(DescribeProducers, 0, Readers, Scope.Topic, (body, name) => Partition(body, name).Tags()),
        Row(DescribeTransactions, 0, Readers, Scope.Key, (body, name) => body.Length(1).String(name)),
        Row(FindCoordinator, 0, Readers, Scope.KafkaGroup, (body, name) => body.String(name)),
        Row(FindCoordinator, 1, Readers, Scope.Key, (body, name) => body.String(name).Int8(TransactionKey)),
        Row(OffsetFetch, 2, Readers, Scope.KafkaGroup, (body, name) => Partition(body.String(name), Own)),
        Row(OffsetFetch, 2, Readers, Scope.Topic, (body, name) => Partition(body.String(Own), name)),
        Row(DescribeGroups, 0, Readers, Scope.KafkaGroup, (body, name) => body.Length(1).String(name)),
        Row(ConsumerGroupDescribe, 0, Readers, Scope.KafkaGroup, (body, name) =>
            body.Length(1).String(name).Boolean(false)),

        .. Changes,
        Row(OffsetDelete, 0, Writers, Scope.KafkaGroup, (body, name) => Partition(body.String(name), Own)),
        Row(DeleteGroups, 0, Writers, Scope.KafkaGroup, (body, name) => body.Length(1).String(name)),
        Row(CreateTopics, 0, Writers, Scope.Topic, (body, name) =>
            body.Length(1).String(name).Int32(0).Int16(1).Length(0).Length(0).Int32(0)),
        Row(DeleteTopics, 0, Writers, Scope.Topic, (body, name) => body.Length(1).String(name).Int32(0)),
        Row(DeleteRecords, 0, Writers, Scope.Topic, (body, name) => Partition(body, name).Int64(0).Int32(0)),
        Row(CreatePartitions, 0, Writers, Scope.Topic, (body, name) =>
            body.Length(1).String(name).Int32(2).Length(-1).Int32(0).Boolean(false)),
        Row(AlterConfigs, 0, Writers, Scope.Topic, NoSettings),
        Row(IncrementalAlterConfigs, 0, Writers, Scope.Topic, NoSettings),
        Row(AddPartitionsToTxn, 0, Writers, Scope.Key, (body, name) => Partition(Producer(body, name), Own)),
        Row(AddPartitionsToTxn, 0, Writers, Scope.Topic, (body, name) => Partition(Producer(body, Own), name)),
        Row(AddOffsetsToTxn, 0, Writers, Scope.Key, (body, name) => Producer(body, name).String(Own)),
        Row(AddOffsetsToTxn, 0, Writers, Scope.KafkaGroup, (body, name) => Producer(body, Own).String(name)),
        Row(TxnOffsetCommit, 0, Writers, Scope.Key, (body, name) => Commit(body, name, Own, Own)),
        Row(TxnOffsetCommit, 0, Writers, Scope.KafkaGroup, (body, name) => Commit(body, Own, name, Own)),
        Row(EndTxn, 0, Writers, Scope.Key, (body, name) => Producer(body, name).Boolean(true)),
    ];

    public static AccessRow[] OfLogger => [.. Reads, .. Changes.Select(row => row with { Roles = Nobody })];

    private static AccessRow[] Reads =>
    [
        Row(Metadata, 4, Readers, Scope.Topic, (body, name) => body.Length(1).String(name).Boolean(false)),
        Row(Fetch, 4, Readers, Scope.Topic, (body, name) =>
            Partition(body.Int32(-1).Int32(0).Int32(0).Int32(9).Int8(0), name).Int64(0).Int32(9)),
        Row(ListOffsets, 1, Readers, Scope.Topic, (body, name) => Partition(body.Int32(-1), name).Int64(-1)),
    ];

    // A Logger knows these only to refuse them.
    private static AccessRow[] Changes =>
    [
        Row(JoinGroup, 0, Consumers, Scope.KafkaGroup, (body, name) =>
            body.String(name).Int32(0).String("m").String("p").Length(0)),
        Row(SyncGroup, 0, Consumers, Scope.KafkaGroup, (body, name) =>
            body.String(name).Int32(1).String("m").Length(0)),
        Row(Heartbeat, 0, Consumers, Scope.KafkaGroup, (body, name) => body.String(name).Int32(1).String("m")),
        Row(LeaveGroup, 0, Consumers, Scope.KafkaGroup, (body, name) => body.String(name).String("m")),
        Row(ConsumerGroupHeartbeat, 0, Consumers, Scope.KafkaGroup, (body, name) => Beat(body, name, Own)),
        Row(ConsumerGroupHeartbeat, 0, Consumers, Scope.Topic, (body, name) => Beat(body, Own, name)),
        Row(OffsetCommit, 0, Consumers, Scope.KafkaGroup, (body, name) => Offset(body.String(name), Own)),
        Row(OffsetCommit, 0, Consumers, Scope.Topic, (body, name) => Offset(body.String(Own), name)),
        Row(Produce, 3, Writers, Scope.Topic, (body, name) =>
            Partition(body.String(null).Int16(1).Int32(0), name).Bytes([])),
        Row(InitProducerId, 0, Writers, Scope.Key, (body, name) => body.String(name).Int32(0)),
    ];

    /// <summary>The requests that a port says it serves, except those that refuse no token.</summary>
    public static IEnumerable<string> OperationsAt(GuardedPorts ports, bool isLogger)
    {
        using var wire = new KafkaWire(ports.Kafka);
        KafkaReader response = wire.Ask(ApiVersions, 0, _ => { });
        Assert.Equal(0, response.Int16());
        List<short> keys = [];
        for (int count = response.Int32(); count > 0; count--)
        {
            keys.Add(response.Int16());
            _ = (response.Int16(), response.Int16());
        }
        IEnumerable<KafkaApi> all = typeof(KafkaApi).GetFields().Where(field => field.IsStatic)
            .Select(field => field.GetValue(null)).OfType<KafkaApi>();
        return all.Where(api => keys.Contains(api.Key)).Except(Open).Except(isLogger ? OpenAtLogger : [])
            .Select(api => $"kafka {api.Name}");
    }

    /// <summary>Whether a caller's transaction may commit the offset of a group in a topic.</summary>
    public static bool MayCommitInTransaction(Attempt attempt) =>
        IsAllowed(attempt, TxnOffsetCommit, 0, (body, topic) => Commit(body, Own, attempt.Consumer, topic));

    private static AccessRow Row(
        KafkaApi api, short version, string roles, Scope scope, Action<KafkaWriter, string> write) => new(
        $"kafka {api.Name}", roles, scope, attempt => Task.FromResult(IsAllowed(attempt, api, version, write)),
        $"{scope}");

    private static bool IsAllowed(Attempt attempt, KafkaApi api, short version, Action<KafkaWriter, string> write)
    {
        string name = attempt.Name == GuardedServer.NamedConsumer ? attempt.Name : $"{attempt.Name}-absent";
        using var wire = new KafkaWire(attempt.Ports.Kafka);
        wire.LogIn(attempt.User.Token);
        ReadOnlyMemory<byte> response = wire.AskWithTags(api, version, body => write(body, name));
        // The ids and ports of brokers could look like an error by chance, so they are cut off.
        if (api == Metadata)
            response = response[^(name.Length + 9)..];
        if (api == FindCoordinator)
            response = response.Slice(version == 0 ? 0 : sizeof(int), sizeof(short));
        return !Denials.Any(error => response.Span.IndexOf([(byte)0, (byte)error]) >= 0);
    }

    private static KafkaWriter Partition(KafkaWriter body, string topic) =>
        body.Length(1).String(topic).Length(1).Int32(0);

    private static KafkaWriter Offset(KafkaWriter body, string topic) => Partition(body, topic).Int64(0).String("");

    private static KafkaWriter Producer(KafkaWriter body, string id) => body.String(id).Int64(1).Int16(0);

    private static KafkaWriter Commit(KafkaWriter body, string id, string group, string topic) =>
        Offset(body.String(id).String(group).Int64(1).Int16(0), topic);

    private static KafkaWriter Beat(KafkaWriter body, string group, string topic) => body.String(group).String("m")
        .Int32(1).String(null).String(null).Int32(-1).Length(1).String(topic).String(null).Length(-1);

    private static void NoSettings(KafkaWriter body, string topic) =>
        body.Length(1).Int8(TopicResource).String(topic).Length(0).Boolean(false);
}
