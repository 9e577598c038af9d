using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Tests.Replica;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>With command version 10, only time makes the cluster forget an idempotency key or a producer.</summary>
public sealed class RememberedProducerTests : IDisposable
{
    private const int ChargedCount = 100;

    private readonly MessageWorld _world = new(voters: 1, quotaBytes: ChargedCount * Producers.EntryBytes);

    public RememberedProducerTests()
    {
        var enable = new Request { Write = ByteString.CopyFrom(CommandVersions.Enable(CommandVersions.SafeDefaults)) };
        Assert.Equal(Code.Ok, _world.Cluster.Ask(enable).Code);
    }

    private Node Leader => _world.Cluster.Leader;

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(false, 10)]
    [InlineData(true, 7 * 24 * 60)]
    public void At_the_quota_new_names_are_refused_until_old_ones_expire(bool isLasting, int minutes)
    {
        TopicStep Named(string name) => new(Publish(name)) { Lasting = isLasting };
        for (int i = 0; i < Producers.FreeCount + ChargedCount; i++)
            _world.Do(Named($"p{i}"));

        Response refused = _world.Cluster.Ask(MessageWorld.Write(Named("new")));

        Assert.True(RefusalReason.IsMemoryFull(refused.Code, refused.Payload.Span), $"{refused}");
        Assert.StartsWith("Idempotency keys and producer names take", refused.Cure);
        Assert.True(ResultOf(Named("p0")) is { Skipped: 1, HasOffset: true, Offset: 0 });
        Assert.Equal(0u, ResultOf(new TopicStep(Named("p1")) { Sequences = { [0] = 2 } }).Skipped);
        _world.Do(MessageWorld.Publish("t", bytes: 1));
        _world.Do(new TopicStep(Named("of the other kind")) { Lasting = !isLasting });

        _world.Do(new TopicStep { Kind = Kind.Delete, Topic = "t" });
        _world.Cluster.Clock.MonotonicMicros += (minutes + 1) * TimeSpan.MicrosecondsPerMinute;
        _world.RunUntil(() => Leader.Status().StateBytes == 0);
        _world.Do(Named("new"));
    }

    [Fact]
    public void Keys_that_fill_the_quota_stop_no_publisher()
    {
        for (int i = 0; _world.Cluster.Ask(ResourceWorld.Set($"key{i}", 100)).Code == Code.Ok; i++)
            Assert.InRange(i, 0, 1_000);

        Assert.Equal(0u, ResultOf(Publish("new")).Skipped);
    }

    [Fact]
    public void A_single_publish_is_recognized_after_its_topic_has_got_more_partitions()
    {
        string[] names = [.. Enumerable.Range(0, 20).Select(number => $"key{number}")];
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = "t", Settings = new() { Partitions = 2 } });
        TopicResult[] firsts = [.. names.Select(name => ResultOf(Publish(name)))];

        _world.Do(new TopicStep { Kind = Kind.Grow, Topic = "t", Settings = new() { Partitions = 7 } });

        Assert.Equal(
            firsts.Select(first => (1u, first.Partition, first.Offset)),
            names.Select(name => ResultOf(Publish(name))).Select(one => (one.Skipped, one.Partition, one.Offset)));
    }

    [Fact]
    public void A_snapshot_has_the_last_batch_of_a_producer()
    {
        var store = new KvStateMachine();
        var restored = new TopicState();
        foreach (ulong sequence in (ulong[])[1, 2])
        {
            byte[] command = TopicCommand.Write(new TopicStep(Publish("p")) { Sequences = { [0] = sequence } });
            store.Apply(new(sequence), 1_000_000, command, new System.Buffers.ArrayBufferWriter<byte>());
            restored.Clear();
            Assert.All(store.Topics.Encode(), record => Assert.True(restored.TryLoad(record)));
        }

        Assert.Equal([1, 2], restored.Producers.Find(restored.Find("t")!.Partitions[0], "p")!.Sequences);
    }

    // As the HTTP port sends one message with an idempotency key.
    private static TopicStep Publish(string name)
    {
        var step = new TopicStep(MessageWorld.Publish("t", bytes: 1)) { Producer = name, Sequences = { 1 } };
        step.ClearPartition();
        return step;
    }

    private TopicResult ResultOf(TopicStep step)
    {
        Response response = _world.Cluster.Ask(MessageWorld.Write(step));
        Assert.Equal(Code.Ok, response.Code);
        return TopicReply.Parser.ParseFrom(response.Payload).Results[0];
    }
}
