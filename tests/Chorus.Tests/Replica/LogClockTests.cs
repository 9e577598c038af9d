using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Recovery;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Replica;

/// <summary>The time in the log passes like time, whatever is done to wall clocks.</summary>
public sealed class LogClockTests : IDisposable
{
    private const long Second = 1_000_000;
    private const long Hour = 3_600 * Second;
    private static readonly Term One = new(1);

    private readonly ManualClock _clock = new();
    private readonly RecordLog _log =
        RecordLog.Open(new MemoryStorage(), new InlineDiskExecutor(), new LogOptions(), Guid.Empty);

    public void Dispose() => _log.Dispose();

    [Theory]
    [InlineData(900 * Second)]
    [InlineData(24 * Hour)]
    [InlineData(-900 * Second)]
    public void A_session_that_is_in_use_outlives_a_step_of_the_clock(long step)
    {
        using var world = new SessionWorld(new SessionLimits { TimeoutMicros = 5 * Second });
        ulong session = world.Open();
        for (ulong write = 1; write <= 12; write++)
        {
            if (write == 4)
                world.Clock.WallAheadMicros += step;
            if (write == 8)
                world.Clock.WallAheadMicros -= step;
            Response answer = world.Ask(SessionWorld.Write(session, write, SessionWorld.Set("k", $"{write}")));
            Assert.Equal(Code.Ok, answer.Code);
            world.Clock.MonotonicMicros += Second;
        }
    }

    [Fact]
    public void Time_passes_in_the_log_after_the_clock_was_set_back()
    {
        using var world = new SessionWorld();
        world.Ask(new Request { Write = SessionWorld.Set("k", "1") });
        long before = world.Log.LastTimeMicros;
        world.Clock.WallAheadMicros = -Hour;
        world.Clock.MonotonicMicros += 8 * Second;
        world.Ask(new Request { Write = SessionWorld.Set("k", "2") });
        Assert.InRange(world.Log.LastTimeMicros - before, 5 * Second, 9 * Second);
    }

    [Fact]
    public void Status_says_how_far_the_clock_is_from_the_log()
    {
        using var world = new SessionWorld();
        Assert.Equal(0, world.Status().ClockAheadMs);
        world.Clock.WallAheadMicros = 900 * Second;
        world.Clock.MonotonicMicros += 2 * Second;
        world.Run(3);
        Assert.InRange(world.Status().ClockAheadMs, 890_000, 900_000);
    }

    [Fact]
    public void The_log_reaches_a_clock_that_stays_where_it_was_set()
    {
        LogClock time = Clock();
        long first = time.NowMicros;
        _clock.WallAheadMicros = 60 * Second;
        Pass(time, 5 * 60 * Second);
        Assert.Equal(_clock.UnixMicros, time.NowMicros);
        _clock.WallAheadMicros = 0;
        Pass(time, 5 * 60 * Second);
        Assert.Equal(_clock.UnixMicros, time.NowMicros);
        Assert.Equal(10 * 60 * Second, time.NowMicros - first);
    }

    [Fact]
    public void A_clock_that_begins_years_behind_is_believed_once_it_has_been_right_for_a_while()
    {
        LogClock time = Clock();
        _ = time.NowMicros;
        _clock.WallAheadMicros = 50L * 365 * 24 * Hour;
        Pass(time, 9 * 60 * Second);
        Assert.True(_clock.UnixMicros - time.NowMicros > Hour);
        Pass(time, 2 * 60 * Second);
        Assert.Equal(_clock.UnixMicros, time.NowMicros);
    }

    [Fact]
    public void Who_leads_next_goes_on_with_the_time_of_the_log()
    {
        LogClock time = Clock();
        _clock.WallAheadMicros = Hour;
        long written = _clock.MonotonicMicros;
        _log.Append(One, RecordKind.NoOp, written, default);
        time.Work(LogIndex.Zero, leads: false);
        _clock.MonotonicMicros += 10 * Second;
        Assert.InRange(time.NowMicros - written, 10 * Second, 13 * Second);
    }

    [Fact]
    public void A_record_that_was_made_long_ago_does_not_say_what_time_it_is()
    {
        LogClock time = Clock();
        _clock.MonotonicMicros += Hour;
        LogIndex old = _log.Append(One, RecordKind.NoOp, Second, default);
        time.Work(old, leads: false);
        Assert.Equal(_clock.UnixMicros, time.NowMicros);
    }

    [Fact]
    public void Time_passes_after_catching_up_with_a_leader_whose_clock_was_ahead()
    {
        LogClock time = Clock();
        long written = time.NowMicros + Hour;
        LogIndex committed = _log.Append(One, RecordKind.NoOp, written, default);
        time.Work(committed, leads: false);
        Assert.Equal(written, time.NowMicros);
        Pass(time, 8 * Second);
        Assert.InRange(time.NowMicros - written, 5 * Second, 8 * Second);
    }

    [Fact]
    public void Time_in_the_log_never_falls()
    {
        var random = new Random(11);
        LogClock time = Clock();
        long last = 0;
        for (int i = 0; i < 20_000; i++)
        {
            _clock.MonotonicMicros += random.Next(3) * random.Next(20_000);
            if (random.Next(50) == 0)
                _clock.WallAheadMicros = random.NextInt64(-Hour, Hour);
            long now = time.NowMicros;
            _log.Append(One, RecordKind.NoOp, now, default);
            Assert.Equal(now, _log.LastTimeMicros);
            Assert.True(now >= last, $"{now} behind {last}");
            last = now;
        }
    }

    private LogClock Clock() => new(new NodeId("a"), _clock, _log, NullLogger.Instance);

    private void Pass(LogClock time, long micros)
    {
        for (long passed = 0; passed < micros; passed += Second)
        {
            _clock.MonotonicMicros += Second;
            time.Work(_log.LastIndex, leads: true);
        }
    }
}
