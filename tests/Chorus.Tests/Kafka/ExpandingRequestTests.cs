using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Tests.Kafka;

/// <summary>The limit of the work that one small Produce request can cause.</summary>
[Collection(KafkaServer.Collection)]
public sealed class ExpandingRequestTests(KafkaServer server)
{
    private const int ExpandingMax = 16;
    private const int ExpandingCount = (TopicLimits.AppendBytesMax / GzipBatch.ValueBytes) + 1;

    private readonly string _topic = KafkaServer.NewName();

    [Fact]
    public async Task A_request_stores_sixteen_expanding_batches_and_the_others_can_be_sent_again()
    {
        using var store = new KeyValueStore(Waiting.PatientOptions(server.ClientAddress));
        await store.Topic(_topic).CreateAsync(new TopicOptions { Compression = TopicCompression.Producer });
        using var wire = new KafkaWire(server.Clients.Servers);
        byte[] ordinary = GzipBatch.Of(count: 1);
        byte[] expanding = GzipBatch.Of(ExpandingCount);

        var results = Produce(wire, [ordinary, .. Enumerable.Repeat(expanding, ExpandingMax + 1)]);

        Assert.Equal(
            [.. Enumerable.Repeat(KafkaError.None, 1 + ExpandingMax), KafkaError.NotEnoughReplicas],
            results.Select(result => result.Error));
        Assert.Equal([(KafkaError.None, 1L + (ExpandingMax * ExpandingCount))], Produce(wire, [expanding]));
    }

    // All go to the first partition.
    private (KafkaError Error, long Offset)[] Produce(KafkaWire wire, byte[][] batches)
    {
        KafkaReader response = wire.Ask(KafkaApi.Produce, 3, request => request
            .String(null).Int16(-1).Int32(30_000).Length(1).String(_topic)
            .Array(batches, batch => request.Int32(0).Bytes(batch)));
        Assert.Equal((1, _topic, batches.Length), (response.Int32(), response.String(), response.Int32()));
        return [.. batches.Select(_ => ReadPartition(response))];
    }

    private static (KafkaError, long) ReadPartition(KafkaReader response)
    {
        // Between the index and the time of the log.
        (_, short error, long offset, _) = (response.Int32(), response.Int16(), response.Int64(), response.Int64());
        return ((KafkaError)error, offset);
    }
}
