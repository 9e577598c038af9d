using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

public sealed class IdleLoopTests
{
    private const long Tick = 10_000;

    private static readonly ReplicaOptions Options = new()
    {
        Id = new NodeId("a"),
        Incarnation = 1,
        ClusterId = Guid.Empty,
        PeerAddress = "",
        ClientAddress = "",
    };

    [Fact]
    public void An_idle_leader_runs_once_a_heartbeat_and_every_tick_after_a_write()
    {
        using var world = new SessionWorld { IdleAfterMicros = 200_000 };
        world.Restart();
        Rounds(world, 5_000_000);
        Assert.InRange(Rounds(world, 1_000_000), 20, 21);
        world.Ask(new Request { Write = SessionWorld.Set("k", "v") });
        Assert.InRange(Rounds(world, 100_000), 10, 11);
    }

    [Fact]
    public void The_loop_sleeps_while_the_next_piece_of_a_snapshot_waits_for_the_applying_thread()
    {
        var slow = new SnapshotOptions { EveryBytes = 8_000, PieceBytes = 1_000, BytesPerSecond = 1_000 };
        using var world = new SessionWorld(onThread: true, snapshots: slow);
        for (int i = 0; i < 10; i++)
            world.Ask(ResourceWorld.Set($"k{i}", 1_000));
        SnapshotStep snapshot = world.Replica.Context.Applier.Snapshots!.Step;
        world.RunUntil(() => snapshot.IsBegun);
        world.Run(100);

        world.Apply.IsHeld = true;
        world.Send(ResourceWorld.Set("k", 1));
        world.Run(4_000);

        Assert.True(snapshot is { IsBegun: true, IsComplete: false, Piece: null }, "the next piece is not asked for");
        Assert.True(world.Replica.NextWorkMicros > world.Clock.MonotonicMicros, "the loop sleeps");
    }

    [Fact]
    public void A_sleep_that_ends_early_counts_only_the_ticks_that_have_passed()
    {
        var ticks = new TickSchedule(Options, 0);
        ticks.SleepThrough(4);
        Assert.Equal(5 * Tick, ticks.WakeMicros);
        Assert.Equal((2, 0), (ticks.TakeSlept(25_000), ticks.TakeDue(25_000)));
        Assert.Equal(3 * Tick, ticks.WakeMicros);
    }

    // What is counted after a heartbeat shortens the promise on which leases stand.
    [Fact]
    public void A_pause_within_a_round_counts_as_two_ticks_however_long_the_sleep_before_was_to_be()
    {
        var ticks = new TickSchedule(Options, 0);
        ticks.SleepThrough(6);
        Assert.Equal(0, ticks.TakeSlept(1));
        Assert.Equal(TickSchedule.LateTicksMax, ticks.TakeDue(1_000 * Tick));
        Assert.Equal((0, 0), (ticks.TakeSlept(1_000 * Tick), ticks.TakeDue(1_000 * Tick)));
    }

    [Fact]
    public void A_pause_within_a_sleep_counts_only_the_ticks_of_the_sleep_before_anything_is_received()
    {
        var ticks = new TickSchedule(Options, 0);
        ticks.SleepThrough(6);
        Assert.Equal(6, ticks.TakeSlept(1_000 * Tick));
    }

    private static int Rounds(SessionWorld world, long micros)
    {
        int rounds = 0;
        for (long end = world.Clock.MonotonicMicros + micros; world.Clock.MonotonicMicros < end; rounds++)
        {
            world.Clock.MonotonicMicros = Math.Max(world.Clock.MonotonicMicros, world.Replica.NextWorkMicros);
            world.Replica.DoWork();
            world.Disk.Run();
        }
        return rounds;
    }
}
