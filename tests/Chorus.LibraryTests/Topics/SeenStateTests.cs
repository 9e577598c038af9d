using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>The check in <c>Apply</c> against changes that come between a route's own check and its write.</summary>
public sealed class SeenStateTests
{
    private static readonly ByteString OneMessage =
        new TopicMessages { Messages = { new TopicMessage() } }.ToByteString();

    private static readonly TopicStep Publish = new() { Kind = Kind.Publish, Messages = OneMessage };
    private static readonly TopicStep Reset = new() { Kind = Kind.Reset, Consumer = "c" };

    private readonly KvStateMachine _store = new();
    private ulong _index;
    private long _timeMicros = 1_750_000_000_000_000;

    private Topic Topic => _store.Topics.Find("t")!;

    [Theory]
    [InlineData("message")]
    [InlineData("timer")]
    [InlineData("consumer")]
    public void A_topic_is_not_deleted_after_it_has_grown(string growth)
    {
        Begin(CommandVersions.SafeDefaults);
        var seen = new SeenState { Published = 1, Timers = 0, Consumers = 0 };
        Assert.Equal(Failure.None, Write(new TopicStep { Kind = Kind.Set, Settings = new(), Seen = seen }));

        Write(growth switch { "message" => Publish, "timer" => Schedule(hours: 1), _ => Reset });

        Assert.Equal(Failure.Outdated, Write(new TopicStep { Kind = Kind.Delete, Seen = seen }));
        Assert.NotNull(Topic);
    }

    [Fact]
    public void A_consumer_is_spared_after_it_has_moved_or_was_replaced()
    {
        Begin(CommandVersions.SafeDefaults);
        Write(Reset);
        var seen = new SeenState { CreatedMicros = Topic.Consumers["c"].Info.CreatedMicros, Finished = 0 };
        var delete = new TopicStep { Kind = Kind.DeleteConsumer, Consumer = "c", Seen = seen };

        Write(new TopicStep(Reset) { Offset = 1 });
        Assert.Equal(Failure.Outdated, Write(delete));
        Write(Reset);
        Assert.Equal(Failure.None, Write(delete));
        Assert.Equal(Failure.Outdated, Write(new TopicStep(Reset) { Seen = seen }));
        Write(Reset);
        Assert.Equal(Failure.Outdated, Write(delete));
    }

    [Fact]
    public void A_timer_is_spared_after_it_was_replaced()
    {
        Begin(CommandVersions.SafeDefaults);
        Write(Schedule(hours: 1));
        var cancel = new TopicStep { Kind = Kind.Cancel, Timer = new() { Name = "x" }, Seen = SeenTimer() };

        Write(Schedule(hours: 2));

        Assert.Equal(Failure.Outdated, Write(cancel));
        Assert.Equal(Failure.None, Write(new TopicStep(cancel) { Seen = SeenTimer() }));

        SeenState SeenTimer() => new() { TimerSerial = _store.Topics.Timers.Find(Topic, "x")!.Serial };
    }

    [Fact]
    public void Before_version_10_the_condition_is_ignored_as_older_replicas_do()
    {
        Begin(CommandVersions.FifoQueues);
        Write(Reset);

        Assert.Equal(0, Topic.Consumers["c"].Info.CreatedMicros);
        Assert.Equal(Failure.None, Write(new TopicStep { Kind = Kind.Delete, Seen = new() { Published = 0 } }));
    }

    private static TopicStep Schedule(int hours) => new()
    {
        Kind = Kind.Schedule,
        Messages = OneMessage,
        Timer = new() { Name = "x", DelayMicros = hours * 3_600_000_000L },
    };

    private void Begin(byte version)
    {
        Apply(CommandVersions.Enable(version));
        Write(Publish);
    }

    private Failure Write(TopicStep step) => Apply(TopicCommand.Write(new TopicStep(step) { Topic = "t" })).Failure;

    private TopicReply Apply(byte[] command)
    {
        var response = new ArrayBufferWriter<byte>();
        Assert.NotEqual(Code.BadRequest, _store.Apply(new LogIndex(++_index), ++_timeMicros, command, response));
        return TopicReply.Parser.ParseFrom(response.WrittenSpan);
    }
}
