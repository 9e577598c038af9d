using Chorus.Kafka.Wire;
using Confluent.Kafka;
using Message = Confluent.Kafka.Message<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>Requests that name one topic several times.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaRepeatTests(KafkaServer server) : IDisposable
{
    private readonly KafkaWire _wire = new(server.Clients.Servers);
    private readonly string _topic = KafkaServer.NewName();

    public void Dispose() => _wire.Dispose();

    [Fact]
    public async Task A_topic_is_described_and_read_once()
    {
        using var producer = server.Clients.Producer();
        await producer.ProduceAsync(new TopicPartition(_topic, 0), new Message { Value = "v" });

        KafkaReader metadata =
            _wire.Ask(KafkaApi.Metadata, 0, request => Thrice(request, () => request.String(_topic)));
        metadata.Array(() => (metadata.Int32(), metadata.String(), metadata.Int32()));
        Assert.Equal((1, 0, _topic), (metadata.Int32(), metadata.Int16(), metadata.String()));

        KafkaReader fetched = _wire.Ask(KafkaApi.Fetch, 4, request => Thrice(
            request.Int32(-1).Int32(0).Int32(0).Int32(1 << 20).Int8(0),
            () => Thrice(request.String(_topic), () => request.Int32(0).Int64(0).Int32(1 << 20))));
        Assert.Equal((0, 1, _topic, 1), (fetched.Int32(), fetched.Int32(), fetched.String(), fetched.Int32()));
        Assert.Equal((0, KafkaError.None, 1L), (fetched.Int32(), (KafkaError)fetched.Int16(), fetched.Int64()));
    }

    [Fact]
    public void A_topic_is_neither_created_nor_changed()
    {
        KafkaReader created = _wire.Ask(KafkaApi.CreateTopics, 2, request =>
            Thrice(request, () => request.String(_topic).Int32(1).Int16(1).Length(0).Length(0))
                .Int32(0).Boolean(false));
        Assert.Equal((0, 1, _topic), (created.Int32(), created.Int32(), created.String()));
        Assert.Equal(KafkaError.InvalidRequest, (KafkaError)created.Int16());
        Assert.Equal(KafkaError.UnknownTopicOrPartition, _wire.AskForEnd(_topic));

        KafkaReader altered = _wire.Ask(KafkaApi.AlterConfigs, 0, request =>
            Thrice(request, () => request.Int8(2).String(_topic).Length(0)).Boolean(false));
        Assert.Equal((0, 1), (altered.Int32(), altered.Int32()));
        Assert.Equal(KafkaError.InvalidRequest, (KafkaError)altered.Int16());
    }

    private static KafkaWriter Thrice(KafkaWriter request, Action write) => request.Array([1, 2, 3], _ => write());
}
