using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Tests.Hosting;
using Chorus.Tests.Recovery;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>What a replica reports when retention overtakes a consumer. Each topic begins with ten messages.</summary>
public sealed class UnreadLossTests
{
    private const long DayMicros = 86_400_000_000;

    private readonly KvStateMachine _store = new();
    private readonly Heard _log = new();
    private readonly ConsumerMonitor _monitor;
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;

    public UnreadLossTests()
    {
        _monitor = new ConsumerMonitor(_store.Topics, new NodeId("a"), new ManualClock(), _log);
        Publish(10, bytes: 0);
        Write(new TopicStep { Kind = Kind.Reset, Consumer = "slow", Offset = 3 });
        Write(new TopicStep { Kind = Kind.Reset, Consumer = "done", Offset = 10 });
    }

    [Fact]
    public void The_log_and_doctor_count_the_messages_also_after_the_consumer_has_gone_on()
    {
        Expire();
        Write(new TopicStep { Kind = Kind.Reset, Consumer = "slow", Offset = 10 });
        _monitor.Work(leads: true);

        const string Expected = "retention has removed 7 messages that consumer slow of topic t had not read";
        Assert.StartsWith(Expected, Assert.Single(_log.Warnings), StringComparison.Ordinal);
        Assert.StartsWith(Expected, Assert.Single(Troubles()), StringComparison.Ordinal);
        _timeMicros += DayMicros + 1_000;
        Assert.Empty(Troubles());
    }

    [Fact]
    public void A_size_limit_counts_as_well()
    {
        Write(new TopicStep { Kind = Kind.Set, Settings = new() { Bytes = 1 << 20 } });
        for (int i = 0; i < 8; i++)
            Publish(1, bytes: 400_000);

        Assert.Equal(_store.Topics.Find("t")!.Partitions[0].First - 3, LostOf("slow"));
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 2)]
    public void A_trim_counts_only_if_a_leader_has_planned_it(bool isPlanned, ulong lost)
    {
        Write(new TopicStep { Kind = Kind.Trim, Partition = 0, Offset = 5, ForRetention = isPlanned });

        Assert.Equal(lost, LostOf("slow"));
    }

    [Theory]
    [InlineData(true, 0, 0)]
    [InlineData(false, 7, 6)]
    public void With_a_Logger_neither_a_consumer_nor_a_Kafka_group_loses_them(
        bool hasLogger, ulong lostByConsumer, ulong lostByGroup)
    {
        var commit = new KafkaCommit
        {
            Kind = KafkaCommit.Types.Kind.Store,
            Group = "group",
            Caller = new KafkaCaller { Generation = -1 },
            Offsets = { new KafkaOffset { Offset = 4 } },
        };
        Apply(KafkaGroupCommand.Commit("t", commit));
        _store.Topics.IsArchived = hasLogger;

        Expire();

        Assert.Equal((lostByConsumer, lostByGroup), (LostOf("slow"), LostOf("group")));
    }

    private ulong LostOf(string consumer) => _monitor.Describe().Single(one => one.Consumer == consumer).Progress.Lost;

    private IEnumerable<string> Troubles() => _monitor.Describe()
        .SelectMany(one => ConsumerFindings.Of(one, DateTimeOffset.FromUnixTimeMilliseconds(_timeMicros / 1_000)))
        .Select(finding => finding.Message);

    private void Expire()
    {
        _timeMicros += 8 * DayMicros;
        Write(new TopicStep { Kind = Kind.Expire });
    }

    private void Publish(int count, int bytes)
    {
        var message = new TopicMessage { Value = ByteString.CopyFrom(new byte[bytes]) };
        var messages = new TopicMessages { Messages = { Enumerable.Repeat(message, count) } };
        Write(new TopicStep { Kind = Kind.Publish, Messages = messages.ToByteString() });
    }

    private void Write(TopicStep step) => Apply(TopicCommand.Write(new TopicStep(step) { Topic = "t" }));

    private void Apply(byte[] command) => Assert.Equal(
        Code.Ok, _store.Apply(new LogIndex(++_index), ++_timeMicros, command, new ArrayBufferWriter<byte>()));
}
