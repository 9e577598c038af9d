using System.Buffers.Binary;
using System.Text.Json.Nodes;
using Chorus.Client.Topics;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>Compressed batches on their way from producers to the readers of each protocol.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaCompressionTests(KafkaServer server) : IDisposable
{
    private const int ValueBytes = 1_000;

    private static readonly string[] Values = [.. Enumerable.Range(0, 20).Select(i => $"{i}".PadRight(ValueBytes))];

    private readonly IAdminClient _admin = server.Clients.Admin();
    private readonly KeyValueStore _store = new(server.ClientAddress);
    private readonly string _topic = KafkaServer.NewName();

    private TopicPartition First => new(_topic, 0);

    public void Dispose()
    {
        _admin.Dispose();
        _store.Dispose();
    }

    [Theory]
    [InlineData("producer", "gzip", BatchCodec.Gzip)]
    [InlineData("producer", "snappy", BatchCodec.Snappy)]
    [InlineData("producer", "lz4", BatchCodec.Lz4)]
    [InlineData("producer", "zstd", BatchCodec.Zstd)]
    [InlineData("producer", "none", BatchCodec.None)]
    [InlineData("zstd", "none", BatchCodec.Zstd)]
    [InlineData("zstd", "lz4", BatchCodec.Zstd)]
    [InlineData("gzip", "snappy", BatchCodec.Gzip)]
    [InlineData("snappy", "none", BatchCodec.Snappy)]
    [InlineData("lz4", "zstd", BatchCodec.Lz4)]
    [InlineData("uncompressed", "zstd", BatchCodec.None)]
    [InlineData("NONE", "zstd", BatchCodec.None)]
    internal async Task Every_reader_gets_the_same_messages_from_the_middle_of_a_batch(
        string setting, string sent, BatchCodec stored)
    {
        await CreateAsync(new() { ["compression.type"] = setting });
        Produce(sent);
        await _store.Topic(_topic).TrimAsync(TopicPosition.At(7));

        long bytes = (await _store.Topic(_topic).DescribeAsync())!.Partitions[0].Bytes;
        Assert.Equal(stored != BatchCodec.None, bytes < Values.Length * ValueBytes / 5);
        Assert.Equal(stored, FetchCodec(version: 10, offset: 7));
        Assert.Equal(stored == BatchCodec.Zstd ? BatchCodec.None : stored, FetchCodec(version: 9, offset: 7));
        var read = server.Clients.Read(_topic, Values.Length - 7, offset: Offset.Beginning);
        Assert.Equal(
            Values.Index().Skip(7).Select(one => ((long)one.Index, (string?)one.Item, TimeMsOf(one.Index))),
            read.Select(one => (one.Offset.Value, one.Message.Value, one.Message.Timestamp.UnixTimestampMs)));
        var native = _store.Topic(_topic).ReadAsync<string>(TopicPosition.At(7), new() { StopAtEnd = true });
        Assert.Equal(Values[7..], await native.Select(message => message.Value).ToArrayAsync());
        string text = await server.Http.GetStringAsync($"topic/{_topic}/messages?from=start");
        Assert.Equal(Values.Select((_, i) => i >= 7), Values.Select(value => text.Contains($"\"{value}\"")));
    }

    [Theory]
    [InlineData("compression.type", "producer", BatchCodec.Zstd)]
    [InlineData("compression.type", "lz4", BatchCodec.Lz4)]
    [InlineData("message.timestamp.type", "LogAppendTime", BatchCodec.Zstd)]
    internal async Task A_small_batch_that_expands_to_many_megabytes_is_stored(
        string name, string value, BatchCodec stored)
    {
        await CreateAsync(new() { [name] = value });
        string[] values = [.. Enumerable.Range(0, 600).Select(i => $"{i}".PadRight(10_000))];
        ErrorCode[] errors = server.Clients.ProduceBatch(
            First, [.. values.Select(one => new Message { Value = one })], ("compression.type", "zstd"),
            ("batch.size", "8000000"), ("message.max.bytes", "8000000"), ("enable.idempotence", "true"));

        Assert.All(errors, error => Assert.Equal(ErrorCode.NoError, error));
        Assert.Equal(stored, FetchCodec(version: 10, offset: 0));
        Assert.Equal(values, server.Clients.Read(_topic, values.Length).Select(one => one.Message.Value));
    }

    [Fact]
    public async Task A_search_by_time_finds_a_message_within_a_batch()
    {
        await CreateAsync(new() { ["compression.type"] = "producer" });
        Produce("lz4");

        using var consumer = server.Clients.Consumer();
        var asked = new TopicPartitionTimestamp(First, new(TimeMsOf(12) - 1, TimestampType.CreateTime));
        Assert.Equal(12, consumer.OffsetsForTimes([asked], Waiting.Patience)[0].Offset.Value);
    }

    [Fact]
    public async Task The_time_of_the_log_replaces_those_within_a_batch_for_good()
    {
        await CreateAsync(new() { ["message.timestamp.type"] = "LogAppendTime" });
        Produce("lz4");
        Assert.Equal(BatchCodec.Lz4, FetchCodec(version: 10, offset: 0));
        Timestamp[] times = [.. server.Clients.Read(_topic, Values.Length).Select(one => one.Message.Timestamp)];
        await _admin.AlterConfigsAsync(new() { [new() { Type = ResourceType.Topic, Name = _topic }] = [] });

        Assert.All(times, time => Assert.Equal(TimestampType.LogAppendTime, time.Type));
        Assert.All(times, time => Assert.True(time.UtcDateTime > DateTime.UtcNow.AddHours(-1)));
        Assert.Equal(
            times.Select(time => time.UnixTimestampMs),
            server.Clients.Read(_topic, Values.Length).Select(one => one.Message.Timestamp.UnixTimestampMs));
    }

    [Fact]
    public async Task The_limits_of_times_hold_within_a_batch()
    {
        await CreateAsync(new() { ["message.timestamp.before.max.ms"] = "500000" });

        Assert.All(Produce("zstd"), error => Assert.Equal(ErrorCode.InvalidTimestamp, error));
    }

    [Fact]
    public async Task Topic_show_has_the_compression_and_the_settings_for_times()
    {
        await CreateAsync(new() { ["message.timestamp.type"] = "LogAppendTime", ["segment.ms"] = "1" });
        var topic = (await _store.Topic(_topic).DescribeAsync())!;

        Assert.Matches("compression +producer\nmessage.timestamp.type +LogAppendTime$", TopicViews.Details(topic));
        Assert.Equal(
            """{"message.timestamp.type":"LogAppendTime"}""", TopicViews.Node(topic)["kafka_settings"]!.ToJsonString());
    }

    [Fact]
    public async Task Other_protocols_share_the_setting_and_their_messages_reach_a_consumer_compressed()
    {
        await _store.Topic(_topic).CreateAsync(new TopicOptions { Compression = TopicCompression.Zstd });
        await server.Http.PostAsync($"topic/{_topic}/messages", new StringContent(Values[0]));
        await _store.Topic(_topic).PublishAsync(Values[1]);

        Assert.Equal("zstd", await DescribeSettingAsync());
        Assert.Equal((BatchCodec.Zstd, BatchCodec.Zstd), (FetchCodec(10, offset: 0), FetchCodec(10, offset: 1)));
        Message[] read = [.. server.Clients.Read(_topic, 2).Select(one => one.Message)];
        Assert.Equal(Values[..2], read.Select(one => one.Value));
        Assert.All(read, one => Assert.True(one.Timestamp.UtcDateTime > DateTime.UtcNow.AddHours(-1)));

        using HttpResponseMessage changed =
            await server.Http.PutAsync($"topic/{_topic}", new StringContent("""{"compression": "none"}"""));
        await _store.Topic(_topic).PublishAsync(Values[2]);

        Assert.Equal("none", (string?)JsonNode.Parse(await changed.Content.ReadAsStringAsync())!["compression"]);
        Assert.Equal("uncompressed", await DescribeSettingAsync());
        Assert.Equal(BatchCodec.None, FetchCodec(10, offset: 2));
        Assert.Equal(Values[..3], server.Clients.Read(_topic, 3).Select(one => one.Message.Value));
    }

    [Fact]
    public async Task A_named_codec_holds_for_other_protocols_until_they_set_a_compression()
    {
        await CreateAsync(new() { ["compression.type"] = "gzip" });
        await _store.Topic(_topic).PublishAsync(Values[0]);
        await server.Http.PutAsync($"topic/{_topic}", new StringContent("""{"compression": "producer"}"""));
        await _store.Topic(_topic).PublishAsync(Values[1]);

        Assert.Equal((BatchCodec.Gzip, BatchCodec.None), (FetchCodec(10, offset: 0), FetchCodec(10, offset: 1)));
        Assert.Equal("producer", await DescribeSettingAsync());
    }

    private static long TimeMsOf(int number) => 5_000 + (10 * number);

    private Task CreateAsync(Dictionary<string, string> configs) =>
        _admin.CreateTopicsAsync([new() { Name = _topic, NumPartitions = 1, Configs = configs }]);

    private async Task<string> DescribeSettingAsync() =>
        (await _admin.DescribeConfigsAsync([new() { Type = ResourceType.Topic, Name = _topic }]))[0]
            .Entries["compression.type"].Value;

    private ErrorCode[] Produce(string codec)
    {
        IEnumerable<Message> messages = Values.Select(
            (value, i) => new Message { Value = value, Timestamp = new(TimeMsOf(i), TimestampType.CreateTime) });
        return server.Clients.ProduceBatch(First, [.. messages], ("compression.type", codec));
    }

    // Of the first record batch in the response.
    private BatchCodec FetchCodec(int version, long offset)
    {
        using var wire = new KafkaWire(server.Clients.Servers);
        KafkaReader response = wire.Ask(KafkaApi.Fetch, version, request => request
            .Int32(-1).Int32(0).Int32(1).Int32(1 << 20).Int8(0).Int32(0).Int32(-1)
            .Length(1).String(_topic).Length(1).Int32(0).Int32(-1).Int64(offset).Int64(-1).Int32(1 << 20).Length(0));
        // Throttle time, error and session; one topic; one partition with its error, offsets and transactions.
        _ = (response.Int32(), response.Int16(), response.Int32(), response.Int32(), response.String());
        Assert.Equal((1, 0, 0), (response.Int32(), response.Int32(), (int)response.Int16()));
        _ = (response.Int64(), response.Int64(), response.Int64(), response.Int32());
        return (BatchCodec)(BinaryPrimitives.ReadInt16BigEndian(response.Bytes().Span[RecordBatch.AttributesAt..]) & 7);
    }
}
