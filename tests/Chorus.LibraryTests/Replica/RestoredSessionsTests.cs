using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

/// <summary>A state machine that knows nothing of sessions loses none of them at a restart.</summary>
public sealed class RestoredSessionsTests
{
    private static readonly SnapshotOptions Often = new() { EveryBytes = 2_000, KeepBytes = 0, KeepMicros = 0 };

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Writes_behind_a_snapshot_are_there_after_a_restart_and_answered_as_the_first_time(bool onThread)
    {
        using var world = new SessionWorld(
            onThread: onThread, snapshots: Often, wrap: machine => new PlainMachine(machine));
        ulong session = world.Open();
        Request early = SessionWorld.Write(session, 1, SessionWorld.Increment("7"));
        Response first = world.Ask(early);
        CutBehind(world, first.Index);
        for (ulong sequence = 2; sequence <= 5; sequence++)
            world.Ask(SessionWorld.Write(session, sequence, SessionWorld.Increment("7")));
        ulong digest = world.Replica.Sessions.Digest;
        world.Restart();
        Assert.Equal("5", world.Value("7"));
        Assert.Equal(digest, world.Replica.Sessions.Digest);
        Response again = world.Ask(early);
        Assert.Equal((first.Code, first.Index, first.Payload), (again.Code, again.Index, again.Payload));
        Assert.Equal(
            "6", world.Ask(SessionWorld.Write(session, 6, SessionWorld.Increment("7"))).Payload.ToStringUtf8());
    }

    [Theory]
    [InlineData(false, 1L)]
    [InlineData(false, 700L)]
    [InlineData(true, 1L)]
    [InlineData(true, 3_000L)]
    public void A_state_in_a_file_finds_the_sessions_of_its_index(bool isCut, long checkpointBytes)
    {
        using var world = new SessionWorld(
            snapshots: isCut ? Often : new SnapshotOptions(), wrap: machine => new PlainFileMachine(machine),
            slots: new SlotStateMachineOptions { CheckpointBytes = checkpointBytes });
        ulong session = world.Open();
        Request write = SessionWorld.Write(session, 1, SessionWorld.Increment("7"));
        ulong index = world.Ask(write).Index;
        if (isCut)
            CutBehind(world, index);
        for (ulong sequence = 2; sequence <= 9; sequence++)
        {
            write = SessionWorld.Write(session, sequence, SessionWorld.Increment("7"), acknowledgedBelow: sequence);
            world.Ask(write);
            world.Restart();
            Assert.Equal($"{sequence}", world.Value("7"));
            // The first answer may be lost with the process: then the outcome is unknown, and nothing is applied again.
            Response again = world.Ask(write);
            Assert.Contains(again.Code, new[] { Code.Ok, Code.SessionExpired });
            Assert.Equal($"{sequence}", world.Value("7"));
        }
    }

    [Fact]
    public void A_state_in_a_file_whose_sessions_nobody_knows_any_more_is_not_gone_on_with()
    {
        using var world = new SessionWorld(
            snapshots: Often, slots: new SlotStateMachineOptions { CheckpointBytes = 1 },
            wrap: machine => new PlainFileMachine(machine));
        CutBehind(world, world.Ask(new Request { Write = SessionWorld.Set("7", "kept") }).Index);
        world.RunUntil(() => !world.Storage.List().Contains("segment-0000000000000001.log"));
        foreach (string name in world.Storage.List().Where(name => SnapshotNames.TryParse(name, out _)).ToArray())
            world.Storage.Delete(name);
        ReplicaStoppedException stopped = Assert.Throws<ReplicaStoppedException>(() => world.Restart());
        Assert.Contains("without the client sessions", stopped.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_leader_says_nothing_of_commands_that_its_snapshot_stands_for()
    {
        using var world = new SessionWorld(snapshots: Often, wrap: machine => new PlainMachine(machine));
        CutBehind(world, world.Ask(new Request { Write = SessionWorld.Increment("7") }).Index);
        ulong snapshot = world.Snapshots.Newest!.Index.Value;
        world.Restart();
        world.Run(100);
        CommandOutcomes told = NewestOutcomes(world);
        Assert.True(told.From > snapshot, $"it speaks from {told.From} on, and the snapshot is of {snapshot}");
    }

    [Fact]
    public void A_state_machine_without_snapshots_is_told_once()
    {
        using var world = new SessionWorld(snapshots: Often, wrap: _ => new EmptyMachine());
        for (int i = 0; i < 40; i++)
        {
            world.Ask(new Request { Write = SessionWorld.Set("8", new string('v', 500)) });
            world.Clock.MonotonicMicros += Often.RetryMicros;
            world.Run(10);
        }
        Assert.Single(world.Heard.Lines, line => line.Contains("takes no snapshots", StringComparison.Ordinal));
        Assert.Equal(1ul, world.Log.FirstIndex.Value);
    }

    private static CommandOutcomes NewestOutcomes(SessionWorld world)
    {
        for (LogIndex at = world.Log.LastIndex; at >= world.Log.FirstIndex; at = at.Previous)
        {
            var reader = new RecordReader(world.Log.Read(at, at.Next, out _), at, verify: true);
            if (reader.Read() && reader.Header is { Kind: RecordKind.NoOp, PayloadLength: > 0 })
                return CommandOutcomes.Parser.ParseFrom(reader.Payload);
        }
        throw new InvalidOperationException("the log holds no outcomes");
    }

    private static void CutBehind(SessionWorld world, ulong index)
    {
        for (int i = 0; world.Log.FirstIndex.Value <= index; i++)
        {
            Assert.True(i < 1_000, "the log is cut");
            world.Ask(new Request { Write = SessionWorld.Set("8", new string('v', 500)) });
            world.Run(100);
        }
    }
}
