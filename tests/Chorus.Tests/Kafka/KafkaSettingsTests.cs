using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>An accepted setting of a topic reads back as set, and is enforced.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaSettingsTests(KafkaServer server) : IDisposable
{
    private readonly IAdminClient _admin = server.Clients.Admin();
    private readonly IProducer<string?, string?> _producer = server.Clients.Producer();
    private readonly string _topic = KafkaServer.NewName();

    public void Dispose()
    {
        _producer.Dispose();
        _admin.Dispose();
    }

    [Theory]
    [InlineData("retention.ms", "604800000")]
    [InlineData("retention.ms", "-1")]
    [InlineData("retention.bytes", "1000")]
    [InlineData("segment.ms", "1")]
    public async Task Exactly_the_declared_setting_reads_back_as_set(string name, string value)
    {
        await CreateAsync(name, value);
        var configs = await DescribeAsync();
        Assert.Equal(
            [(name, value)],
            configs.Values.Where(one => one.Source == ConfigSource.DynamicTopicConfig)
                .Select(one => (one.Name, one.Value)));
        Assert.Equal("1", configs["min.insync.replicas"].Value);
    }

    [Fact]
    public async Task A_topic_without_an_age_limit_has_no_size_limit_either()
    {
        await CreateAsync("retention.ms", "-1");
        Assert.Equal("-1", (await DescribeAsync())["retention.bytes"].Value);
    }

    [Fact]
    public async Task A_busy_partition_is_trimmed_and_a_quiet_one_is_not()
    {
        await CreateAsync("retention.bytes", "1000000");
        await _producer.ProduceAsync(new TopicPartition(_topic, 1), new Message { Value = "quiet" });
        for (int i = 0; i < 24; i++)
            await _producer.ProduceAsync(new TopicPartition(_topic, 0), new Message { Value = new('x', 250_000) });

        Assert.Equal("quiet", server.Clients.Read(_topic, 1, 1, Offset.Beginning)[0].Message.Value);
        Assert.InRange(server.Clients.Read(_topic, 1, 0, Offset.Beginning)[0].Offset.Value, 18, 20);
    }

    [Theory]
    [InlineData("max.message.bytes", ErrorCode.MsgSizeTooLarge)]
    [InlineData("message.timestamp.difference.max.ms", ErrorCode.InvalidTimestamp)]
    public async Task A_message_beyond_a_declared_limit_is_refused(string name, ErrorCode code)
    {
        await CreateAsync(name, "500000");
        var beyond = new Message { Value = new('x', 600_000), Timestamp = new(1234, TimestampType.CreateTime) };
        var refusal = await Assert.ThrowsAsync<ProduceException<string?, string?>>(
            () => _producer.ProduceAsync(_topic, beyond));
        Assert.Equal(code, refusal.Error.Code);
        await _producer.ProduceAsync(_topic, new Message { Value = "within" });
    }

    [Fact]
    public async Task With_the_time_of_the_log_a_message_loses_only_the_time_of_its_producer()
    {
        await CreateAsync("message.timestamp.type", "LogAppendTime");
        var sent = new Message { Key = "k", Value = "v", Timestamp = new(1234, TimestampType.CreateTime) };
        await _producer.ProduceAsync(new TopicPartition(_topic, 0), sent);

        Message read = server.Clients.Read(_topic, 1)[0].Message;
        Assert.Equal(("k", "v"), (read.Key, read.Value));
        Assert.Equal(TimestampType.LogAppendTime, read.Timestamp.Type);
        Assert.True(read.Timestamp.UtcDateTime > DateTime.UtcNow.AddHours(-1));
    }

    private Task CreateAsync(string name, string value) => _admin.CreateTopicsAsync(
        [new() { Name = _topic, NumPartitions = 2, ReplicationFactor = 1, Configs = new() { [name] = value } }]);

    private async Task<Dictionary<string, ConfigEntryResult>> DescribeAsync() =>
        (await _admin.DescribeConfigsAsync([new() { Type = ResourceType.Topic, Name = _topic }]))[0].Entries;
}
