using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Raft;
using Chorus.Tests.Recovery;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Replica;

/// <summary>The time in the log passes like time, whatever is done to wall clocks.</summary>
public sealed class LogClockTests : IDisposable
{
    private const long Second = 1_000_000;
    private const long Hour = 3_600 * Second;
    private const long Day = 24 * Hour;
    private const long Year = 365 * Day;
    private static readonly Term One = new(1);

    private readonly ManualClock _clock = new();
    private readonly RecordLog _log =
        RecordLog.Open(new MemoryStorage(), new InlineDiskExecutor(), new LogOptions(), Guid.Empty);

    public void Dispose() => _log.Dispose();

    [Theory]
    [InlineData(900 * Second)]
    [InlineData(31 * Day)]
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
        LogClock time = Leading(Clock());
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
    public void Clocks_that_begin_years_behind_are_believed_once_a_majority_has_been_right_for_a_while()
    {
        LogClock time = Leading(Clock(voters: 3));
        _clock.WallAheadMicros = 55 * Year;
        Pass(time, 9 * 60 * Second, 55 * Year, 0);
        Assert.True(_clock.UnixMicros - time.NowMicros > Hour);
        Pass(time, 2 * 60 * Second, 55 * Year, 0);
        Assert.Equal(_clock.UnixMicros, time.NowMicros);
    }

    [Theory]
    [InlineData(Year, new long[] { 0, 0 })]
    [InlineData(Year, new long[] { 0 })]
    [InlineData(Hour, new long[] { 0 })]
    [InlineData(-Hour, new long[] { 0, 0 })]
    [InlineData(0, new long[] { Year, 0 })]
    [InlineData(0, new long[] { Year })]
    public void One_wrong_clock_of_three_does_not_move_the_time(long own, long[] others)
    {
        _log.Append(One, RecordKind.NoOp, _clock.UnixMicros, default);
        _clock.MonotonicMicros += 30 * Day;
        _clock.WallAheadMicros = own;
        LogClock time = Clock(voters: 3);
        Hear(time, others);
        Assert.Equal(_clock.MonotonicMicros, time.ReachedMicros);
        Pass(time, Hour, others);
        Assert.Equal(_clock.MonotonicMicros, time.NowMicros);
        Assert.Equal(own, time.WallAheadMicros);
    }

    [Fact]
    public void A_quiet_follower_is_not_drawn_ahead_by_its_wrong_clock()
    {
        LogClock time = Clock(voters: 3);
        _log.Append(One, RecordKind.NoOp, _clock.UnixMicros, default);
        time.Work(LogIndex.Zero, leads: false);
        _clock.WallAheadMicros = Year;
        for (int second = 0; second < 3_600; second++)
        {
            _clock.MonotonicMicros += Second;
            Hear(time, 0, 0);
            time.Work(_log.LastIndex, leads: false);
        }
        Assert.Equal(_clock.MonotonicMicros, Leading(time).NowMicros);
    }

    [Fact]
    public void A_single_voter_does_not_jump_to_a_clock_that_is_set_far_ahead()
    {
        LogClock time = Leading(Clock());
        long before = time.NowMicros;
        _clock.WallAheadMicros = Year;
        Pass(time, Hour);
        Assert.InRange(time.NowMicros - before, Hour, Hour + (Hour / TimeNote.CorrectionPart));
    }

    [Theory]
    [InlineData(0, 2 * Day, true)]
    [InlineData(0, 29 * Day, true)]
    [InlineData(0, 31 * Day, false)]
    [InlineData(0, Year, false)]
    [InlineData(30 * Day, Hour, true)]
    public void A_single_voter_believes_a_pause_of_a_month_in_which_nothing_expires(
        long idle, long pause, bool isBelieved)
    {
        using var world = new SessionWorld();
        world.Ask(new Request { Write = SessionWorld.Set("k", "1") });
        world.Clock.MonotonicMicros += idle;
        world.Run(10);
        long stopped = world.Clock.UnixMicros;
        world.Clock.WallAheadMicros = pause;
        world.Restart();
        world.Ask(new Request { Write = SessionWorld.Set("k", "2") });
        long expected = isBelieved ? stopped + pause : stopped;
        Assert.InRange(world.Log.LastTimeMicros, expected - (60 * Second), expected + (60 * Second));
    }

    [Fact]
    public void A_restart_does_not_jump_over_a_lag_with_which_records_were_written()
    {
        using var world = new SessionWorld();
        world.Ask(new Request { Write = SessionWorld.Set("k", "1") });
        world.Clock.WallAheadMicros = 40 * Day;
        world.Restart();
        world.Clock.MonotonicMicros += 8 * Day;
        world.Run(20);
        world.Ask(new Request { Write = SessionWorld.Set("k", "2") });
        long written = world.Log.LastTimeMicros;
        Assert.InRange(world.Clock.UnixMicros - written, 37 * Day, 39 * Day);

        world.Clock.MonotonicMicros += Hour;
        world.Restart();
        Assert.InRange(world.Log.LastTimeMicros - written, Hour - Second, Hour + Second);
    }

