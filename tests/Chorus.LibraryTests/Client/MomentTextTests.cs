using Chorus.Common.Client;

namespace Chorus.Tests.Client;

public sealed class MomentTextTests
{
    private static readonly DateTimeOffset Noon = new(2030, 1, 31, 12, 0, 0, TimeSpan.Zero);
    private static readonly MomentText Sent = new(new FixedClock(), null);

    [Theory]
    [InlineData("2030-01-31t12:00:00.123456789z", 1_234_567)]
    [InlineData("2030-01-31 13:00+01:00", 0)]
    [InlineData("2030-01-31T13:00:00 01:00", 0)]
    [InlineData("2030-01-31 12:00:00 UTC", 0)]
    [InlineData("2030-01-31T11:59:60Z", -1)]
    [InlineData("@1896091200", 0)]
    [InlineData("@1896091200.5", 5_000_000)]
    [InlineData("@1896091200123", 1_230_000)]
    [InlineData("@1896091200123456789", 1_234_567)]
    [InlineData("1m0.5s", -605_000_000)]
    [InlineData("10m ago", -6_000_000_000)]
    [InlineData("10 minutes ago", -6_000_000_000)]
    public void A_time_is_read_as_programs_print_it(string text, long ticks) =>
        Assert.Equal(Noon.AddTicks(ticks), Sent.IndexOrTime("at", text).Time);

    [Theory]
    [InlineData("now")]
    [InlineData("0s")]
    [InlineData("0.000000s")]
    public void The_present_is_no_time_of_a_clock(string text) => Assert.Same(Moment.Now, Sent.Time("to", text));

    [Theory]
    [InlineData("")]
    [InlineData("1896091200")]
    [InlineData("2030-02-30T00:00Z")]
    [InlineData("01/02/2030")]
    [InlineData("1h30")]
    [InlineData("-5m")]
    [InlineData("1M")]
    [InlineData("P1M")]
    [InlineData("1 month")]
    [InlineData("12:00:00")]
    [InlineData("999999999999999d")]
    [InlineData(" ago")]
    public void Anything_else_is_no_time(string text) =>
        Assert.Contains("is not a time", Assert.Throws<PastException>(() => Sent.Time("to", text)).Why);

    [Theory]
    [InlineData("2030-01-31")]
    [InlineData("2030-01-31T12:00:00")]
    [InlineData("2030-01-31 12:00")]
    public void A_protocol_needs_the_zone_and_a_machine_in_UTC_does_not(string text)
    {
        Assert.Contains("no time zone", Assert.Throws<PastException>(() => Sent.Time("to", text)).Why);
        Assert.Contains("no time zone", Assert.Throws<PastException>(() => Sent.Date("at", text)).Why);
        Assert.Equal(Noon.Date, (Sent with { TypedIn = TimeZoneInfo.Utc }).Date("at", text).UtcDateTime.Date);
    }

    [Theory]
    [InlineData(60, "2030-01-31T12:00:00.5+01:00")]
    [InlineData(-210, "2030-01-31T12:00:00.5-03:30")]
    public void Elsewhere_the_error_has_both_spellings_and_both_are_read(int minutes, string local)
    {
        MomentText typed = Sent with
        {
            TypedIn = TimeZoneInfo.CreateCustomTimeZone("z", TimeSpan.FromMinutes(minutes), "z", "z"),
        };

        var error = Assert.Throws<PastException>(() => typed.Time("-before", "2030-01-31 12:00:00.5"));

        Assert.Equal($"Write 2030-01-31T12:00:00.5Z for UTC, or {local} for the time of this machine", error.Cure);
        Assert.Equal(Noon.AddMinutes(-minutes).AddSeconds(0.5), typed.Time("-before", local).Time);
    }

    [Fact]
    public void A_timer_takes_no_age() => Assert.Throws<PastException>(() => Sent.Date("at", "10m"));

    private sealed class FixedClock : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => Noon;
    }
}
