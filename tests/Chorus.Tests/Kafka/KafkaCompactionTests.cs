using System.Buffers.Binary;
using System.Net;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Wire;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Google.Protobuf;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>A compacted topic through Kafka's port, HTTP and the library.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaCompactionTests(KafkaServer server) : IDisposable
{
    private readonly IAdminClient _admin = server.Clients.Admin();
    private readonly string _topic = KafkaServer.NewName();

    private ConfigResource Resource => new() { Type = ResourceType.Topic, Name = _topic };

    public void Dispose() => _admin.Dispose();

    [Fact]
    public async Task Every_protocol_writes_and_reads_tombstones_and_passes_holes()
    {
        await CreateAsync("compact");
        await using var store = new KeyValueStore(Waiting.PatientOptions(server.ClientAddress));
        TopicClient topic = store.Topic(_topic);
        using var producer = server.Clients.Producer(("compression.type", "zstd"));
        foreach (string key in (string[])["a", "b", "c", "d", "d"])
            producer.Produce(_topic, new Message { Key = key, Value = new string('x', 200) });
        await producer.ProduceAsync(_topic, new Message { Key = "a" });
        await topic.PublishTombstoneAsync("b");
        (await server.Http.PostAsync($"topic/{_topic}/messages?key=c&tombstone", null)).EnsureSuccessStatusCode();

        await CompactAsync(store, holes: 4);

        (long, string?, bool)[] expected = [(4, "d", false), (5, "a", true), (6, "b", true), (7, "c", true)];
        Assert.Equal(
            expected,
            server.Clients.Read(_topic, 4)
                .Select(one => (one.Offset.Value, one.Message.Key, one.Message.Value is null)));
        Assert.Equal(
            expected,
            await topic.ReadAsync<string>(TopicPosition.Beginning, new() { StopAtEnd = true })
                .Select(one => (one.Offset, one.Key, one.IsTombstone)).ToArrayAsync());
        JsonNode page = JsonNode.Parse(await server.Http.GetStringAsync($"topic/{_topic}/messages?from=1"))!;
        Assert.Equal(
            expected,
            page["messages"]!.AsArray()
                .Select(one => ((long)one!["offset"]!, (string?)one["key"], (bool?)one["tombstone"] ?? false)));
    }

    [Theory]
    [InlineData("gzip", "none", 1)]
    [InlineData("producer", "snappy", 2)]
    [InlineData("producer", "lz4", 3)]
    [InlineData("producer", "zstd", 4)]
    public async Task Messages_keep_their_codec_in_a_pass(string ofTopic, string ofProducer, int codec)
    {
        await CreateAsync("compact", ofTopic);
        ProduceBatch(ofProducer, ["a", "b", "a", "c"]);
        await using var store = new KeyValueStore(Waiting.PatientOptions(server.ClientAddress));

        await CompactAsync(store, holes: 1);

        Assert.Equal(["b", "a", "c"], server.Clients.Read(_topic, 3).Select(one => one.Message.Key));
        ReadResult read = await new TopicSources(store.Client, _topic).ReadAsync(new TopicFetch(), default);
        using var output = new PooledBuffer(new MemoryBudget(0));
        RecordBatchWriter.Write(output, read.Page, 0, 10_000, 10_000, new(-1, false, KnowsZstd: true));
        Assert.Equal(codec, BinaryPrimitives.ReadInt16BigEndian(output.Written.Span[RecordBatch.AttributesAt..]));
        Assert.InRange(output.Length, 1, 2_000);
    }

    [Fact]
    public async Task The_highest_time_is_not_that_of_a_removed_message()
    {
        await CreateAsync("delete");
        await using var store = new KeyValueStore(Waiting.PatientOptions(server.ClientAddress));
        TopicClient topic = store.Topic(_topic);
        // At this size, each of the large messages ends its file.
        await topic.ConfigureAsync(new TopicOptions { Bytes = 1 << 20 });
        foreach ((int timeMs, int bytes) in ((int, int)[])[(9_000, 1), (100, 70_000), (5_000, 70_000), (200, 1)])
            await topic.PublishAsync(new byte[bytes], new() { Time = DateTimeOffset.FromUnixTimeMilliseconds(timeMs) });

        await topic.TrimAsync(TopicPosition.At(1), partition: 0);

        ListOffsetsResult found = await _admin.ListOffsetsAsync(
            [new() { TopicPartition = new(_topic, 0), OffsetSpec = OffsetSpec.MaxTimestamp() }]);
        ListOffsetsResultInfo highest = Assert.Single(found.ResultInfos);
        Assert.Equal((2, 5_000), (highest.TopicPartitionOffsetError.Offset.Value, highest.Timestamp));
    }

    [Fact]
    public async Task A_tombstone_can_have_a_binary_key_and_a_partition_also_in_a_transaction()
    {
        await using var store = new KeyValueStore(Waiting.PatientOptions(server.ClientAddress));
        TopicClient topic = store.Topic(_topic);
        await topic.CreateAsync(new TopicOptions { Compact = true, Partitions = 3 });
        var options = new PublishOptions { KeyData = [0xFF, 0], Partition = 2 };

        await topic.PublishTombstoneAsync(options);
        Assert.NotNull(await store.TryCommitAsync(new KeyValueTransaction().PublishTombstone(_topic, options)));

        ReceivedMessage<string>[] read =
            await topic.ReadAsync<string>(TopicPosition.Beginning, new() { StopAtEnd = true }).ToArrayAsync();
        Assert.Equal(
            [(2, "FF00", true), (2, "FF00", true)],
            read.Select(one => (one.Partition, Convert.ToHexString(one.KeyData!.Value.Span), one.IsTombstone)));
        await Assert.ThrowsAsync<ArgumentException>(() => topic.PublishTombstoneAsync(new PublishOptions()));
    }

    [Theory]
    [InlineData("none")]
    [InlineData("lz4")]
    public async Task Kafka_names_the_records_without_keys_and_stores_none_of_their_batch(string codec)
    {
        await CreateAsync("compact");

        ErrorCode[] errors = ProduceBatch(codec, ["a", null, "", null]);

        Assert.Equal([false, true, false, true], errors.Select(error => error == ErrorCode.InvalidRecord));
        Assert.DoesNotContain(ErrorCode.NoError, errors);
        Assert.Equal(0, (int)JsonNode.Parse(await server.Http.GetStringAsync($"topic/{_topic}"))!["messages"]!);
    }

    [Fact]
    public async Task A_keyless_message_of_one_caller_does_not_fail_those_of_others()
    {
        await CreateAsync("compact");
        await using var store = new KeyValueStore(Waiting.PatientOptions(server.ClientAddress));
        TopicClient topic = store.Topic(_topic);

        Task<PublishResult>[] publishes =
            [.. ((string?[])["a", null, "b"]).Select(key => topic.PublishAsync("v", new() { Key = key }))];

        Assert.Equal(TopicError.NoKey, (await Assert.ThrowsAsync<TopicException>(() => publishes[1])).Error);
        Assert.Equal((0, 1), ((await publishes[0]).Offset, (await publishes[2]).Offset));
        using HttpResponseMessage refused = await server.Http.PostAsync($"topic/{_topic}/messages", null);
        Assert.Equal(HttpStatusCode.BadRequest, refused.StatusCode);
        Assert.Contains("no_key", await refused.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Appending_and_subtracting_change_only_the_named_policy()
    {
        await CreateAsync("delete");

        Assert.Equal("compact,delete", await AlterAsync(AlterConfigOpType.Append, "compact"));
        Assert.Equal("compact", await AlterAsync(AlterConfigOpType.Subtract, "delete"));
        var refusal = await Assert.ThrowsAsync<DeleteRecordsException>(
            () => _admin.DeleteRecordsAsync([new(_topic, 0, 0)]));
        Assert.Equal(ErrorCode.PolicyViolation, refusal.Results[0].Error.Code);
    }

    [Fact]
    public async Task Replacing_other_settings_keeps_the_policy()
    {
        await CreateAsync("compact");

        await _admin.AlterConfigsAsync(new() { [Resource] = [new() { Name = "segment.bytes", Value = "1000000" }] });

        Assert.Equal("compact", await PolicyAsync());
    }

    [Fact]
    public void A_hole_beyond_32_bits_begins_another_record_batch()
    {
        const ulong Far = 1ul << 33;
        ByteString one = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString();
        var page = new TopicPage
        {
            Batches = { ((ulong[])[2, 9, Far]).Select(offset => new TopicBatch { Offset = offset, Messages = one }) },
        };
        using var output = new PooledBuffer(new MemoryBudget(0));

        ulong next = RecordBatchWriter.Write(output, new(page.ToByteArray()), 0, 1_000, 1_000, new(-1, false));

        ReadOnlySpan<byte> first = output.Written.Span;
        int length = RecordBatch.LeaderEpochAt + BinaryPrimitives.ReadInt32BigEndian(first[RecordBatch.LengthAt..]);
        Assert.Equal(7, BinaryPrimitives.ReadInt32BigEndian(first[RecordBatch.LastOffsetDeltaAt..]));
        Assert.Equal((Far, Far + 1), (BinaryPrimitives.ReadUInt64BigEndian(first[length..]), next));
    }

    private Task CreateAsync(string policy, string compression = "producer")
    {
        Dictionary<string, string> settings = new() { ["cleanup.policy"] = policy, ["compression.type"] = compression };
        return _admin.CreateTopicsAsync([new() { Name = _topic, NumPartitions = 1, Configs = settings }]);
    }

    private async Task CompactAsync(KeyValueStore store, int holes)
    {
        TopicClient topic = store.Topic(_topic);
        await topic.ConfigureAsync(new TopicOptions { CompactWithin = TimeSpan.FromMilliseconds(1) });
        await Waiting.UntilAsync(
            async () => (await topic.DescribeAsync())?.Partitions[0].Holes == holes, "the pass ends");
    }

    private async Task<string> AlterAsync(AlterConfigOpType operation, string value)
    {
        var change = new ConfigEntry { Name = "cleanup.policy", Value = value, IncrementalOperation = operation };
        await _admin.IncrementalAlterConfigsAsync(new() { [Resource] = [change] });
        return await PolicyAsync();
    }

    private async Task<string> PolicyAsync() =>
        (await _admin.DescribeConfigsAsync([Resource]))[0].Entries["cleanup.policy"].Value;

    private ErrorCode[] ProduceBatch(string codec, string?[] keys) => server.Clients.ProduceBatch(
        new TopicPartition(_topic, 0), [.. keys.Select(key => new Message { Key = key, Value = new('x', 2_000) })],
        ("compression.type", codec));
}