    [Fact]
    public void A_lag_that_one_wrong_clock_has_caused_is_closed_without_a_jump_unless_the_operator_asks_for_it()
    {
        _clock.MonotonicMicros = LogClock.PlausibleFromMicros + Year;
        _log.Append(One, RecordKind.NoOp, _clock.UnixMicros, default);
        _clock.MonotonicMicros += 8 * Day;
        LogClock time = Clock(voters: 3);
        Hear(time, -50 * Year);
        long before = Leading(time).NowMicros;
        Pass(time, Hour, 0, 0);
        Assert.InRange(time.NowMicros - before, Hour, Hour + (Hour / TimeNote.CorrectionPart));

        Assert.False(time.TryAcceptLag(Day));
        Assert.True(time.TryAcceptLag(8 * Day));
        Pass(time, Second, 0, 0);
        Assert.Equal(_clock.UnixMicros, time.NowMicros);
    }

    [Fact]
    public void A_longer_election_timeout_is_remembered_until_its_promise_has_ended()
    {
        using var world = new SessionWorld();
        world.Log.NoteRun(new RunRecord(20 * Second, 0));
        world.Log.SaveHardStateAgain();
        world.Run(3);
        world.Restart();
        Assert.Equal(20 * Second, world.Log.PreviousRun!.PromiseMicros);
        world.Run(10);
        world.Restart();
        Assert.Equal(300_000, world.Log.PreviousRun!.PromiseMicros);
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
        LogClock time = Leading(Clock());
        long written = time.NowMicros + Hour;
        LogIndex committed = _log.Append(One, RecordKind.NoOp, written, default);
        time.Work(committed, leads: false);
        Assert.Equal(written, time.NowMicros);
        Pass(time, 8 * Second);
        Assert.InRange(time.NowMicros - written, 5 * Second, 8 * Second);
    }

    [Theory]
    [InlineData(0, 0, false)]
    [InlineData(0, 0, true)]
    [InlineData(-Hour, 0, false)]
    [InlineData(-Hour, 0, true)]
    [InlineData(Hour, 0, true)]
    [InlineData(0, -Hour, false)]
    [InlineData(0, -Hour, true)]
    [InlineData(0, Hour, true)]
    public void A_leader_that_has_heard_only_two_clocks_foresees_what_the_time_will_gain(
        long ownAhead, long otherAhead, bool hasHeardBeforeElection)
    {
        const long Travel = 40_000;
        _clock.MonotonicMicros += Day;
        _clock.WallAheadMicros = ownAhead;
        LogClock time = Clock(voters: 3);
        if (hasHeardBeforeElection)
            Hear(time, otherAhead);
        _log.Append(One, RecordKind.NoOp, _clock.MonotonicMicros - Travel, default);
        time.Work(LogIndex.Zero, leads: false);
        Hear(time, otherAhead);

        long foreseen = Leading(time).BehindMicros;
        Pass(time, 3 * Second, otherAhead, 0);

        Assert.Equal(_clock.MonotonicMicros, time.NowMicros);
        Assert.InRange(foreseen, Travel, Second);
    }

    [Fact]
    public void Time_in_the_log_never_falls()
    {
        var random = new Random(11);
        LogClock time = Leading(Clock());
        long last = 0;
        for (int i = 0; i < 20_000; i++)
        {
            _clock.MonotonicMicros += random.Next(3) * random.Next(20_000);
            if (random.Next(50) == 0)
                _clock.WallAheadMicros = random.NextInt64(-Hour, Hour);
            time.Work(_log.LastIndex, leads: true);
            long now = time.NowMicros;
            _log.Append(One, RecordKind.NoOp, now, default);
            Assert.Equal(now, _log.LastTimeMicros);
            Assert.True(now >= last, $"{now} behind {last}");
            last = now;
        }
    }

    [Theory]
    [InlineData(900 * Second, false)]
    [InlineData(10 * Hour, true)]
    [InlineData(4 * Day, false)]
    public void The_time_follows_a_step_of_a_majority_that_looks_like_a_pause(long step, bool isFollowed)
    {
        LogClock time = Leading(Clock(voters: 3));
        Pass(time, 2 * Second, 0, 0);
        _clock.WallAheadMicros = step;
        Pass(time, 2 * Second, step, 0);

        Assert.InRange(time.NowMicros - _clock.MonotonicMicros - (isFollowed ? step : 0), 0, Second);
        Assert.False(time.HoldsWrites);
    }

