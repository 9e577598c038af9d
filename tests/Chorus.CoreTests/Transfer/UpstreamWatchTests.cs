using Chorus.Common.Transfer;

namespace Chorus.Tests.Transfer;

/// <summary>The rules for an upstream that is behind, second by second.</summary>
public sealed class UpstreamWatchTests
{
    private const long Second = 1_000_000;
    private const int Never = 1_000;

    private readonly UpstreamWatch _watch = new();
    private long _nowMicros;

    [Fact]
    public void An_upstream_that_gains_is_kept_however_long_it_takes() => Assert.Equal(
        Never, SecondsUntilLeft(second => new() { Position = second, OwnPosition = second, Lag = 5_000 - second }));

    [Fact]
    public void An_upstream_that_stands_still_is_left_after_five_seconds() =>
        Assert.Equal(5, SecondsUntilLeft(_ => new() { Lag = 1 }));

    [Fact]
    public void An_upstream_that_advances_far_behind_this_logger_is_left_too() =>
        Assert.Equal(5, SecondsUntilLeft(second => new() { Position = second, Lag = 5_000 - second }));

    [Fact]
    public void An_upstream_is_not_blamed_for_what_this_logger_does_not_take() =>
        Assert.Equal(Never, SecondsUntilLeft(_ => new() { Lag = 1, HasNews = true }));

    [Theory]
    [InlineData(false, 40)]
    [InlineData(true, 4)]
    public void A_lag_that_keeps_growing_is_borne_for_a_shorter_time_if_it_is_large(bool isUrgent, int seconds) =>
        Assert.Equal(seconds, SecondsUntilLeft(
            second => new() { Position = second, OwnPosition = second, Lag = 1 + second, IsUrgent = isUrgent }));

    [Fact]
    public void A_logger_that_catches_up_at_the_replicas_stays_there() => Assert.Equal(
        Never, SecondsUntilBack(second => new() { Position = second, Lag = 1 + second, OwnPosition = second }));

    [Fact]
    public void A_logger_that_falls_behind_at_the_replicas_returns_and_waits_longer_each_time()
    {
        UpstreamProgress Jammed(ulong second) => new() { Position = second, Lag = 9, OwnLag = 1 + second };

        foreach (int patience in (int[])[10, 20, 40, 80, 160, 160])
        {
            Assert.Equal(5, SecondsUntilBack(Jammed));
            Assert.Equal(patience, SecondsUntilLeft(Jammed));
        }
    }

    [Theory]
    [InlineData(30, false, 35)]
    [InlineData(Never, false, 160)]
    [InlineData(Never, true, 4)]
    public void An_upstream_is_kept_while_a_long_record_reaches_it_but_not_for_ever(
        int receivingSeconds, bool isUrgent, int seconds) =>
        Assert.Equal(seconds, SecondsUntilLeft(second => new()
        {
            Lag = 1 + second,
            ReceivedAtMicros = Math.Min((long)second, receivingSeconds) * Second,
            IsUrgent = isUrgent,
        }));

    [Theory]
    [InlineData(true, 5)]
    [InlineData(false, Never)]
    public void A_logger_that_fetches_the_same_long_record_as_its_upstream_returns(bool isReceiving, int seconds) =>
        Assert.Equal(seconds, SecondsUntilBack(
            _ => new() { Lag = 1, OwnLag = 1, ReceivedAtMicros = isReceiving ? _nowMicros : 0 }));

    [Fact]
    public void A_logger_that_has_given_up_on_a_long_record_fetches_it_to_its_end()
    {
        UpstreamProgress Trickling(ulong second) => new() { Lag = 1, OwnLag = 1, ReceivedAtMicros = _nowMicros };

        Assert.Equal(160, SecondsUntilLeft(Trickling));
        Assert.Equal(Never, SecondsUntilBack(Trickling));
    }

    private int SecondsUntilLeft(Func<ulong, UpstreamProgress> at) =>
        SecondsUntil(second => _watch.ShouldLeave(at(second), _nowMicros));

    private int SecondsUntilBack(Func<ulong, UpstreamProgress> at) =>
        SecondsUntil(second => _watch.ShouldReturn(at(second), _nowMicros));

    private int SecondsUntil(Func<ulong, bool> holds)
    {
        int second = 0;
        for (; second < Never && !holds((ulong)second); second++)
            _nowMicros += Second;
        return second;
    }
}
