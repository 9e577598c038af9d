using System.Text;
using Chorus.Kafka.Wire;
using Chorus.Tests.Access;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>Tokens, roles and prefixes at the Kafka port.</summary>
[Collection(GuardedServer.Collection)]
[Trait("Needs", "direct-driver")]
public sealed class KafkaAccessTests(GuardedServer server)
{
    [Fact]
    public async Task A_token_may_use_the_topics_that_its_role_and_prefixes_allow()
    {
        using var writer = As("limited-writer").Producer(("enable.idempotence", "true"));
        await writer.ProduceAsync("own/kafka", new Message { Value = "v" });
        Assert.Equal("v", As("reader").Read("own/kafka", 1)[0].Message.Value);

        using var reader = As("reader").Producer();
        var refusal = await Assert.ThrowsAsync<ProduceException<string?, string?>>(
            () => reader.ProduceAsync("own/kafka", new Message()));
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, refusal.Error.Code);
        using IAdminClient limited = As("limited-writer").Admin();
        Assert.Equal(
            ErrorCode.TopicAuthorizationFailed, limited.GetMetadata("other", Waiting.Patience).Topics[0].Error.Code);
        using IAdminClient monitor = As("monitor").Admin();
        Assert.Empty(monitor.GetMetadata(Waiting.Patience).Topics);
    }

    [Theory]
    [InlineData("limited-writer", "own/group", ErrorCode.NoError)]
    [InlineData("limited-writer", "other", ErrorCode.GroupAuthorizationFailed)]
    [InlineData("limited-writer", "team_a b", ErrorCode.NoError)]
    [InlineData("limited-writer", "team@b", ErrorCode.GroupAuthorizationFailed)]
    [InlineData("reader", "own/group", ErrorCode.GroupAuthorizationFailed)]
    [InlineData("limited-consumer", "own/consumers", ErrorCode.NoError)]
    [InlineData("limited-consumer", "other", ErrorCode.GroupAuthorizationFailed)]
    [InlineData("consumer", "replay/own/consumed/c", ErrorCode.GroupAuthorizationFailed)]
    public async Task A_group_needs_a_consumer_whose_prefixes_cover_its_name(string user, string group, ErrorCode code)
    {
        using var writer = As("limited-writer").Producer();
        await writer.ProduceAsync("own/consumed", new Message());
        using var consumer = As(user).Consumer(("group.id", group), ("auto.offset.reset", "earliest"));
        consumer.Subscribe("own/consumed");

        Exception? refusal = Record.Exception(() => consumer.Commit(KafkaClients.Take(consumer, 1)[0]));

        Assert.Equal(code, refusal is null ? ErrorCode.NoError : ((KafkaException)refusal).Error.Code);
    }

    [Fact]
    public async Task A_group_of_the_consumer_protocol_is_described_only_to_a_reader_of_all_its_topics()
    {
        using var writer = As("writer").Producer();
        await writer.ProduceAsync("hidden", new Message());
        using var member =
            new GroupMember(As("writer"), "hidden", ("group.id", "own/wide"), ("group.protocol", "consumer"));
        Waiting.Poll(() => member.Partitions.Length > 0, "the member has its partition");
        using IAdminClient admin = As("limited-writer").Admin();

        var refusal = await Assert.ThrowsAsync<DescribeConsumerGroupsException>(
            () => admin.DescribeConsumerGroupsAsync(["own/wide"]));

        Assert.Equal(ErrorCode.TopicAuthorizationFailed, refusal.Results.ConsumerGroupDescriptions[0].Error.Code);
    }

    [Fact]
    public void A_member_of_the_consumer_protocol_cannot_name_a_topic_outside_its_prefixes()
    {
        using var consumer = As("limited-writer").Consumer(("group.id", "own/newer"), ("group.protocol", "consumer"));
        consumer.Subscribe("other");

        var refusal = Assert.ThrowsAny<KafkaException>(() => consumer.Consume(Waiting.Patience));

        Assert.Equal(ErrorCode.TopicAuthorizationFailed, refusal.Error.Code);
    }

    [Theory]
    [InlineData("limited-writer", "own/id", ErrorCode.NoError)]
    [InlineData("limited-writer", "other", ErrorCode.TransactionalIdAuthorizationFailed)]
    [InlineData("limited-writer", "{own/t}.c.dead", ErrorCode.TransactionalIdAuthorizationFailed)]
    [InlineData("reader", "own/id", ErrorCode.TransactionalIdAuthorizationFailed)]
    public void A_transaction_needs_a_writer_whose_prefixes_cover_its_id(string user, string id, ErrorCode code)
    {
        using var producer = As(user).Producer(("transactional.id", id), ("transaction.timeout.ms", "900000"));

        Exception? refusal = Record.Exception(() =>
        {
            producer.InitTransactions(Waiting.Patience);
            producer.BeginTransaction();
            producer.Produce("own/transacted", new Message());
            producer.CommitTransaction(Waiting.Patience);
        });

        Assert.Equal(code, refusal is null ? ErrorCode.NoError : ((KafkaException)refusal).Error.Code);
    }

    [Fact]
    public async Task A_token_is_shown_its_own_rights_as_access_control_lists()
    {
        using IAdminClient admin = As("limited-consumer").Admin();
        var filter = new AclBindingFilter
        {
            PatternFilter =
                new() { Type = ResourceType.Any, Name = "own/orders", ResourcePatternType = ResourcePatternType.Match },
            EntryFilter = new() { Operation = AclOperation.Read, PermissionType = AclPermissionType.Any },
        };

        List<AclBinding> reads = (await admin.DescribeAclsAsync(filter)).AclBindings;
        filter.EntryFilter.Operation = AclOperation.Write;

        Assert.Equal(
            ["Topic own/ User:limited-consumer", "Group own/ User:limited-consumer"],
            reads.Select(acl => $"{acl.Pattern.Type} {acl.Pattern.Name} {acl.Entry.Principal}"));
        Assert.Empty((await admin.DescribeAclsAsync(filter)).AclBindings);
    }

    [Fact]
    public void Tools_see_only_the_topics_and_transactions_within_their_prefixes()
    {
        foreach (string id in (string[])["own/listed", "secret-id"])
        {
            using var producer = As("writer").Producer(("transactional.id", id), ("transaction.timeout.ms", "900000"));
            producer.InitTransactions(Waiting.Patience);
            producer.BeginTransaction();
            producer.Produce("own/listed", new Message());
            producer.Produce("secret-topic", new Message());
            Assert.Equal(0, producer.Flush(Waiting.Patience));
        }
        (KafkaApi Api, Action<KafkaWriter> Write)[] requests =
        [
            (KafkaApi.DescribeLogDirs, request => request.Length(-1)),
            (KafkaApi.ListTransactions, request => request.Length(0).Length(0)),
            (KafkaApi.DescribeTransactions, request => request.Length(1).String("own/listed")),
        ];

        Assert.All(requests, request =>
        {
            Assert.Contains("secret", Ask("reader"), StringComparison.Ordinal);
            Assert.Contains("own/listed", Ask("limited-reader"), StringComparison.Ordinal);
            Assert.DoesNotContain("secret", Ask("limited-reader"), StringComparison.Ordinal);

            string Ask(string user)
            {
                using var wire = new KafkaWire(server.KafkaAddress);
                wire.LogIn(server[user].Token);
                return Encoding.ASCII.GetString(wire.AskWithTags(request.Api, 0, request.Write).Span);
            }
        });
    }

    [Theory]
    [InlineData("sasl_plaintext", "the token is unknown or revoked")]
    [InlineData("plaintext", "the connection has sent no token")]
    public void Without_a_valid_token_a_client_learns_nothing(string protocol, string reason)
    {
        using IAdminClient admin = As("stranger").Admin(("security.protocol", protocol));
        Waiting.Until(
            () =>
            {
                Assert.Throws<KafkaException>(() => admin.GetMetadata(TimeSpan.FromMilliseconds(200)));
                return server.Log.Split('\n').Any(line => line.Contains("Kafka") && line.Contains(reason));
            },
            "the refusal is logged");
    }

    [Fact]
    public void After_the_oldest_handshake_the_token_comes_in_a_bare_frame()
    {
        using KafkaWire known = new(server.KafkaAddress), unknown = new(server.KafkaAddress);

        known.LogIn(server["reader"].Token);
        Assert.Equal(KafkaError.UnknownTopicOrPartition, known.AskForEnd("missing"));
        Assert.ThrowsAny<IOException>(() => unknown.LogIn(server["stranger"].Token));
    }

    [Fact]
    public async Task A_consumed_topic_is_not_created_by_asking_for_it_and_its_acl_allows_only_reading()
    {
        using var wire = new KafkaWire(server.KafkaAddress);
        wire.LogIn(server["service"].Token);
        wire.AskWithTags(
            KafkaApi.Metadata, 4, body => body.Length(2).String("own/asked").String("theirs/asked").Boolean(true));
        Assert.Equal(KafkaError.None, wire.AskForEnd("own/asked"));
        Assert.Equal(KafkaError.UnknownTopicOrPartition, wire.AskForEnd("theirs/asked"));

        using IAdminClient admin = As("service").Admin();
        DescribeAclsResult acls = await admin.DescribeAclsAsync(new AclBindingFilter
        {
            PatternFilter =
                new() { Type = ResourceType.Any, Name = "theirs/t", ResourcePatternType = ResourcePatternType.Match },
            EntryFilter = new() { Operation = AclOperation.Any, PermissionType = AclPermissionType.Any },
        });
        Assert.Equal(
            ["Topic Read", "Topic Describe", "Topic DescribeConfigs"],
            acls.AclBindings.Select(acl => $"{acl.Pattern.Type} {acl.Entry.Operation}"));
    }

    private KafkaClients As(string user) => new(
        server.KafkaAddress, ("security.protocol", "sasl_plaintext"), ("sasl.mechanism", "PLAIN"),
        ("sasl.username", user), ("sasl.password", server[user].Token), ("log_level", "0"));
}
