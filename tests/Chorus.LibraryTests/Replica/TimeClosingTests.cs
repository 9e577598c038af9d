using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Replica;

/// <summary>The request by which a reader has the leader close a time.</summary>
public sealed class TimeClosingTests : IDisposable
{
    private const long Second = 1_000_000;

    private readonly ResourceWorld _world = new(0, 0, 0);

    public TimeClosingTests() => _world.Run(2_000);

    private RecordLog Log => _world.Leader.Log;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void All_questions_that_wait_share_one_record_and_a_closed_time_costs_none()
    {
        (ulong before, long time) = (Log.LastIndex.Value, _world.Clock.UnixMicros - Second);

        ulong[] questions = [.. Enumerable.Range(0, 20).Select(i => _world.Leader.Send(Closing(time + i)))];
        _world.Run(500);
        Response later = _world.Leader.Ask(Closing(time));

        Assert.All(questions, id => Assert.Equal(before + 1, _world.Leader.Answers[id].Index));
        Assert.Equal((before + 1, before + 1), (later.Index, Log.LastIndex.Value));
        Assert.True(Log.LastTimeMicros >= time + 20);
    }

    [Fact]
    public void A_reader_that_keeps_asking_gets_one_record_for_each_heartbeat()
    {
        ulong before = Log.LastIndex.Value;
        var options = _world.Leader.Replica.Context.Options;
        long heartbeats = Second / (options.Raft.HeartbeatTicks * options.TickMicros);

        for (int i = 0; i < 1_000; i++)
        {
            _world.Leader.Send(Closing(_world.Clock.UnixMicros));
            _world.Run(1);
        }

        Assert.InRange((long)(Log.LastIndex.Value - before), heartbeats / 2, heartbeats + 1);
    }

    [Fact]
    public void A_time_is_awaited_if_clocks_may_differ_by_that_much_and_otherwise_refused()
    {
        long soon = _world.Clock.UnixMicros + (2 * Second);
        ulong question = _world.Leader.Send(Closing(soon));

        Response refused = _world.Leader.Ask(Closing(soon + (60 * Second)));
        _world.Run(1_900);
        Assert.DoesNotContain(question, _world.Leader.Answers.Keys);
        _world.Run(500);

        Assert.Equal((Code.Refused, "future"), (refused.Code, refused.Payload.ToStringUtf8()));
        Assert.True(Log.HeaderAt(new(_world.Leader.Answers[question].Index)).TimeMicros >= soon);
    }

    [Fact]
    public void A_leader_without_a_majority_closes_nothing()
    {
        Node leader = _world.Leader;
        Array.ForEach(_world.Followers, follower => follower.Stop());

        ulong question = leader.Send(Closing(_world.Clock.UnixMicros - 1));
        _world.Run(11_000);

        Assert.Equal(Code.NotLeader, leader.Answers[question].Code);
    }

    [Fact]
    public void During_a_lag_the_present_of_the_clocks_is_closed_by_a_note()
    {
        _world.Clock.WallAheadMicros += 900 * Second;
        long time = _world.Clock.UnixMicros;

        ulong question = _world.Leader.Send(Closing(time));
        _world.Run(3_000);

        Assert.Equal(Code.Ok, _world.Leader.Answers[question].Code);
        Assert.True(Log.LastTimeMicros < time - (800 * Second));
    }

    [Fact]
    public void With_a_full_disk_the_question_fails_at_once()
    {
        using var alone = new ResourceWorld(0);
        alone.Run(2_000);
        Node node = alone.Leader;
        node.FillDisk();
        foreach (int bytes in (int[])[1_000, 1])
        {
            while (node.Ask(ResourceWorld.Set("k", bytes)).Code == Code.Ok)
            {
            }
        }
        alone.Run(5_000);

        // An empty record is shorter than any write, so the first may still fit.
        Code[] codes = [.. Enumerable.Range(0, 3).Select(_ => CloseLater())];

        Assert.Equal(Code.DiskFull, codes[^1]);

        Code CloseLater()
        {
            alone.Run(200);
            return node.Ask(Closing(alone.Clock.UnixMicros - 1_000)).Code;
        }
    }

    private static Request Closing(long timeMicros) =>
        new() { Read = ByteString.CopyFrom(ShardCommand.ReportAfter(timeMicros)), Reads = ReadMode.Log };
}
