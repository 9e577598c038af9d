using Chorus.Tests.Shards;
using Confluent.Kafka;

namespace Chorus.Tests.Kafka;

/// <summary>Producers of librdkafka in a sharded store.</summary>
public sealed class ShardedProducerTests
{
    [Theory]
    [InlineData("a", "b", 0)]
    [InlineData("b", "a", 1023)]
    public async Task A_new_idempotent_producer_needs_only_the_group_of_its_topic(string up, string down, int slot)
    {
        int[] ports = FreePorts.Take(2);
        using var store = new RunningStore("-kafka", $"127.0.0.1:{ports[0]}");
        store.Init();
        store.Join("b", "-kafka", $"127.0.0.1:{ports[1]}");
        store.Wait();
        string topic = ShardedTopicTests.TopicIn(slot);
        var clients = new KafkaClients($"127.0.0.1:{ports[up == "a" ? 0 : 1]}");
        Assert.Equal(0, await ProduceAsync());

        store[down].Stop();

        Assert.Equal(1, await ProduceAsync());

        async Task<long> ProduceAsync()
        {
            using IProducer<string?, string?> producer = clients.Producer(("enable.idempotence", "true"));
            return (await producer.ProduceAsync(topic, new() { Value = "v" })).Offset;
        }
    }
}
