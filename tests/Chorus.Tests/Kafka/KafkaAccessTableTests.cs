using System.Reflection;
using Chorus.Kafka.Wire;
using Chorus.Tests.Access;
using static Chorus.Kafka.Wire.KafkaApi;

namespace Chorus.Tests.Kafka;

/// <summary>The roles try every request of Kafka's protocol that names a topic, a group or an id.</summary>
[Collection(GuardedServer.Collection)]
[Trait("Needs", "libzmq")]
public sealed class KafkaAccessTableTests(GuardedServer server)
{
    private const string Writers = "writer";
    private const string Consumers = Writers + " consumer";
    private const string Readers = Consumers + " reader";
    private const int TopicResource = 2;
    private const int TransactionKey = 1;

    // These refuse no token. The lists among them leave out what it may not see.
    private static readonly KafkaApi[] Open =
    [
        ApiVersions, SaslHandshake, SaslAuthenticate, DescribeCluster, DescribeAcls, DescribeLogDirs, ListGroups,
        ListTransactions,
    ];

    // No topic, member or producer that they name exists, so a request that is allowed fails for another reason.
    private static readonly Row[] Table =
    [
        new(Metadata, 4, Readers, (body, name) => body.Length(1).String(name).Boolean(false)),
        new(Fetch, 4, Readers, (body, name) =>
            Partition(body.Int32(-1).Int32(0).Int32(0).Int32(9).Int8(0), name).Int64(0).Int32(9)),
        new(ListOffsets, 1, Readers, (body, name) => Partition(body.Int32(-1), name).Int64(-1)),
        new(OffsetForLeaderEpoch, 2, Readers, (body, name) => Partition(body, name).Int32(-1).Int32(0)),
        new(DescribeConfigs, 0, Readers, (body, name) => body.Length(1).Int8(TopicResource).String(name).Length(-1)),
        new(DescribeProducers, 0, Readers, (body, name) => Partition(body, name).Tags()),
        new(DescribeTransactions, 0, Readers, (body, name) => body.Length(1).String(name)),
        new(FindCoordinator, 0, Readers, (body, name) => body.String(name)),
        new(FindCoordinator, 1, Readers, (body, name) => body.String(name).Int8(TransactionKey)),
        new(OffsetFetch, 2, Readers, (body, name) => Partition(body.String(name), name)),
        new(DescribeGroups, 0, Readers, (body, name) => body.Length(1).String(name)),
        new(ConsumerGroupDescribe, 0, Readers, (body, name) => body.Length(1).String(name).Boolean(false)),

        new(JoinGroup, 0, Consumers, (body, name) => body.String(name).Int32(0).String("m").String("p").Length(0)),
        new(SyncGroup, 0, Consumers, (body, name) => body.String(name).Int32(1).String("m").Length(0)),
        new(Heartbeat, 0, Consumers, (body, name) => body.String(name).Int32(1).String("m")),
        new(LeaveGroup, 0, Consumers, (body, name) => body.String(name).String("m")),
        new(ConsumerGroupHeartbeat, 0, Consumers, (body, name) => body.String(name).String("m").Int32(1)
            .String(null).String(null).Int32(-1).Length(1).String(name).String(null).Length(-1)),
        new(OffsetCommit, 0, Consumers, (body, name) => Partition(body.String(name), name).Int64(0).String("")),

        new(OffsetDelete, 0, Writers, (body, name) => Partition(body.String(name), name)),
        new(DeleteGroups, 0, Writers, (body, name) => body.Length(1).String(name)),
        new(Produce, 3, Writers, (body, name) => Partition(body.String(null).Int16(1).Int32(0), name).Bytes([])),
        new(CreateTopics, 0, Writers, (body, name) =>
            body.Length(1).String(name).Int32(0).Int16(1).Length(0).Length(0).Int32(0)),
        new(DeleteTopics, 0, Writers, (body, name) => body.Length(1).String(name).Int32(0)),
        new(DeleteRecords, 0, Writers, (body, name) => Partition(body, name).Int64(0).Int32(0)),
        new(CreatePartitions, 0, Writers, (body, name) =>
            body.Length(1).String(name).Int32(2).Length(-1).Int32(0).Boolean(false)),
        new(AlterConfigs, 0, Writers, NoSettings),
        new(IncrementalAlterConfigs, 0, Writers, NoSettings),
        new(InitProducerId, 0, Writers, (body, name) => body.String(name).Int32(0)),
        new(AddPartitionsToTxn, 0, Writers, (body, name) => Partition(body.String(name).Int64(1).Int16(0), name)),
        new(AddOffsetsToTxn, 0, Writers, (body, name) => body.String(name).Int64(1).Int16(0).String(name)),
        new(TxnOffsetCommit, 0, Writers, (body, name) =>
            Partition(body.String(name).String(name).Int64(1).Int16(0), name).Int64(0).String("")),
        new(EndTxn, 0, Writers, (body, name) => body.String(name).Int64(1).Int16(0).Boolean(true)),
    ];

