using Chorus.Common.Log;

namespace Chorus.Tests.Log;

/// <summary>Times are in seconds here.</summary>
public sealed class ClockTimelineTests
{
    private const long Second = 1_000_000;

    [Theory]
    [InlineData(9_000, 9_000)]
    [InlineData(10_900, 10_000)]
    [InlineData(10_940, 10_050)]
    public void A_lag_closes_by_a_quarter_of_the_time_that_passes(long clocks, long log) =>
        Assert.Equal(new ClockCut(log * Second), Find(clocks, 10_060, Note(10_000, ahead: 900)), IsNear);

    [Fact]
    public void In_the_span_that_the_clocks_have_skipped_only_the_last_records_are_in_doubt()
    {
        Assert.Equal(
            new ClockCut(10_000 * Second, new ClockDoubt(9_800 * Second, 10_000 * Second, 10_900 * Second)),
            Find(10_700, 10_060, Note(10_000, ahead: 900)));
        Assert.Null(Find(10_700, 10_060, Note(10_000, ahead: 900, cause: NoteCause.Election)).Doubt);
    }

    [Fact]
    public void So_they_are_in_a_jump_but_for_an_hour_at_most()
    {
        PlacedNote jump = Note(50_000, ahead: 0, previous: 9_000, jumpFrom: 10_000);

        Assert.Equal(6_400 * Second, Find(20_000, 50_000, jump).Doubt!.FromMicros);
        Assert.Equal(9_900 * Second, Find(49_900, 50_000, jump).Doubt!.FromMicros);
        Assert.Null(Find(50_001, 50_000, jump).Doubt);
    }

    [Fact]
    public void A_time_that_the_clocks_have_shown_twice_is_in_doubt_if_a_record_bears_the_first()
    {
        ClockCut twice = Find(9_430, 10_060, Note(10_000, ahead: -600, previous: 9_990));

        Assert.Equal(new ClockDoubt(9_430 * Second, 9_400 * Second, (9_990 * Second) + 1), twice.Doubt);
        Assert.Null(Find(9_430, 10_060, Note(10_000, ahead: -600, previous: 9_000)).Doubt);
    }

    [Fact]
    public void After_a_wrong_jump_the_corrected_clocks_count()
    {
        PlacedNote jump = Note(90_000, ahead: 0, previous: 10_000, jumpFrom: 10_000);
        PlacedNote correction = Note(90_100, ahead: -80_000, previous: 90_050);

        Assert.Equal(new ClockCut(90_130 * Second), Find(10_140, 90_160, jump, correction), IsNear);
    }

    [Fact]
    public void A_jump_over_a_lag_is_no_step_of_the_clocks()
    {
        PlacedNote lag = Note(10_000, ahead: 500_000, cause: NoteCause.Election);
        PlacedNote skip = Note(510_008, ahead: 0, previous: 10_005);

        Assert.Equal(new ClockCut(10_005 * Second), Find(510_004, 510_100, lag, skip), IsNear);
        Assert.Equal(new ClockCut(510_050 * Second), Find(510_050, 510_100, lag, skip));
    }

    [Fact]
    public void A_note_that_an_earlier_release_has_not_repeated_says_nothing_about_much_later_records() =>
        Assert.Equal(new ClockCut(12_000 * Second), Find(12_000, 13_000, Note(10_000, ahead: 900)));

    [Fact]
    public void The_time_that_a_record_is_shown_with_lies_just_before_it()
    {
        var random = new Random(1);
        for (int i = 0; i < 1_000; i++)
        {
            PlacedNote note = Note(10_000, random.Next(-100, 100), previous: 1_000);
            long recordMicros = note.TimeMicros + random.NextInt64(3 * Second, 60 * Second);
            var timeline = new ClockTimeline([[new NotedRun(0, [note])]], recordMicros);
            long shownMicros = note.ClocksAt(recordMicros);

            Assert.True(timeline.Find(shownMicros).Micros <= recordMicros);
            Assert.True(timeline.Find(shownMicros + 1).Micros > recordMicros);
        }
    }

    [Fact]
    public void A_search_goes_on_only_while_it_meets_differences()
    {
        IEnumerable<NotedRun> runs = Enumerable.Range(0, 1_000)
            .Select(i => new NotedRun(1 << 20, i is 20 or 50 or 100 ? [Note(i, ahead: 5)] : []));

        Assert.Equal(83, ClockTimeline.Near(runs).Count());
    }

    private static bool IsNear(ClockCut one, ClockCut other) =>
        Math.Abs(one.Micros - other.Micros) < 10 && one.Doubt == other.Doubt;

    private static ClockCut Find(long clocks, long last, params PlacedNote[] notes) =>
        new ClockTimeline([[new NotedRun(0, notes)]], last * Second).Find(clocks * Second);

    private static PlacedNote Note(
        long time, long ahead, long? previous = null, long? jumpFrom = null, NoteCause cause = NoteCause.Step)
    {
        PauseJumps jumps = PauseJumps.None.With(jumpFrom is { } from ? [new(from * Second, time * Second)] : []);
        var note = new TimeNote(0, jumps, ahead * Second, cause);
        return new PlacedNote((ulong)time, time * Second, (previous ?? time) * Second, note);
    }
}
