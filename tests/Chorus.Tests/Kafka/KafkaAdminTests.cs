using System.Diagnostics;
using System.Net.Sockets;
using Chorus.Tests.Shards;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>The administration of topics, kcat, malformed requests, and a sharded store.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaAdminTests(KafkaServer server) : IDisposable
{
    private readonly IAdminClient _admin = server.Clients.Admin();
    private readonly string _topic = KafkaServer.NewName();

    public void Dispose() => _admin.Dispose();

    [Fact]
    public async Task A_topic_is_created_configured_grown_trimmed_and_deleted()
    {
        await CreateAsync(2, "retention.bytes", "4000000");
        var resource = new ConfigResource { Type = ResourceType.Topic, Name = _topic };
        await _admin.IncrementalAlterConfigsAsync(new()
        {
            [resource] = [new() { Name = "retention.ms", Value = "-1", IncrementalOperation = AlterConfigOpType.Set }],
        });
        var configs = (await _admin.DescribeConfigsAsync([resource]))[0].Entries;
        Assert.Equal(("4000000", "-1"), (configs["retention.bytes"].Value, configs["retention.ms"].Value));
        Assert.Contains("8000000", await server.Http.GetStringAsync($"topic/{_topic}"), StringComparison.Ordinal);

        await _admin.CreatePartitionsAsync([new() { Topic = _topic, IncreaseTo = 4 }]);
        var fewer = await Assert.ThrowsAsync<CreatePartitionsException>(
            () => _admin.CreatePartitionsAsync([new() { Topic = _topic, IncreaseTo = 3 }]));
        Assert.Equal(ErrorCode.InvalidPartitions, fewer.Results[0].Error.Code);
        var last = new TopicPartition(_topic, 3);
        using var producer = server.Clients.Producer();
        await producer.ProduceAsync(last, new Message { Value = "trimmed" });
        await producer.ProduceAsync(last, new Message { Value = "kept" });
        Assert.Equal(1, (await _admin.DeleteRecordsAsync([new(last, 1)]))[0].Offset.Value);
        Assert.Equal("kept", server.Clients.Read(_topic, 1, 3, Offset.Beginning)[0].Message.Value);

        await _admin.DeleteTopicsAsync([_topic]);
        var gone = await Assert.ThrowsAsync<DeleteTopicsException>(() => _admin.DeleteTopicsAsync([_topic]));
        Assert.Equal(ErrorCode.UnknownTopicOrPart, gone.Results[0].Error.Code);
    }

    [Theory]
    [InlineData(1, "cleanup.policy", "shrink", ErrorCode.InvalidConfig)]
    [InlineData(1, "no.such.setting", "1", ErrorCode.InvalidConfig)]
    [InlineData(257, "segment.ms", "1", ErrorCode.InvalidPartitions)]
    public async Task What_a_topic_cannot_have_is_refused(int partitions, string name, string value, ErrorCode code) =>
        Assert.Equal(code, (await Assert.ThrowsAsync<CreateTopicsException>(() => CreateAsync(partitions, name, value)))
            .Results[0].Error.Code);

    [Fact]
    public async Task A_setting_of_the_files_of_Kafka_is_accepted()
    {
        await CreateAsync(2, "message.format.version", "2.8");
        Assert.Equal(2, _admin.GetMetadata(_topic, Waiting.Patience).Topics[0].Partitions.Count);
    }

    [Fact]
    public async Task Without_tokens_a_client_has_all_rights_of_the_cluster()
    {
        var options = new DescribeClusterOptions { IncludeAuthorizedOperations = true };
        Assert.Equal(7, (await _admin.DescribeClusterAsync(options)).AuthorizedOperations.Count);
    }

    [Fact]
    [Trait("Needs", "kcat")]
    public void Kcat_publishes_and_reads_without_settings()
    {
        Kcat("one\ntwo\n", "-P");
        Assert.Equal(["one", "two"], Kcat("", "-C", "-e", "-q").Split('\n')[..^1].Order());
        string[] inGroup = ["-G", _topic, "-X", "auto.offset.reset=earliest", "-e", "-q", _topic];
        Assert.Equal(["one", "two"], Kcat("", inGroup).Split('\n')[..^1].Order());
        Kcat("three\n", "-P");
        Assert.Equal("three\n", Kcat("", inGroup));
    }

    [Fact]
    public async Task A_malformed_request_closes_only_its_own_connection()
    {
        var random = new Random(1);
        for (int i = 0; i < 200; i++)
        {
            byte[] keys = [0, 1, 2, 3, 19, 20, 21, 32, 37, 44, 99];
            byte[] body = [.. Enumerable.Range(0, 40).Select(_ => (byte)(random.Next(256) >> random.Next(14)))];
            byte[] request = [0, 0, 0, 50, 0, keys[i % keys.Length], 0, (byte)random.Next(14), 0, 0, 0, 1, 0, 0];
            using var client = new TcpClient("127.0.0.1", server.Port);
            // The second request has a size that is not allowed.
            await client.GetStream().WriteAsync((byte[])[.. request, .. body, 0x7F, 0, 0, 0]);
            Assert.True(await Record.ExceptionAsync(
                () => client.GetStream().CopyToAsync(Stream.Null).WaitAsync(Waiting.Patience)) is null or IOException);
        }
        Assert.Single(_admin.GetMetadata(Waiting.Patience).Brokers);
    }

    [Fact]
    public async Task One_port_serves_the_topics_of_all_groups_of_a_sharded_store()
    {
        var clients = new KafkaClients($"127.0.0.1:{FreePorts.Take(1)[0]}");
        using var store = new RunningStore("-kafka", clients.Servers);
        store.Init();
        store.Join("b");
        store.Wait();
        string[] topics = [ShardedTopicTests.TopicIn(0), ShardedTopicTests.TopicIn(1023)];
        using var producer = clients.Producer(("enable.idempotence", "true"));
        foreach (string topic in topics)
        {
            await producer.ProduceAsync(topic, new Message { Value = topic });
            Assert.Equal(topic, clients.Read(topic, 1)[0].Message.Value);
        }
        using IAdminClient admin = clients.Admin();
        store.Run("topic", "set", topics[1], "-partitions", "2");
        Assert.Equal(2, admin.GetMetadata(topics[1], Waiting.Patience).Topics[0].Partitions.Count);
        Assert.Equal(1, store.TryRun("topic", "set", topics[1], "-partitions", "1"));
        Assert.Contains("can only be raised", store.Program.Error, StringComparison.Ordinal);
        Assert.Equal(topics.Order(), admin.GetMetadata(Waiting.Patience).Topics.Select(one => one.Topic).Order());

        store["b"].Stop();
        Assert.Equal(
            [(topics[0], ErrorCode.NoError), (topics[1], ErrorCode.LeaderNotAvailable)],
            admin.GetMetadata(Waiting.Patience).Topics.Select(one => (one.Topic, one.Error.Code)));
    }

    private Task CreateAsync(int partitions, string name, string value) => _admin.CreateTopicsAsync(
        [new() { Name = _topic, NumPartitions = partitions, Configs = new() { [name] = value } }]);

    private string Kcat(string input, params string[] arguments)
    {
        string[] words = ["60", "kcat", "-b", server.Clients.Servers, "-t", _topic, .. arguments];
        var start = new ProcessStartInfo("timeout", words)
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        };
        using Process process = Process.Start(start)!;
        process.StandardInput.Write(input);
        process.StandardInput.Close();
        string output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        Assert.Equal(0, process.ExitCode);
        return output;
    }
}
