using System.Globalization;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Tests.Recovery;
using Cronos;

namespace Chorus.Tests.Timers;

/// <summary>What the guide says about cron expressions and time zones.</summary>
/// <remarks>All times lie in the past, because new time zone data may change future rules.</remarks>
public sealed class CronTimesTests
{
    private readonly CronTimes _times = new(CronTimes.FindSystemZone, new ManualClock());

    [Theory]
    [InlineData("*/15 8-17 * * MON-FRI", "", "02-01T17:30:00", "02-01T17:45:00", "02-04T08:00:00")]
    [InlineData("0 0 L * *", "", "02-01T00:00:00", "02-28T00:00:00", "03-31T00:00:00")]
    [InlineData("0 9 * * MON#1", "", "02-01T00:00:00", "02-04T09:00:00", "03-04T09:00:00")]
    [InlineData("*/10 * * * * *", "", "02-01T00:00:09.999999", "02-01T00:00:10", "02-01T00:00:20")]
    [InlineData("@daily", "Asia/Kolkata", "02-01T00:00:00", "02-01T18:30:00", "02-02T18:30:00")]
    // In Berlin, 02:30 is skipped on 31 March 2019, and comes twice on 27 October.
    [InlineData("30 2 * * *", "Europe/Berlin", "03-30T12:00:00", "03-31T01:00:00", "04-01T00:30:00")]
    [InlineData("30 2 * * *", "Europe/Berlin", "10-26T12:00:00", "10-27T00:30:00", "10-28T01:30:00")]
    [InlineData("30 2 * * *", "Europe/Berlin", "10-27T01:10:00", "10-28T01:30:00", "10-29T01:30:00")]
    [InlineData("30 2 * * *", "Africa/Casablanca", "06-08T12:00:00", "06-09T02:00:00", "06-10T01:30:00")]
    public void The_next_two_runs_are_found(string cron, string zone, string after, string first, string second)
    {
        Assert.Null(_times.FindNext(cron, zone, MicrosOf(after), out long firstMicros));
        Assert.Null(_times.FindNext(cron, zone, firstMicros, out long secondMicros));

        Assert.Equal((MicrosOf(first), MicrosOf(second)), (firstMicros, secondMicros));
    }

    [Theory]
    [InlineData("0 0 30 2 *", "", "never occurs")]
    [InlineData("0 0 1 * MON", "", "restricts both")]
    [InlineData("0 9 * * ? *", "", "a year")]
    [InlineData("CRON_TZ=Asia/Tokyo 0 9 * * *", "", "names a time zone")]
    [InlineData("@every 5m", "", "uses @every")]
    [InlineData("H * * * *", "", "uses H")]
    [InlineData("* * * *", "", "five fields")]
    [InlineData("61 * * * *", "", "is not valid")]
    [InlineData("@reboot", "", "is not valid")]
    [InlineData("* * * * *\0", "", "not printable")]
    [InlineData("@daily", "Europe", "time zone")]
    [InlineData("@daily", "Europe/berlin", "time zone")]
    [InlineData("@daily", "localtime", "time zone")]
    public void A_refusal_names_its_cause(string cron, string zone, string cause) =>
        Assert.Contains(cause, _times.FindNext(cron, zone, MicrosOf("01-01T00:00:00"), out _)?.Cause);

