using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Confluent.Kafka;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>What becomes of a consumer's position when its topic gets a new identity.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaPositionTests(KafkaServer server) : IDisposable
{
    private readonly IAdminClient _admin = server.Clients.Admin();
    private readonly KafkaWire _wire = new(server.Clients.Servers);
    private readonly string _topic = KafkaServer.NewName();

    public void Dispose()
    {
        _wire.Dispose();
        _admin.Dispose();
    }

    [Fact]
    public async Task A_consumer_without_a_group_reads_all_of_a_topic_that_was_created_again()
    {
        await PublishAsync("a", "b");
        using var consumer = server.Clients.Consumer(("auto.offset.reset", "latest"), ("fetch.error.backoff.ms", "20"));
        consumer.Assign(new TopicPartitionOffset(_topic, 0, 0));
        Assert.Equal("ab", ValuesOf(consumer, 2));
        consumer.Pause(consumer.Assignment);
        AwaitNextEpoch();

        await _admin.DeleteTopicsAsync([_topic]);
        await PublishAsync("c", "d", "e");
        consumer.Resume(consumer.Assignment);

        Assert.Equal("cde", ValuesOf(consumer, 3));
    }

    [Fact]
    public async Task An_epoch_ends_where_the_topic_got_its_next_id_and_a_consumer_repeats_nothing_for_it()
    {
        await PublishAsync("a", "b");
        using var consumer = server.Clients.Consumer(("fetch.error.backoff.ms", "20"));
        consumer.Assign(new TopicPartitionOffset(_topic, 0, 0));
        int epoch = KafkaClients.Take(consumer, 2)[1].LeaderEpoch!.Value;
        AwaitNextEpoch();

        await _admin.CreatePartitionsAsync([new() { Topic = _topic, IncreaseTo = KafkaServer.Partitions + 1 }]);
        await PublishAsync("c");

        Assert.Equal("c", ValuesOf(consumer, 1));
        const int OfAnotherBroker = 7;
        Assert.Equal([2, 0, long.MaxValue], new[] { epoch, epoch - 60, OfAnotherBroker }.Select(EndOf));
    }

    [Fact]
    public async Task A_client_without_epochs_is_told_once_that_its_position_is_out_of_range()
    {
        await PublishAsync("a", "b");
        Assert.Equal(KafkaError.None, Fetch(0));

        await _admin.DeleteTopicsAsync([_topic]);
        await PublishAsync("c", "d", "e");

        Assert.Equal([KafkaError.OffsetOutOfRange, KafkaError.None, KafkaError.None], new[] { 2, 0, 2 }.Select(Fetch));
    }

    [Fact]
    public void An_earlier_epoch_is_refused_however_rarely_its_client_asks_but_not_for_ever()
    {
        var topic = new TopicInfo { Name = _topic, Id = 1_800_000_000_000_000 };
        int earlier = KafkaEpochs.Of(topic) - 1;
        var positions = new FetchPositions();

        Assert.All(Enumerable.Range(0, 1_000), _ => Assert.True(positions.IsFenced(topic, earlier, nowMs: 0)));
        Assert.True(positions.IsFenced(topic, earlier, nowMs: 60_000));
        Assert.False(positions.IsFenced(topic, earlier + 1, nowMs: 60_000));
        Assert.Contains(Enumerable.Range(61, 30), second => !positions.IsFenced(topic, earlier, second * 1_000));
    }

    private static string ValuesOf(IConsumer<string?, string?> consumer, int count) =>
        string.Concat(KafkaClients.Take(consumer, count).Select(result => result.Message.Value));

    // Epochs are whole seconds of the log's time.
    private static void AwaitNextEpoch()
    {
        long nextMs = ((DateTimeOffset.UtcNow.ToUnixTimeSeconds() + 1) * 1_000) + 100;
        Waiting.Poll(() => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() > nextMs, "the next second");
    }

    private async Task PublishAsync(params string[] values)
    {
        using var producer = server.Clients.Producer();
        foreach (string value in values)
            await producer.ProduceAsync(new TopicPartition(_topic, 0), new Message { Value = value });
    }

    private long? EndOf(int epoch) => _wire.AskForEndOfEpoch(_topic, epoch);

    private KafkaError Fetch(int offset)
    {
        _wire.SendFetch(_topic, offset);
        return _wire.ReceiveFetch();
    }
}
