using Chorus.Common.Protocol;

namespace Chorus.Tests.Protocol;

public sealed class TimeTextTests
{
    [Theory]
    [InlineData("90", 90)]
    [InlineData("1e3", 1_000)]
    [InlineData("1h30m", 5_400)]
    [InlineData("1.1h", 3_960)]
    [InlineData("7d", 604_800)]
    [InlineData("5min", 300)]
    [InlineData("1h 30m", 5_400)]
    [InlineData("1 day 2 hours", 93_600)]
    [InlineData("1w", 604_800)]
    [InlineData("P1DT1H30M", 91_800)]
    [InlineData("00:30:00", 1_800)]
    [InlineData("250ms", 0.25)]
    [InlineData("1ns", 1e-7)]
    public void A_duration_has_units_or_is_seconds(string text, double seconds) =>
        Assert.Equal(seconds, TimeText.Seconds(text));
}