    private static readonly KafkaError[] Denials =
    [
        KafkaError.TopicAuthorizationFailed, KafkaError.GroupAuthorizationFailed,
        KafkaError.TransactionalIdAuthorizationFailed,
    ];

    [Fact]
    public void Every_request_has_a_row() => Assert.Empty(
        typeof(KafkaApi).GetFields(BindingFlags.Public | BindingFlags.Static).Select(field => field.GetValue(null))
            .OfType<KafkaApi>().Except([.. Open, .. Table.Select(row => row.Api)]));

    [Theory]
    [InlineData("writer")]
    [InlineData("consumer")]
    [InlineData("reader")]
    public void A_role_may_do_what_the_table_says_within_its_prefixes(string role) => Assert.All(Table, row =>
    {
        bool isExpected = row.Roles.Split(' ').Contains(role);
        Assert.Equal(isExpected, IsAllowed(row, role, "absent"));
        Assert.Equal(isExpected, IsAllowed(row, $"limited-{role}", "own/absent"));
        Assert.False(IsAllowed(row, $"limited-{role}", "absent"));
    });

    [Fact]
    public void A_consumed_prefix_opens_topics_for_reading_but_no_group_or_transactional_id() =>
        Assert.All(Table, row =>
        {
            KafkaApi[] reads = [Metadata, Fetch, ListOffsets, OffsetForLeaderEpoch, DescribeConfigs, DescribeProducers];
            Assert.True(IsAllowed(row, "service", "own/absent"));
            Assert.Equal(reads.Contains(row.Api), IsAllowed(row, "service", "theirs/absent"));
        });

    [Theory]
    [InlineData("own/absent", "theirs/absent", true)]
    [InlineData("own/absent", "absent", false)]
    [InlineData("replay/theirs/t/c", "{theirs/t}.c.dead", false)]
    public void Its_own_groups_commit_in_a_consumed_topic(string group, string topic, bool isAllowed)
    {
        Row[] commits =
        [
            new(OffsetCommit, 0, Writers, (body, name) => Partition(body.String(group), name).Int64(0).String("")),
            new(TxnOffsetCommit, 0, Writers, (body, name) =>
                Partition(body.String("own/absent").String(group).Int64(1).Int16(0), name).Int64(0).String("")),
        ];
        var produce = new Row(AddPartitionsToTxn, 0, Writers, (body, name) =>
            Partition(body.String("own/absent").Int64(1).Int16(0), name));

        Assert.All(commits, row => Assert.Equal(isAllowed, IsAllowed(row, "service", topic)));
        Assert.False(IsAllowed(produce, "service", topic));
    }

    private static KafkaWriter Partition(KafkaWriter body, string topic) =>
        body.Length(1).String(topic).Length(1).Int32(0);

    private static void NoSettings(KafkaWriter body, string topic) =>
        body.Length(1).Int8(TopicResource).String(topic).Length(0).Boolean(false);

    private bool IsAllowed(Row row, string user, string name)
    {
        using var wire = new KafkaWire(server.KafkaAddress);
        wire.LogIn(server[user].Token);
        ReadOnlyMemory<byte> response = wire.AskWithTags(row.Api, row.Version, body => row.Write(body, name));
        // The ids and ports of brokers could look like an error by chance, so they are cut off.
        if (row.Api == Metadata)
            response = response[^(name.Length + 9)..];
        if (row.Api == FindCoordinator)
            response = response.Slice(row.Version == 0 ? 0 : sizeof(int), sizeof(short));
        return !Denials.Any(error => response.Span.IndexOf([(byte)0, (byte)error]) >= 0);
    }

    private sealed record Row(KafkaApi Api, short Version, string Roles, Action<KafkaWriter, string> Write);
}
