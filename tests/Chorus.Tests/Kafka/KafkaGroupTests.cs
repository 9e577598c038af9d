using System.Net;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.Log;
using Chorus.Tests.Shards;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>The requests of consumer groups, as librdkafka uses them. A group has the name of its topic.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaGroupTests(KafkaServer server)
{
    private readonly KafkaClients _clients = server.Clients;
    private readonly string _name = KafkaServer.NewName();

    private string ConsumerPath => $"topic/{_name}/consumer/{_name}";

    [Theory]
    [InlineData("range")]
    [InlineData("cooperative-sticky")]
    public async Task Members_share_the_partitions_and_go_on_where_the_last_one_has_committed(string strategy)
    {
        await PublishAsync(_clients, _name, "a");
        using var first = new GroupMember(_clients, _name, ("partition.assignment.strategy", strategy));
        Waiting.Poll(() => first.Values.Count == 3, "the first member reads all");
        var second = new GroupMember(_clients, _name, ("partition.assignment.strategy", strategy));
        using (second)
        {
            Waiting.Poll(
                () => second.Partitions.Length > 0 && first.Partitions.Length == 3 - second.Partitions.Length,
                "both have partitions");
            await PublishAsync(_clients, _name, "b");
            Waiting.Poll(() => first.Values.Count + second.Values.Count == 6, "both read");
            Assert.Equal(2, (int)JsonNode.Parse(await server.Http.GetStringAsync(ConsumerPath))!["members"]!);
            Assert.Equal(HttpStatusCode.Conflict, (await server.Http.DeleteAsync(ConsumerPath)).StatusCode);
        }
        // During the rebalance, a cooperative member reads on, but its commits fail.
        Waiting.Poll(() => first.Partitions.Length == 3, "the first takes over");
        await PublishAsync(_clients, _name, "c");
        Waiting.Poll(() => first.Values.Count + second.Values.Count == 9, "the first reads all");

        Assert.Equal("a0 a1 a2 b0 b1 b2 c0 c1 c2", string.Join(' ', first.Values.Concat(second.Values).Order()));
        first.Dispose();
        await PublishAsync(_clients, _name, "d");
        Assert.Equal(3, (int)JsonNode.Parse(await server.Http.GetStringAsync(ConsumerPath))!["lag"]!);
    }

    [Fact]
    public async Task A_static_member_is_replaced_without_a_rebalance()
    {
        await PublishAsync(_clients, _name, "a");
        using var old = new GroupMember(_clients, _name, ("group.instance.id", "one"));
        Waiting.Poll(() => old.Values.Count == 3, "the leader reads all");
        using var other = new GroupMember(_clients, _name);
        Waiting.Poll(() => other.Partitions.Length > 0 && old.Assignments == 2, "both have partitions");

        using var next = new GroupMember(_clients, _name, ("group.instance.id", "one"));

        Waiting.Poll(() => next.Partitions.Length > 0 && !old.Errors.IsEmpty, "the old process is fenced");
        Assert.Equal([0, 1, 2], next.Partitions.Concat(other.Partitions).Order());
        Assert.Equal(1, other.Assignments);
    }

    [Fact]
    public async Task An_operator_lists_describes_changes_and_deletes_a_group()
    {
        await PublishAsync(_clients, _name, "a");
        using IAdminClient admin = _clients.Admin();
        TopicPartition[] partitions = [new(_name, 0), new(_name, 1)];
        Task AlterAsync() =>
            admin.AlterConsumerGroupOffsetsAsync([new(_name, [new TopicPartitionOffset(partitions[1], 42, 7)])]);
        Task ForgetAsync() => admin.DeleteConsumerGroupOffsetsAsync(_name, partitions[..1]);
        async Task<ConsumerGroupDescription> DescribeAsync() =>
            (await admin.DescribeConsumerGroupsAsync([_name])).ConsumerGroupDescriptions[0];
        using (var member = new GroupMember(_clients, _name, ("client.id", "kitchen")))
        {
            Waiting.Poll(() => member.Values.Count == 3, "the member reads all");
            Assert.True(await DescribeAsync() is
            {
                State: ConsumerGroupState.Stable, PartitionAssignor: "range",
                Members: [{ ClientId: "kitchen", Host: "/127.0.0.1", Assignment.TopicPartitions.Count: 3 }],
            });
            Assert.Equal(
                ErrorCode.UnknownMemberId,
                (await Assert.ThrowsAsync<AlterConsumerGroupOffsetsException>(AlterAsync)).Results[0].Partitions[0]
                    .Error.Code);
            Assert.Equal(
                ErrorCode.GroupSubscribedToTopic,
                (await Assert.ThrowsAsync<DeleteConsumerGroupOffsetsException>(ForgetAsync)).Result.Partitions[0]
                    .Error.Code);
            Assert.Equal(ErrorCode.NonEmptyGroup, await FailToDeleteAsync(admin));
        }
        await AlterAsync();
        await ForgetAsync();

        Assert.Equal(
            [(1, 42, true), (2, 1, false)],
            (await admin.ListConsumerGroupOffsetsAsync([new(_name, null)]))[0].Partitions
                .Select(one => (one.Partition.Value, one.Offset.Value, one.LeaderEpoch == 7)));
        var empty = new ListConsumerGroupsOptions { MatchStates = [ConsumerGroupState.Empty] };
        Assert.Contains((await admin.ListConsumerGroupsAsync(empty)).Valid, group => group.GroupId == _name);
        await admin.DeleteGroupsAsync([_name]);
        Assert.Equal(ConsumerGroupState.Dead, (await DescribeAsync()).State);
        Assert.Equal(ErrorCode.GroupIdNotFound, await FailToDeleteAsync(admin));
    }

    [Fact]
    public async Task A_running_group_shows_its_lag_and_cannot_be_reset()
    {
        await PublishAsync(_clients, _name, "a");
        await PublishAsync(_clients, _name, "b");
        using var consumer = _clients.Consumer(("group.id", _name), ("auto.offset.reset", "earliest"));
        consumer.Subscribe(_name);
        KafkaClients.Take(consumer, 1);
        consumer.Commit([new(_name, 0, 0), new TopicPartitionOffset(_name, 1, 1)]);

        string gauge = $$"""chorus_consumer_lag_messages{topic="{{_name}}",consumer="{{_name}}"} 3""" + "\n";
        await Waiting.UntilAsync(
            async () => (await server.Http.GetStringAsync("metrics")).Contains(gauge, StringComparison.Ordinal), gauge);
        using var page = new StreamReader(await server.Http.GetStreamAsync("events"));
        string shown = $$"""{"topic":"{{_name}}","consumer":"{{_name}}","lag":3,"members":1,""";
        await Waiting.UntilAsync(
            async () => (await page.ReadLineAsync())!.Contains(shown, StringComparison.Ordinal), shown);
        using var client = new ProgramRun { Connect = ClusterAccess.Connect };
        Assert.Equal(1, client.Run("consumer", "reset", _name, _name, "-to", "end", "-servers", server.ClientAddress));
        Assert.Contains("Kafka group with running members", client.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_id_of_a_group_may_have_any_characters()
    {
        string id = $".{_name}, é+_x0020_";
        await PublishAsync(_clients, _name, "a");
        using (var member = new GroupMember(_clients, _name, ("group.id", id)))
            Waiting.Poll(() => member.Values.Count == 3 || !member.Errors.IsEmpty, "the member reads all");
        using IAdminClient admin = _clients.Admin();

        Assert.Contains((await admin.ListConsumerGroupsAsync()).Valid, group => group.GroupId == id);
        Assert.True((await admin.DescribeConsumerGroupsAsync([id])).ConsumerGroupDescriptions is
            [{ State: ConsumerGroupState.Empty } described] && described.GroupId == id);
        Assert.Equal(3, (await admin.ListConsumerGroupOffsetsAsync([new(id, null)]))[0].Partitions.Count);
        Assert.Contains(
            $"_x002E_{_name}_x002C__x0020__x00E9__x002B__x005F_x0020_",
            await server.Http.GetStringAsync($"topic/{_name}"), StringComparison.Ordinal);
        await admin.DeleteGroupsAsync([id]);
    }

    [Fact]
    public async Task A_group_moves_to_the_consumer_protocol_and_back_and_tools_see_both_kinds_of_member()
    {
        await PublishAsync(_clients, _name, "a");
        using IAdminClient admin = _clients.Admin();
        using var classic = new GroupMember(_clients, _name, ("partition.assignment.strategy", "cooperative-sticky"));
        Waiting.Poll(() => classic.Values.Count == 3, "the classic member reads all");
        // From its second join on, its assignments have user data.
        using (var other = new GroupMember(_clients, _name, ("partition.assignment.strategy", "cooperative-sticky")))
            Waiting.Poll(() => other.Partitions.Length > 0, "another classic member has a partition");
        Waiting.Poll(() => classic.Partitions.Length == 3, "the classic member has all again");
        using (var member = new GroupMember(_clients, _name, ("group.protocol", "consumer")))
        {
            Waiting.Poll(() => (classic.Partitions.Length, member.Partitions.Length) == (2, 1), "both have partitions");
            await PublishAsync(_clients, _name, "b");
            Waiting.Poll(() => !member.Values.IsEmpty, "the new member reads");

            Assert.Equal([$"b{member.Partitions.Single()}"], member.Values);
            var group = (await admin.DescribeConsumerGroupsAsync([_name])).ConsumerGroupDescriptions.Single();
            Assert.Equal((ConsumerGroupType.Consumer, "uniform"), (group.GroupType, group.PartitionAssignor));
            Assert.Equal([2, 1], group.Members.Select(one => one.Assignment.TopicPartitions.Count));
            Assert.Equal(2, (int)JsonNode.Parse(await server.Http.GetStringAsync(ConsumerPath))!["members"]!);
        }

        Waiting.Poll(() => classic.Partitions.Length == 3, "the classic member takes over");
        var listed = (await admin.ListConsumerGroupsAsync()).Valid.Single(one => one.GroupId == _name);
        Assert.Equal(ConsumerGroupType.Classic, listed.Type);
    }

    [Fact]
    public async Task A_group_and_its_topic_may_be_in_different_clusters()
    {
        int port = FreePorts.Take(1)[0];
        using var store = new RunningStore("-kafka", $":{port}", "-kafka-partitions", "3", "-kafka-group-delay", "0");
        store.Init();
        store.Join("b");
        store.Wait();
        (string topic, string group) = (ShardedTopicTests.TopicIn(0), ShardedTopicTests.TopicIn(1023));
        var clients = new KafkaClients($"127.0.0.1:{port}");
        await PublishAsync(clients, topic, "a");
        string[] reset = ["consumer", "reset", topic, group, "-to", "0", "-partition", "1"];
        using (var member = new GroupMember(clients, topic, ("group.id", group)))
        {
            Waiting.Poll(() => member.Values.Count == 3, "the member reads all");
            Assert.NotEqual(0, store.TryRun(reset));
            Assert.Contains("Kafka group with running members", store.Program.Error, StringComparison.Ordinal);
            Assert.NotEqual(0, store.TryRun("subscribe", topic, "-consumer", group, "-stop-at-end"));
            Assert.Contains("Kafka group of another shard", store.Program.Error, StringComparison.Ordinal);
            foreach (string[] list in (string[][])[["consumer", "list"], ["consumer", "list", topic]])
                Assert.Equal(1, (int)JsonNode.Parse(store.Run([.. list, "-o", "json"]))!["members"]!);
            using IAdminClient admin = clients.Admin();
            Assert.Equal(ConsumerGroupState.Stable, Assert.Single((await admin.ListConsumerGroupsAsync()).Valid).State);
        }

        store.Run(reset);

        using var next = new GroupMember(clients, topic, ("group.id", group), ("group.protocol", "consumer"));
        Waiting.Poll(() => !next.Values.IsEmpty, "the member reads one again");
        Assert.Equal(["a1"], next.Values);
        Assert.NotEqual(0, store.TryRun(reset));
        Assert.Equal(1, (int)JsonNode.Parse(store.Run("consumer", "list", "-o", "json"))!["members"]!);
    }

    [Fact]
    public async Task A_door_that_reads_at_its_follower_sends_heartbeats_to_the_leader()
    {
        using TemporaryDirectory one = new(), two = new();
        using var leader = new RunningReplica("a", one.Path);
        using var follower = new RunningReplica("b", two.Path, join: leader);
        await follower.UntilVotersAsync(2);
        await using var door = new ChorusClient(new ChorusClientOptions
        {
            Servers = [follower.ClientAddress],
            ReadFrom = follower.ClientAddress,
            Timeout = Waiting.Patience,
        });
        byte[] heartbeat = KafkaGroupCommand.Heartbeat("g", KafkaHeartbeat.Types.Kind.Plain, new() { Id = "m" });

        ClientResult result = await door.Routed.ReadAsync(heartbeat, ReadMode.Index);

        Assert.Equal(KafkaGroupError.UnknownMemberId, KafkaGroupRequests.ReplyOf(result).Error);
    }

    // One message to each of three partitions.
    private static async Task PublishAsync(KafkaClients clients, string topic, string prefix)
    {
        using var producer = clients.Producer();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(
            i => producer.ProduceAsync(new TopicPartition(topic, i), new Message { Value = prefix + i })));
    }

    private async Task<ErrorCode> FailToDeleteAsync(IAdminClient admin) =>
        (await Assert.ThrowsAsync<DeleteGroupsException>(() => admin.DeleteGroupsAsync([_name]))).Results[0].Error.Code;
}
