using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>A backlog of large batches, whose commands the test applies in the order that it chooses.</summary>
public sealed class AppendWindowTests : ICommandClient
{
    private const int Batches = 12;

    private static readonly ByteString Value = ByteString.CopyFrom(new byte[600 << 10]);

    private readonly MemoryBudget _budget = new(long.MaxValue);
    private readonly KvStateMachine _store = new();
    private readonly List<(byte[] Command, TaskCompletionSource<ClientResult> Done)> _underWay = [];
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;
    private int _mostUnderWay;

    public AppendWindowTests() => Apply(new TopicStep { Kind = Kind.Create, Topic = "t" });

    private long End => (long)_store.Topics.Find("t")!.Partitions[0].End;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Commands_overlap_and_their_batches_are_stored_in_order_even_if_the_newest_overtakes(bool isIdempotent)
    {
        Task<Appended>[] results = Send(isIdempotent);

        while (_underWay.Count > 0)
            Complete(^1);

        Assert.Equal(Enumerable.Range(0, Batches).Select(i => (long)i), results.Select(OffsetOf));
        Assert.Equal((Batches, 4, 0), (End, _mostUnderWay, _budget.UsedBytes));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void No_batch_overtakes_another_in_a_topic_that_was_created_again(bool isIdempotent)
    {
        Task<Appended>[] results = Send(isIdempotent);
        while (_underWay.Count == 1)
            Complete(0);
        int storedBefore = (int)End;
        Apply(new TopicStep { Kind = Kind.Delete, Topic = "t" });
        Apply(new TopicStep { Kind = Kind.Create, Topic = "t" });

        while (_underWay.Count > 0)
            Complete(^1);

        Assert.Equal(
            Enumerable.Range(0, Batches - storedBefore).Select(i => (long)i), results[storedBefore..].Select(OffsetOf));
    }

    [Fact]
    public void Only_the_batch_whose_outcome_is_unknown_fails_if_its_producer_is_not_idempotent()
    {
        Task<Appended>[] results = Send(isIdempotent: false);
        while (_underWay.Count == 1)
            Complete(0);
        int lost = (int)End;

        Complete(0, new ClientResult(Code.OutcomeUnknown, default, 0, "", ""));
        while (_underWay.Count > 0)
            Complete(0);

        long[] expected = [.. Enumerable.Range(0, Batches - 1).Select(i => (long)i)];
        Assert.Equal([.. expected[..lost], -1, .. expected[lost..]], results.Select(OffsetOf));
    }

    [Fact]
    public void The_batches_behind_one_that_was_stored_without_a_response_go_on()
    {
        Task<Appended>[] results = Send(isIdempotent: true);
        while (_underWay.Count == 1)
            Complete(0);
        int unanswered = (int)End;

        Apply(_underWay[0].Command);
        Complete(0, new ClientResult(Code.OutcomeUnknown, default, 0, "", ""));
        while (_underWay.Count > 0)
            Complete(0);

        Assert.Equal(Enumerable.Range(0, Batches).Select(i => i == unanswered ? -1L : i), results.Select(OffsetOf));
    }

    ValueTask<ClientResult> ICommandClient.WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation)
    {
        _underWay.Add((command.ToArray(), new()));
        _mostUnderWay = Math.Max(_mostUnderWay, _underWay.Count);
        return new(_underWay[^1].Done.Task);
    }

    ValueTask<ClientResult> ICommandClient.ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
    {
        var response = new ArrayBufferWriter<byte>();
        return new(new ClientResult(_store.Query(query.Span, response, out _), response.WrittenMemory, 0, "", ""));
    }

    private static long OffsetOf(Task<Appended> result)
    {
        Assert.True(result.IsCompletedSuccessfully, "a batch has no result");
        return result.Result.Offset;
    }

    private Task<Appended>[] Send(bool isIdempotent)
    {
        // Without one, the port goes on within the call that completes a command.
        SynchronizationContext.SetSynchronizationContext(null);
        ClientResult issued = Apply(new TopicStep { Kind = Kind.NewProducer, Topic = "t" });
        ulong producer = isIdempotent ? TopicReply.Parser.ParseFrom(issued.Payload.Span).Results[0].Producer : 0;
        var lanes = new AppendLanes();
        var store = new AppendStore(this, _budget, TimeProvider.System);
        return [.. Enumerable.Range(0, Batches).Select(i =>
        {
            var messages = new PooledBuffer(_budget);
            new TopicMessages { Messages = { new TopicMessage { Value = Value } } }.WriteTo(messages);
            var header = new KafkaBatch { Producer = producer, Sequence = isIdempotent ? (uint)i : 0, Count = 1 };
            return lanes.AppendAsync(store, new Lane("t", 0), new ProducedBatch(header, messages, WireBytes: 0));
        })];
    }

    private void Complete(Index which, ClientResult? failure = null)
    {
        (byte[] command, TaskCompletionSource<ClientResult> done) = _underWay[which];
        _underWay.RemoveAt(which.GetOffset(_underWay.Count));
        done.SetResult(failure ?? Apply(command));
    }

    private ClientResult Apply(TopicStep step) => Apply(TopicCommand.Write(step));

    private ClientResult Apply(byte[] command)
    {
        var response = new ArrayBufferWriter<byte>();
        Code code = _store.Apply(new(++_index), ++_timeMicros, command, response);
        return new ClientResult(code, response.WrittenMemory, _index, "", "");
    }
}