    // Cronos is right for ordinary summer time. The data of Dublin has London's clocks, with winter as the exception.
    [Theory]
    [InlineData("Europe/London", "Europe/London")]
    [InlineData("Europe/Dublin", "Europe/London")]
    [InlineData("America/New_York", "America/New_York")]
    [InlineData("America/Santiago", "America/Santiago")]
    [InlineData("Australia/Lord_Howe", "Australia/Lord_Howe")]
    public void The_runs_are_those_of_Cronos_when_summer_time_begins_and_ends(string name, string sameClocks)
    {
        TimeZoneInfo zone = CronTimes.FindSystemZone(sameClocks)!;
        string[] expressions =
        [
            "30 1 * * *", "15 2 * * *", "0 1,2 * * *", "0,30 0,23 * * *", "30 * * * *", "*/20 * * * *", "0 1-3 * * *",
            "@hourly", "@daily", "*/30 30 1 * * *", "0 0 1 1 *",
        ];
        DateTime[] changes = [.. HoursOfChanges(zone, 2019, 2020)];
        Assert.Equal(2, changes.Length);
        foreach (string cron in expressions)
        {
            bool hasSeconds = cron.Split(' ').Length == 6;
            var expression = CronExpression.Parse(cron, hasSeconds ? CronFormat.IncludeSeconds : CronFormat.Standard);
            foreach (DateTime after in changes.SelectMany(TimesAround))
            {
                Assert.Null(_times.FindNext(cron, name, TimerRules.MicrosOf(after), out long micros));
                DateTime run = TimerRules.TimeOf(micros).UtcDateTime;
                Assert.Equal((cron, after, expression.GetNextOccurrence(after, zone)), (cron, after, run));
            }
        }

        static IEnumerable<DateTime> TimesAround(DateTime change) =>
            Enumerable.Range(-18, 36).Select(step => change.AddMinutes(10 * step));
    }

    // These have changed their standard time, or their clocks for Ramadan.
    [Theory]
    [InlineData("Africa/Casablanca")]
    [InlineData("Africa/Sao_Tome")]
    [InlineData("America/Caracas")]
    [InlineData("Asia/Almaty")]
    [InlineData("Asia/Pyongyang")]
    [InlineData("Europe/Volgograd")]
    public void A_daily_timer_runs_once_on_each_day_of_any_other_change(string name)
    {
        TimeZoneInfo zone = CronTimes.FindSystemZone(name)!;
        DateTime[] changes = [.. HoursOfChanges(zone, 2015, 2025)];
        Assert.NotEmpty(changes);
        foreach (DateTime change in changes)
        {
            for (int hour = 0; hour < 23; hour++)
            {
                DateTime[] days =
                [
                    .. CronTimes.RunsFrom(TimerRules.MicrosOf(change.AddDays(-3)), $"45 {hour} * * *", zone)
                        .Skip(1).Take(6).Select(run => TimeZoneInfo.ConvertTime(TimerRules.TimeOf(run), zone).Date),
                ];
                Assert.Equal(Enumerable.Range(0, 6).Select(day => days[0].AddDays(day)), days);
            }
        }
    }

    [Fact]
    public void No_expression_throws_on_the_loop_of_the_leader()
    {
        string[] parts = ["*", "?", "L", "W", "#", "-", "/", ",", "0", "1", "5", "7", "31", "99", "MON", "FEB", "@"];
        var random = new Random(1);
        long afterMicros = MicrosOf("10-27T00:59:59.5");
        for (int i = 0; i < 5_000; i++)
        {
            string[] fields = [.. Enumerable.Repeat("*", random.Next(5, 7))];
            fields[random.Next(fields.Length)] = string.Concat(random.GetItems(parts, random.Next(1, 5)));
            string cron = string.Join(' ', fields);
            TimerObstacle? refusal = _times.FindNext(cron, "Europe/Berlin", afterMicros, out long nextMicros);
            Assert.True(refusal is not null || nextMicros > afterMicros, cron);
        }
    }

    private static IEnumerable<DateTime> HoursOfChanges(TimeZoneInfo zone, int fromYear, int untilYear)
    {
        var time = new DateTime(fromYear, 1, 1, 0, 0, 0, DateTimeKind.Utc);
        for (; time.Year < untilYear; time = time.AddHours(1))
        {
            if (zone.GetUtcOffset(time) != zone.GetUtcOffset(time.AddHours(1)))
                yield return time.AddHours(1);
        }
    }

    private static long MicrosOf(string time) =>
        TimerRules.MicrosOf(DateTimeOffset.Parse($"2019-{time}Z", CultureInfo.InvariantCulture));
}
