using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Kafka;

/// <summary>An idempotent producer whose history the store has lost, with the port's lanes over a state in memory.
/// </summary>
public sealed class ProducerHistoryTests : ICommandClient
{
    private const KafkaError Ok = KafkaError.None, Retriable = KafkaError.NotEnoughReplicas;

    private readonly MemoryBudget _budget = new(long.MaxValue);
    private readonly ulong _producer;
    private KvStateMachine _store = new();
    private AppendLanes _connection = new();
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;
    private long _messageMs;
    private uint _epoch;
    private int _writesToLose;
    private Action? _beforeNextWrite;

    public ProducerHistoryTests()
    {
        Write(new TopicStep { Kind = Kind.Create, Topic = "t" });
        _producer = NewProducer();
    }

    private ulong End => _store.Topics.Find("t")!.Partitions[0].End;

    [Fact]
    public async Task A_batch_does_not_overtake_a_failed_one_after_some_topic_was_deleted()
    {
        Write(new TopicStep { Kind = Kind.Create, Topic = "scratch" });
        Write(Append("scratch", 0, NewProducer()));
        Write(new TopicStep { Kind = Kind.Delete, Topic = "scratch" });
        _writesToLose = 1;

        Assert.Equal([KafkaError.RequestTimedOut, Retriable, Retriable], await SendAsync(0, 1, 2));
        Assert.Equal([Ok, Ok], await SendAsync(0, 1));
        Assert.Equal(2ul, End);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(int.MaxValue - 1)]
    public async Task After_a_restore_a_repeat_is_recognized_and_the_oldest_retry_goes_on(uint first)
    {
        _store.BeginNewCluster(new LogIndex(_index), _timeMicros);
        Write(Append("t", 0, _producer, first));
        _store.BeginNewCluster(new LogIndex(_index), _timeMicros += 1_000_000);
        uint Later(uint count) => (first + count) & int.MaxValue;

        Assert.Equal([Ok], await SendAsync(first));
        _connection = new AppendLanes();
        Assert.Equal([Retriable, Retriable], await SendAsync(Later(5), Later(6)));
        Assert.Equal([Ok, Ok, Ok], await SendAsync(Later(5), Later(6), Later(5)));
        Assert.Equal([KafkaError.OutOfOrderSequenceNumber], await SendAsync(Later(9)));
        Assert.Equal(3ul, End);
    }

    [Fact]
    public async Task After_an_empty_restart_the_producer_goes_on()
    {
        _store = new KvStateMachine();
        Write(new TopicStep { Kind = Kind.Create, Topic = "t" });
        Assert.Equal([Retriable, Ok], await SendAsync(7, 7));
    }

