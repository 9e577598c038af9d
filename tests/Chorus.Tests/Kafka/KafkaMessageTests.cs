using System.Text;
using Confluent.Kafka;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>Produce, Fetch, ListOffsets and Metadata, as librdkafka uses them.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaMessageTests(KafkaServer server)
{
    private readonly KafkaClients _clients = server.Clients;
    private readonly string _topic = KafkaServer.NewName();

    private TopicPartition First => new(_topic, 0);

    [Fact]
    public async Task Keys_headers_null_values_and_times_come_back_as_they_were_sent()
    {
        using var producer = _clients.Producer();
        await producer.ProduceAsync(First, new Message
        {
            Key = "k",
            Value = "v",
            Timestamp = At(1_000),
            Headers = [new Header("a", "1"u8.ToArray()), new Header("a", null), new Header("b", [])],
        });
        await producer.ProduceAsync(First, new Message { Key = "", Value = null });
        await producer.ProduceAsync(First, new Message { Key = null, Value = "" });
        Message[] read = [.. _clients.Read(_topic, 3).Select(one => one.Message)];
        Assert.Equal([("k", "v"), ("", null), (null, "")], read.Select(one => (one.Key, one.Value)));
        Assert.Equal(1_000, read[0].Timestamp.UnixTimestampMs);
        Assert.Equal(
            ["a=1", "a=null", "b="],
            read[0].Headers.Select(
                one => $"{one.Key}={(one.GetValueBytes() is { } bytes ? Encoding.UTF8.GetString(bytes) : "null")}"));
        string text = await server.Http.GetStringAsync($"topic/{_topic}/messages?partition=0&from=start");
        Assert.Contains("\"v\"", text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("none")]
    [InlineData("gzip")]
    [InlineData("snappy")]
    [InlineData("lz4")]
    [InlineData("zstd")]
    public void Pipelined_batches_are_stored_once_and_in_order(string compression)
    {
        // The full batches are larger than a stored one may be.
        string[] values = [.. Enumerable.Range(0, 30_000).Select(i => $"{i}".PadRight(100, 'x'))];
        long[] offsets = new long[values.Length];
        using (var producer = _clients.Producer(("enable.idempotence", "true"), ("compression.type", compression)))
        {
            foreach ((int i, string value) in values.Index())
                producer.Produce(First, new Message { Value = value }, report => offsets[i] = report.Offset);
            Assert.Equal(0, producer.Flush(Waiting.Patience));
        }
        Assert.Equal(Enumerable.Range(0, values.Length).Select(i => (long)i), offsets);
        Assert.Equal(values[7..], _clients.Read(_topic, values.Length - 7, offset: 7).Select(one => one.Message.Value));
    }

    [Fact]
    public async Task A_waiting_fetch_ends_with_a_message_in_any_partition()
    {
        using var producer = _clients.Producer();
        await producer.ProduceAsync(First, new Message { Value = "old" });
        using var consumer = _clients.Consumer(("fetch.wait.max.ms", "30000"), ("enable.partition.eof", "true"));
        consumer.Assign(Enumerable.Range(0, 3).Select(partition => new TopicPartitionOffset(_topic, partition, 0)));
        while (KafkaClients.Take(consumer, 1)[0].IsPartitionEOF)
            continue;
        (await server.Http.PostAsync($"topic/{_topic}/messages?partition=2", new StringContent("new")))
            .EnsureSuccessStatusCode();
        ConsumeResult<string?, string?> next;
        do
            next = KafkaClients.Take(consumer, 1)[0];
        while (next.IsPartitionEOF);
        Assert.Equal((2, "new"), (next.Partition.Value, next.Message.Value));
        Assert.InRange(DateTime.UtcNow - next.Message.Timestamp.UtcDateTime, TimeSpan.Zero, TimeSpan.FromSeconds(25));
    }

    [Fact]
    public async Task A_search_finds_the_first_message_that_reaches_a_time()
    {
        using var producer = _clients.Producer();
        foreach (long timeMs in (long[])[100, 300, 200, 500, 400])
            await producer.ProduceAsync(First, new Message { Value = "v", Timestamp = At(timeMs) });
        using var consumer = _clients.Consumer();
        long OffsetOf(long timeMs) =>
            consumer.OffsetsForTimes([new TopicPartitionTimestamp(First, At(timeMs))], Waiting.Patience)[0].Offset;
        Assert.Equal([0, 1, 1, 3, Offset.End], ((long[])[1, 150, 300, 450, 501]).Select(OffsetOf));
        WatermarkOffsets ends = consumer.QueryWatermarkOffsets(First, Waiting.Patience);
        Assert.Equal((0, 5), (ends.Low.Value, ends.High.Value));
    }

    [Fact]
    public async Task An_offset_after_the_end_is_out_of_range()
    {
        using var producer = _clients.Producer();
        await producer.ProduceAsync(First, new Message { Value = "v" });
        using var consumer = _clients.Consumer(("auto.offset.reset", "error"));
        consumer.Assign(new TopicPartitionOffset(First, 2));
        Assert.Contains(
            "out of range", Assert.Throws<ConsumeException>(() => KafkaClients.Take(consumer, 1)).Error.Reason,
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("none", 1_100_000)]
    [InlineData("zstd", 20_000_000)]
    public async Task A_message_over_the_limit_is_refused_and_the_next_is_stored(string compression, int length)
    {
        using var producer = _clients.Producer(("message.max.bytes", "30000000"), ("compression.type", compression));
        var refusal = await Assert.ThrowsAsync<ProduceException<string?, string?>>(
            () => producer.ProduceAsync(First, new Message { Value = new string('x', length) }));
        Assert.Equal(ErrorCode.MsgSizeTooLarge, refusal.Error.Code);
        var large = new Message { Value = new string('x', 1_000_000) };
        Assert.Equal(0, (await producer.ProduceAsync(First, large)).Offset);
    }

    [Fact]
    public void Messages_without_acknowledgement_are_stored_after_their_producer_has_left()
    {
        using (var producer = _clients.Producer(("acks", "0"), ("batch.num.messages", "1")))
        {
            for (int i = 0; i < 500; i++)
                producer.Produce(First, new Message { Value = $"{i}" });
            Assert.Equal(0, producer.Flush(Waiting.Patience));
        }
        Assert.Equal(
            Enumerable.Range(0, 500).Select(i => $"{i}"), _clients.Read(_topic, 500).Select(one => one.Message.Value));
    }

    [Fact]
    public void Metadata_names_this_server_and_refuses_an_invalid_name()
    {
        using IAdminClient admin = _clients.Admin();
        Metadata metadata = admin.GetMetadata(_topic, Waiting.Patience);
        BrokerMetadata broker = Assert.Single(metadata.Brokers);
        Assert.Equal(_clients.Servers, $"{broker.Host}:{broker.Port}");
        Assert.Equal(
            Enumerable.Repeat(broker.BrokerId, KafkaServer.Partitions),
            metadata.Topics[0].Partitions.Select(partition => partition.Leader));
        Assert.Contains(admin.GetMetadata(Waiting.Patience).Topics, topic => topic.Topic == _topic);
        Assert.Equal(ErrorCode.TopicException, admin.GetMetadata("a b", Waiting.Patience).Topics[0].Error.Code);
    }

    [Fact]
    public void An_internal_topic_of_Kafka_is_not_created_at_its_first_use()
    {
        using IAdminClient admin = _clients.Admin();

        Metadata metadata = admin.GetMetadata("__consumer_offsets", Waiting.Patience);

        Assert.Equal(ErrorCode.UnknownTopicOrPart, metadata.Topics[0].Error.Code);
    }

    private static Timestamp At(long timeMs) => new(timeMs, TimestampType.CreateTime);
}
