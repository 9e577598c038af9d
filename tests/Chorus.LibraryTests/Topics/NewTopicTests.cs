using System.Buffers;
using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>The settings that a new topic gets, and the warning before a limit removes unread messages.</summary>
public sealed class NewTopicTests
{
    private const long DayMicros = 86_400_000_000;
    private const ulong Week = TopicLimits.DefaultAgeMs;
    private const ulong Gibibyte = 1 << 30;

    private readonly KvStateMachine _store = new();
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;

    public NewTopicTests() => Apply(CommandVersions.Enable(CommandVersions.FifoQueues));

    private Topic Topic => _store.Topics.Find("t")!;

    private NearLimit? NearLimit => UnreadMessages.NearLimitOf(_store.Topics, Topic, _timeMicros);

    [Theory]
    [InlineData(nameof(Kind.Publish))]
    [InlineData(nameof(Kind.Create))]
    [InlineData(nameof(Kind.CreateWithPartitioner))]
    [InlineData(nameof(Kind.CreateConfigured))]
    public void It_has_no_limit_and_hashes_keys_as_Kafka_does(string kind)
    {
        SwitchOn();

        if (kind == nameof(Kind.Publish))
            Publish();
        else
            Write(new TopicStep { Kind = Enum.Parse<Kind>(kind), Settings = new() });

        Assert.True(Topic.Settings is { AgeMs: 0, Bytes: 0, Partitioner: Partitioner.Murmur2 }, $"{Topic.Settings}");
    }

    [Fact]
    public void A_key_goes_to_the_partition_that_Kafka_chooses()
    {
        SwitchOn();
        Write(new TopicStep { Kind = Kind.Create, Settings = new() { Partitions = 200 } });

        // Kafka's own tests give -790332482 as the hash of this key, of which it drops the sign bit.
        Publish(key: "foobar");

        Assert.Equal(1ul, Topic.Partitions[(-790_332_482 & int.MaxValue) % 200].End);
    }

    [Fact]
    public void The_switch_changes_no_stored_topic()
    {
        Publish();

        SwitchOn();

        Assert.True(Topic.Settings is { AgeMs: Week, Bytes: Gibibyte, Partitioner: Partitioner.Slot });
    }

    [Theory]
    [InlineData(null, Gibibyte, 0)]
    [InlineData(2_000_000ul, 2_000_000, 2_000_000)]
    [InlineData(0ul, 0, 0)]
    public void The_default_size_lasts_only_while_it_refuses(ulong? chosen, ulong whileRefusing, ulong afterwards)
    {
        SwitchOn();
        var settings = new TopicSettings { UntilConsumed = true };
        if (chosen is { } bytes)
            settings.Bytes = bytes;

        Write(new TopicStep { Kind = Kind.Create, Settings = settings });
        Assert.Equal(whileRefusing, Topic.Settings.Bytes);
        Write(new TopicStep { Kind = Kind.Set, Settings = new() { UntilConsumed = false } });

        Assert.Equal((0ul, afterwards), (Topic.Settings.AgeMs, Topic.Settings.Bytes));
    }

    [Fact]
    public void The_former_defaults_are_reported_before_they_remove_messages()
    {
        Publish();
        SwitchOn();
        _timeMicros += 5 * DayMicros;
        Assert.Null(NearLimit);

        _timeMicros += DayMicros;

        Assert.Equal(new NearLimit { IsAge = true }, NearLimit);
        Write(new TopicStep { Kind = Kind.Set, Settings = new() { AgeMs = 0 } });
        Assert.Null(NearLimit);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_size_is_reported_for_the_consumer_that_it_is_about_to_overtake(bool isForEachPartition)
    {
        TopicSettings settings = isForEachPartition ? new() { PartitionBytes = 1 << 20 } : new() { Bytes = 1 << 20 };
        Write(new TopicStep { Kind = Kind.CreateConfigured, Settings = settings });
        Write(new TopicStep { Kind = Kind.Reset, Consumer = "slow" });
        for (int i = 0; i < 7; i++)
            Publish(bytes: 100_000);
        Assert.Null(NearLimit);

        Publish(bytes: 100_000);
        Write(new TopicStep { Kind = Kind.Reset, Consumer = "fast", Offset = 7 });

        Assert.Equal((0ul, new NearLimit { Consumer = "slow" }), (Topic.Partitions[0].First, NearLimit));
        _store.Topics.IsArchived = true;
        Assert.Null(NearLimit);
        _store.Topics.IsArchived = false;
        Write(new TopicStep { Kind = Kind.Reset, Consumer = "slow", Offset = 4 });
        Assert.Null(NearLimit);
    }

    private void SwitchOn() => Apply(CommandVersions.Enable(CommandVersions.SafeDefaults));

    private void Publish(string key = "", int bytes = 0)
    {
        var message = new TopicMessage
        {
            Key = ByteString.CopyFrom(key, Encoding.UTF8),
            Value = ByteString.CopyFrom(new byte[bytes]),
        };
        var messages = new TopicMessages { Messages = { message } };
        Write(new TopicStep { Kind = Kind.Publish, Messages = messages.ToByteString() });
    }

    private void Write(TopicStep step) => Apply(TopicCommand.Write(new TopicStep(step) { Topic = "t" }));

    private void Apply(byte[] command) => Assert.Equal(
        Code.Ok, _store.Apply(new LogIndex(++_index), ++_timeMicros, command, new ArrayBufferWriter<byte>()));
}
