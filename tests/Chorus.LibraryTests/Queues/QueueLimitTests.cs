using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Tests.Topics;
using Google.Protobuf;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>Queues at the real look-ahead, at the memory quota, and on a short disk.</summary>
public sealed class QueueLimitTests : IDisposable
{
    private const string Letters = "{jobs}.c.dead";

    private MessageWorld _world = null!;

    private Status Status => _world.Cluster.Leader.Status();

    public void Dispose() => _world.Dispose();

    [Fact]
    public void Beyond_the_look_ahead_a_finding_names_the_key_for_those_who_may_read_it()
    {
        FailFirstOf(1 + 100_000);
        Publish("bob", 1);

        TakenJob ofBob = Assert.Single(Take());
        Assert.Equal(100_001ul, ofBob.Receipt.Offset);
        _world.Do(Settle(ofBob, JobAction.Ack));
        Publish("ann", 10_000);
        Publish("bob", 1);

        Assert.Empty(Take());
        Assert.Matches("look-ahead is full: .* for job 0 of partition 0, whose key is 'ann'", FindingsOf(Status));
        Status ofMonitor = VisibleTopics.For(Status, new Principal("m", "monitor", [], hasToken: true));
        Assert.Contains("look-ahead is full", FindingsOf(ofMonitor));
        Assert.DoesNotContain("\"ann\"", TopicStatus.Of(ofMonitor)!.ToString());
    }

    [Fact]
    public void The_look_ahead_takes_only_a_part_of_the_memory_quota()
    {
        FailFirstOf(60_000, quotaBytes: 8 << 20);

        Assert.Empty(Take());

        Assert.Contains("the memory quota has no room for a longer look-ahead", FindingsOf(Status));
        Assert.InRange(TopicStatus.Of(Status)!.Lags[0].Jobs.ByKey.Holders[0].Behind, 20_000ul, 30_000ul);
    }

    [Fact]
    public void A_reset_and_a_trim_empty_the_look_ahead()
    {
        FailFirstOf(300);

        _world.Do(new TopicStep(Step(Kind.Reset)) { Offset = 100 });
        Assert.Equal(100ul, Assert.Single(Take()).Receipt.Offset);
        _world.Do(new TopicStep { Kind = Kind.Trim, Topic = "jobs", Offset = 200 });
        Assert.Equal(200ul, Assert.Single(Take()).Receipt.Offset);

        _world.Cluster.Run(300);
        Assert.True(TopicStatus.Of(Status)!.Lags is [{ Lag: 100, Jobs: { Waiting: 99, Running: 1 } }]);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_dead_letter_may_use_half_of_the_reserve_of_the_disk(bool isQueue)
    {
        Begin();
        Publish("ann", 1);
        _world.Do(Step(isQueue ? Kind.ShareFifo : Kind.Reset));
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = Letters });
        _world.Do(new TopicStep { Kind = Kind.Reset, Topic = Letters, Consumer = JobRules.ReplayerOf("jobs", "c") });
        TopicStep finish = isQueue
            ? new(Settle(Take()[0], JobAction.Ack)) { DeadLetters = Letters }
            : new(Step(Kind.Commit)) { Offset = 1 };
        TopicStep letter = MessageWorld.Publish(Letters, 100);

        LeaveFree(MessageWorld.ReserveBytes / 3);
        Assert.Equal(Code.DiskFull, Ask(finish, letter).Code);
        LeaveFree(MessageWorld.ReserveBytes * 9 / 10);

        Assert.Equal(Code.DiskFull, Ask(finish, letter, MessageWorld.Publish("jobs", 100)).Code);
        Assert.Equal(Code.DiskFull, Ask(letter).Code);
        Assert.Equal(Code.Ok, Ask(finish, letter).Code);
    }

    private static TopicStep Step(Kind kind) =>
        new() { Kind = kind, Topic = "jobs", Consumer = "c", Count = 9, LeaseMs = TopicLimits.LeaseMsMax };

    private static TopicStep Settle(TakenJob job, JobAction action) => new(Step(Kind.Settle))
    {
        Receipts = { new JobReceipt(job.Receipt) { Action = action, AfterMs = JobRules.DelayMsMax } },
    };

    private static string FindingsOf(Status status) =>
        string.Join('\n', ConsumerFindings.Of(status, DateTimeOffset.UnixEpoch).Select(finding => finding.Advice));

    private void Begin(long quotaBytes = 0)
    {
        _world = new MessageWorld(voters: 1, quotaBytes: quotaBytes);
        var enable = new Request { Write = ByteString.CopyFrom(CommandVersions.Enable(CommandVersions.SafeDefaults)) };
        Assert.Equal(Code.Ok, _world.Cluster.Ask(enable).Code);
    }

    private void FailFirstOf(int messages, long quotaBytes = 0)
    {
        Begin(quotaBytes);
        Publish("ann", messages);
        _world.Do(Step(Kind.ShareByKey));
        _world.Do(Settle(Assert.Single(Take()), JobAction.Release));
        // The small records of this log take few keys each.
        _world.Cluster.Run(messages / 20);
    }

    private void LeaveFree(int bytes)
    {
        _world.Cluster.Leader.Storage.CapacityBytes -= _world.Cluster.Leader.Storage.FreeBytes - bytes;
        _world.Cluster.Run(3_000);
    }

    private void Publish(string key, int count)
    {
        var message = new TopicMessage { Key = ByteString.CopyFromUtf8(key) };
        foreach (TopicMessage[] batch in Enumerable.Repeat(message, count).Chunk(1_000))
        {
            ByteString messages = new TopicMessages { Messages = { batch } }.ToByteString();
            _world.Do(new TopicStep { Kind = Kind.Publish, Topic = "jobs", Messages = messages });
        }
    }

    // After the leader has had time to read all keys that it may.
    private TakenJob[] Take()
    {
        _world.Cluster.Run(1_000);
        return [.. TopicReply.Parser.ParseFrom(Ask(Step(Kind.Take)).Payload).Results[0].Jobs];
    }

    private Response Ask(params TopicStep[] steps) =>
        _world.Cluster.Ask(new Request { Write = ByteString.CopyFrom(TopicCommand.Write(steps)) });
}
