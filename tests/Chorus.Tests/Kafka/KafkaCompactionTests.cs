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
        await using var store = new KeyValueStore(server.ClientAddress);
        TopicClient topic = store.Topic(_topic);
        using var producer = server.Clients.Producer(("compression.type", "zstd"));
        foreach (string key in (string[])["a", "b", "c", "d", "d"])
            producer.Produce(_topic, new Message { Key = key, Value = new string('x', 200) });
        await producer.ProduceAsync(_topic, new Message { Key = "a" });
        await topic.PublishTombstoneAsync("b");
        (await server.Http.PostAsync($"topic/{_topic}/messages?key=c&tombstone", null)).EnsureSuccessStatusCode();

        await topic.ConfigureAsync(new TopicOptions { CompactWithin = TimeSpan.FromMilliseconds(1) });
        await Waiting.UntilAsync(
            async () => await topic.DescribeAsync() is { Partitions: [{ Holes: 4 }] }, "the pass ends");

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
    [InlineData("none")]
    [InlineData("lz4")]
    public async Task Kafka_names_the_records_without_keys_and_stores_none_of_their_batch(string codec)
    {
        await CreateAsync("compact");
        using var producer = server.Clients.Producer(("compression.type", codec), ("linger.ms", "10000"));
        var partition = new TopicPartition(_topic, 0);
        List<ErrorCode> errors = [];

        foreach (string? key in (string?[])["a", null, "", null])
            producer.Produce(partition, new() { Key = key, Value = new('x', 200) }, one => errors.Add(one.Error.Code));
        producer.Flush(Waiting.Patience);

        Assert.Equal([false, true, false, true], errors.Select(error => error == ErrorCode.InvalidRecord));
        Assert.DoesNotContain(ErrorCode.NoError, errors);
        Assert.Equal(0, (int)JsonNode.Parse(await server.Http.GetStringAsync($"topic/{_topic}"))!["messages"]!);
    }

    [Fact]
    public async Task A_keyless_message_of_one_caller_does_not_fail_those_of_others()
    {
        await CreateAsync("compact");
        await using var store = new KeyValueStore(server.ClientAddress);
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

    private Task CreateAsync(string policy) => _admin.CreateTopicsAsync(
        [new() { Name = _topic, NumPartitions = 1, Configs = new() { ["cleanup.policy"] = policy } }]);

    private async Task<string> AlterAsync(AlterConfigOpType operation, string value)
    {
        var change = new ConfigEntry { Name = "cleanup.policy", Value = value, IncrementalOperation = operation };
        await _admin.IncrementalAlterConfigsAsync(new() { [Resource] = [change] });
        return await PolicyAsync();
    }

    private async Task<string> PolicyAsync() =>
        (await _admin.DescribeConfigsAsync([Resource]))[0].Entries["cleanup.policy"].Value;
}