    [Fact]
    public void Writes_wait_from_the_step_until_the_other_clocks_are_fresh()
    {
        LogClock time = Leading(Clock(voters: 3));
        Pass(time, 2 * Second, 0, 0);
        _clock.WallAheadMicros = 10 * Hour;
        Assert.True(time.HoldsWrites);

        // These may have been sent before a pause.
        Hear(time, 0, 0);
        Assert.True(Leading(time).HoldsWrites);

        Pass(time, Second, 0, 0);
        Assert.False(time.HoldsWrites);
        Assert.Equal(_clock.MonotonicMicros, time.NowMicros);
    }

    [Fact]
    public void Neither_a_pause_nor_late_messages_close_an_older_lag()
    {
        LogClock time = Leading(Clock(voters: 3));
        _clock.WallAheadMicros = 2 * Day;
        Pass(time, 2 * Second, 2 * Day, 2 * Day);
        Pass(time, Second, Day, Day);
        Pass(time, 2 * Second, 2 * Day, 2 * Day);
        Assert.InRange(time.NowMicros - _clock.MonotonicMicros, 0, 5 * Second);

        _clock.WallAheadMicros = 3 * Day;
        Pass(time, 5 * Second, 3 * Day, 3 * Day);
        Assert.InRange(time.NowMicros - _clock.MonotonicMicros, Day - Second, Day + (5 * Second));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_new_leader_skips_a_pause_unless_the_last_one_has_gone_on_writing_without_it(bool hasGoneOn)
    {
        LogClock time = Clock(voters: 3);
        for (int second = 0; second < 20; second++)
        {
            _clock.MonotonicMicros += Second;
            long ahead = _clock.WallAheadMicros = second < 3 ? 0 : Day;
            if (ahead == 0 || hasGoneOn)
                _log.Append(One, RecordKind.NoOp, _clock.MonotonicMicros, default);
            Hear(time, ahead, ahead);
            time.Work(LogIndex.Zero, leads: false);
        }

        Assert.Equal(_clock.MonotonicMicros + (hasGoneOn ? 0 : Day), Leading(time).NowMicros);
    }

    // A time ahead of the wall clock, or a hidden lag, would end a delay early.
    [Theory]
    [InlineData(1, 0)]
    [InlineData(3, 0)]
    [InlineData(3, 5 * Second)]
    public void A_preempted_thread_neither_puts_the_time_ahead_nor_hides_a_lag(int voters, long lag)
    {
        _clock.WallAheadMicros = lag;
        bool hasStalled = true;
        for (int reading = 0; hasStalled; reading++)
        {
            var clock = new StallingClock(_clock, reading);
            LogClock time = Clock(voters, clock);
            if (lag > 0)
            {
                _log.Append(One, RecordKind.NoOp, _clock.MonotonicMicros, default);
                time.Work(LogIndex.Zero, leads: false);
            }
            for (int round = 0; round < 8; round++)
            {
                _clock.MonotonicMicros += Second / 3;
                Hear(time, [.. Enumerable.Repeat(lag, voters - 1)]);
                Leading(time);

                // As in the leader, BehindMicros is read before the record's time.
                long setAt = _clock.UnixMicros;
                long behind = time.BehindMicros;
                long recordTime = time.NowMicros;
                Assert.True(recordTime <= _clock.UnixMicros, $"a stall at reading {reading} puts the time ahead");
                Assert.True(recordTime + behind >= setAt, $"a stall at reading {reading} hides a lag");
            }
            hasStalled = clock.HasStalled;
        }
    }

    private LogClock Clock(int voters = 1, IClock? clock = null)
    {
        var time = new LogClock(new NodeId("a"), clock ?? _clock, _log, NullLogger.Instance);
        time.Voters.Use(new Configuration(
            [.. Enumerable.Range(0, voters).Select(i => TestCluster.MemberOf(TestCluster.Name(i), 1))]));
        return time;
    }

    private LogClock Leading(LogClock time)
    {
        time.Work(_log.LastIndex, leads: true);
        return time;
    }

    // The other voters tell their clocks, which are ahead of the true time by so much.
    private void Hear(LogClock time, params long[] ahead)
    {
        for (int i = 0; i < ahead.Length; i++)
            time.Voters.Note(new NodeId(TestCluster.Name(i + 1)), _clock.MonotonicMicros + ahead[i]);
    }

    private void Pass(LogClock time, long micros, params long[] othersAhead)
    {
        for (long passed = 0; passed < micros; passed += Second)
        {
            _clock.MonotonicMicros += Second;
            Hear(time, othersAhead);
            time.Work(_log.LastIndex, leads: true);
        }
    }

    /// <summary>Lets 20 ms pass before one reading, as when the thread loses its processor.</summary>
    private sealed class StallingClock(ManualClock clock, int readingsBeforeStall) : IClock
    {
        private int _readings;

        public bool HasStalled => _readings > readingsBeforeStall;

        public long MonotonicMicros => Read().MonotonicMicros;

        public long UnixMicros => Read().UnixMicros;

        private ManualClock Read()
        {
            if (_readings++ == readingsBeforeStall)
                clock.MonotonicMicros += 20_000;
            return clock;
        }
    }
}