    [Fact]
    public async Task In_a_topic_that_was_created_again_the_producer_goes_on()
    {
        Assert.Equal([Ok], await SendAsync(0));
        CreateAgain();
        _connection = new AppendLanes();
        Assert.Equal([Retriable, Ok, Ok], await SendAsync(1, 1, 2));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task The_repeat_of_a_deleted_batch_succeeds_behind_its_successor(uint repeated)
    {
        Assert.Equal([Ok, Ok], await SendAsync(0, 1));
        CreateAgain();
        Assert.Equal([Ok], await SendAsync(2));

        _connection = new AppendLanes();
        Assert.Equal(Ok, (await SendAsync(repeated, repeated))[^1]);
        Assert.Equal(1ul, End);
    }

    [Fact]
    public async Task The_repeat_of_a_batch_succeeds_after_more_than_five_others()
    {
        await SendAsync(0, 1, 2, 3, 4, 5, 6);

        Assert.Equal([Ok], await SendAsync(1));
        Assert.Equal(7ul, End);
    }

    [Fact]
    public async Task A_late_copy_of_an_old_batch_in_a_new_topic_does_not_stop_its_producer()
    {
        Assert.Equal([Ok, Ok, Ok], await SendAsync(0, 1, 2));
        CreateAgain();
        Write(Append("t", 0, _producer, sequence: 0));

        Assert.Equal([Retriable, Ok, Ok], await SendAsync(3, 3, 4));
    }

    [Fact]
    public async Task A_retry_succeeds_if_a_late_copy_of_its_successor_is_stored_between_its_check_and_its_command()
    {
        Assert.Equal([Ok, Ok], await SendAsync(0, 1));
        CreateAgain();
        _connection = new AppendLanes();
        _beforeNextWrite = () => Write(Append("t", 0, _producer, sequence: 2));

        Assert.Equal([Retriable, Ok], await SendAsync(1, 1));
        Assert.Equal(1ul, End);
    }

    [Fact]
    public async Task The_repeat_of_a_stored_batch_succeeds_although_it_breaks_a_rule_now()
    {
        Assert.Equal([Ok], await SendAsync(0));
        var settings = new TopicSettings();
        settings.Declared.Add(new DeclaredSetting { Name = ProduceRules.TimeBefore, Value = "1000" });
        Write(new TopicStep { Kind = Kind.Configure, Topic = "t", Settings = settings });
        _messageMs = 1;

        Assert.Equal([Ok, KafkaError.InvalidTimestamp], await SendAsync(0, 1));
    }

    [Fact]
    public async Task A_batch_may_be_retried_if_a_newer_epoch_has_overtaken_it_on_another_connection()
    {
        AppendLanes first = _connection;
        Assert.Equal([Ok], await SendAsync(0));
        _connection = new AppendLanes();
        _epoch = 1;
        Assert.Equal([Ok], await SendAsync(0));

        _epoch = 0;
        Assert.Equal([KafkaError.InvalidProducerEpoch], await SendAsync(1));
        _connection = first;
        Assert.Equal([Retriable], await SendAsync(1));
        Assert.Equal(2ul, End);
    }

    [Fact]
    public async Task A_gap_is_out_of_order_also_after_some_topic_was_deleted()
    {
        Write(new TopicStep { Kind = Kind.Create, Topic = "scratch" });
        Write(Append("scratch", 0, NewProducer()));
        Write(new TopicStep { Kind = Kind.Delete, Topic = "scratch" });
        const KafkaError Gap = KafkaError.OutOfOrderSequenceNumber;

        Assert.Equal([Ok, Gap, Gap], await SendAsync(0, 9, 9));
        Assert.Equal(1ul, End);
    }

    [Fact]
    public async Task A_connection_does_not_wait_for_a_retry_that_went_to_another_one()
    {
        AppendLanes first = _connection;
        _writesToLose = 1;
        Assert.Equal([KafkaError.RequestTimedOut], await SendAsync(0));
        _connection = new AppendLanes();
        Assert.Equal([Ok], await SendAsync(0));
        CreateAgain();

        _connection = first;
        Assert.Equal([Retriable, Ok], await SendAsync(1, 1));
    }

    [Fact]
    public async Task A_new_producer_must_begin_with_its_first_batch() =>
        Assert.Equal([KafkaError.OutOfOrderSequenceNumber, Retriable, Ok], await SendAsync(1, 2, 0));

    [Fact]
    public async Task A_displaced_producer_goes_on_in_its_connection_and_its_late_retry_fails_in_another()
    {
        _messageMs = _timeMicros / 1_000;
        Assert.Equal([Ok, Ok], await SendAsync(0, 1));
        Displace();
        AppendLanes first = _connection;

        _connection = new AppendLanes();
        Assert.Equal([KafkaError.InvalidProducerEpoch, KafkaError.InvalidProducerEpoch], await SendAsync(1, 1));
        _connection = first;
        Assert.Equal([Ok], await SendAsync(2));
        Assert.Equal(3ul, End);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_displaced_producer_goes_on_with_a_young_batch_or_one_with_times_of_its_own(bool isYoung)
    {
        Assert.Equal([Ok], await SendAsync(0));
        Displace();
        _messageMs = isYoung ? DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() : 1_000;

        _connection = new AppendLanes();
        Assert.Equal([Retriable, Ok], await SendAsync(1, 1));
    }

    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default)
    {
        _beforeNextWrite?.Invoke();
        _beforeNextWrite = null;
        var response = new ArrayBufferWriter<byte>();
        Code code = Code.OutcomeUnknown;
        if (_writesToLose-- <= 0)
            code = _store.Apply(new LogIndex(++_index), ++_timeMicros, command.Span, response);
        return new(new ClientResult(code, response.WrittenMemory, 0, "", ""));
    }

    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default)
    {
        var response = new ArrayBufferWriter<byte>();
        return new(new ClientResult(_store.Query(query.Span, response, out _), response.WrittenMemory, 0, "", ""));
    }

    private static TopicStep Append(string topic, uint partition, ulong producer, uint sequence = 0) => new()
    {
        Kind = Kind.Append,
        Topic = topic,
        Partition = partition,
        Messages = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString(),
        Batches = { new KafkaBatch { Producer = producer, Sequence = sequence, Count = 1 } },
    };

    private void CreateAgain()
    {
        Write(new TopicStep { Kind = Kind.Delete, Topic = "t" });
        Write(new TopicStep { Kind = Kind.Create, Topic = "t" });
    }

    private void Displace()
    {
        _timeMicros += 660_000_000;
        Write(new TopicStep { Kind = Kind.Create, Topic = "crowd" });
        Write(new TopicStep { Kind = Kind.Create, Topic = "room" });
        for (int i = 1; i <= KafkaProducers.CountMax; i++)
            Write(Append(i == 1 ? "room" : "crowd", 0, _producer + (ulong)i));
        Write(new TopicStep { Kind = Kind.Delete, Topic = "room" });
    }

    private ulong NewProducer() => Write(new TopicStep { Kind = Kind.NewProducer, Topic = "ids" }).Producer;

    private TopicResult Write(TopicStep step)
    {
        var response = new ArrayBufferWriter<byte>();
        Assert.Equal(Code.Ok, _store.Apply(new(++_index), ++_timeMicros, TopicCommand.Write(step), response));
        return TopicReply.Parser.ParseFrom(response.WrittenSpan).Results[0];
    }

    private async Task<List<KafkaError>> SendAsync(params uint[] sequences)
    {
        List<KafkaError> errors = [];
        foreach (uint sequence in sequences)
        {
            TopicStep step = Append("t", 0, _producer, sequence);
            step.Batches[0].Epoch = _epoch;
            var messages = new PooledBuffer(_budget);
            new TopicMessages { Messages = { new TopicMessage { TimeMs = _messageMs } } }.WriteTo(messages);
            var store = new AppendStore(this, _budget, TimeProvider.System);
            Appended result = await _connection.AppendAsync(store, new("t", 0), new(step.Batches[0], messages, 0));
            errors.Add(result.Outcome.Error);
        }
        return errors;
    }
}
