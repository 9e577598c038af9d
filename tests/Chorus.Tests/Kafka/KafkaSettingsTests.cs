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

    [Theory]
    [InlineData("-1")]
    [InlineData("604800000")]
    [InlineData("2592000000")]
    public async Task A_topic_whose_age_is_stated_has_no_default_size_limit(string age)
    {
        await CreateAsync("retention.ms", age);
        Assert.Equal("-1", (await DescribeAsync())["retention.bytes"].Value);

        await AlterAsync([new() { Name = "retention.bytes", IncrementalOperation = AlterConfigOpType.Delete }]);
        Assert.Equal("-1", (await DescribeAsync())["retention.bytes"].Value);
    }

    [Theory]
    [InlineData(true, "-1")]
    [InlineData(false, "604800000")]
    public async Task Only_CreateTopics_gives_a_new_topic_seven_days(bool isCreatedByFirstUse, string retentionMs)
    {
        if (isCreatedByFirstUse)
            await _producer.ProduceAsync(_topic, new Message { Value = "first" });
        else
            await CreateAsync("segment.ms", "1");

        var configs = await DescribeAsync();

        Assert.Equal((retentionMs, "-1"), (configs["retention.ms"].Value, configs["retention.bytes"].Value));
    }

    [Fact]
    public async Task Every_setting_of_Kafka_4_2_is_accepted_at_its_default_and_can_be_reset()
    {
        const string Defaults = """
            cleanup.policy=delete compression.gzip.level=-1 compression.lz4.level=9 compression.type=producer
            compression.zstd.level=3 delete.retention.ms=86400000 file.delete.delay.ms=60000 flush.messages=MAX
            flush.ms=MAX follower.replication.throttled.replicas= index.interval.bytes=4096
            leader.replication.throttled.replicas= local.retention.bytes=-2 local.retention.ms=-2
            max.compaction.lag.ms=MAX max.message.bytes=1048588 message.timestamp.after.max.ms=3600000
            message.timestamp.before.max.ms=MAX message.timestamp.type=CreateTime min.cleanable.dirty.ratio=0.5
            min.compaction.lag.ms=0 min.insync.replicas=1 preallocate=false remote.log.copy.disable=false
            remote.log.delete.on.disable=false remote.storage.enable=false retention.bytes=-1 retention.ms=604800000
            segment.bytes=1073741824 segment.index.bytes=10485760 segment.jitter.ms=0 segment.ms=604800000
            unclean.leader.election.enable=false
            """;
        Dictionary<string, string> all = Defaults.Replace("MAX", $"{long.MaxValue}", StringComparison.Ordinal)
            .Split().Select(pair => pair.Split('=')).ToDictionary(pair => pair[0], pair => pair[1]);
        await _admin.CreateTopicsAsync([new() { Name = _topic, NumPartitions = 1, Configs = all }]);
        Assert.Equal(all, (await DescribeAsync()).ToDictionary(one => one.Key, one => one.Value.Value));

        await AlterAsync([.. all.Keys.Select(
            name => new ConfigEntry { Name = name, IncrementalOperation = AlterConfigOpType.Delete })]);

        Assert.DoesNotContain((await DescribeAsync()).Values, one => one.Source == ConfigSource.DynamicTopicConfig);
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

    [Theory]
    [InlineData("none")]
    [InlineData("zstd")]
    public async Task A_topic_for_large_messages_takes_what_a_record_holds(string codec)
    {
        await CreateAsync("max.message.bytes", "10000000");
        using var producer = server.Clients.Producer(("message.max.bytes", "10000000"), ("compression.type", codec));
        var first = new TopicPartition(_topic, 0);
        string large = new('x', 4_190_000);

        await producer.ProduceAsync(first, new Message { Value = large });
        var refusal = await Assert.ThrowsAsync<ProduceException<string?, string?>>(
            () => producer.ProduceAsync(first, new Message { Value = new('x', 4_200_000) }));

        Assert.Equal(ErrorCode.MsgSizeTooLarge, refusal.Error.Code);
        Assert.Equal(large, server.Clients.Read(_topic, 1)[0].Message.Value);
        string text = await server.Http.GetStringAsync($"topic/{_topic}/messages?partition=0&from=start");
        Assert.Contains(large, text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task With_the_time_of_the_log_a_message_loses_only_the_time_of_its_producer()
    {
        await CreateAsync("message.timestamp.type", "LogAppendTime");
        var sent = new Message { Key = "k", Value = "v", Timestamp = new(1234, TimestampType.CreateTime) };
        Timestamp told = (await _producer.ProduceAsync(new TopicPartition(_topic, 0), sent)).Timestamp;

        Message read = server.Clients.Read(_topic, 1)[0].Message;
        Assert.Equal(("k", "v"), (read.Key, read.Value));
        Assert.Equal(TimestampType.LogAppendTime, read.Timestamp.Type);
        Assert.Equal(told, read.Timestamp);
        Assert.True(read.Timestamp.UtcDateTime > DateTime.UtcNow.AddHours(-1));
    }

    private Task CreateAsync(string name, string value) => _admin.CreateTopicsAsync(
        [new() { Name = _topic, NumPartitions = 2, ReplicationFactor = 1, Configs = new() { [name] = value } }]);

    private Task AlterAsync(List<ConfigEntry> changes) =>
        _admin.IncrementalAlterConfigsAsync(new() { [new() { Type = ResourceType.Topic, Name = _topic }] = changes });

    private async Task<Dictionary<string, ConfigEntryResult>> DescribeAsync() =>
        (await _admin.DescribeConfigsAsync([new() { Type = ResourceType.Topic, Name = _topic }]))[0].Entries;
}
