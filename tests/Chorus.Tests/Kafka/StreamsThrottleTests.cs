using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;

namespace Chorus.Tests.Kafka;

/// <summary>The pauses of a Kafka Streams whose transactions are refused again and again.</summary>
public sealed class StreamsThrottleTests
{
    private const string Id = "app-1";
    private const int Large = 100 << 20;

    private readonly ManualTime _time = new();
    private readonly StreamsThrottle _throttle;
    private int _epoch;

    public StreamsThrottleTests() => _throttle = new StreamsThrottle(_time);

    [Fact]
    public void The_pause_doubles_from_the_second_refusal_up_to_a_quarter_of_an_hour() =>
        Assert.Equal([0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900], FailRepeatedly(13, Large));

    [Fact]
    public void Attempts_that_write_nothing_pause_for_only_a_second() =>
        Assert.Equal([0, 1, 1, 1, 1], FailRepeatedly(5, stagedBytes: 0));

    [Theory]
    [InlineData(100, 0, 8)]
    [InlineData(100, 60, 0)]
    [InlineData(Large, 0, 0)]
    public void Only_a_large_or_late_commit_shows_that_an_id_has_recovered(int bytes, int afterSeconds, int nextPause)
    {
        FailRepeatedly(4, Large);

        _time.Advance(TimeSpan.FromSeconds(afterSeconds));
        _throttle.NoteResult(Id, ++_epoch, KafkaError.None, bytes);
        _throttle.NoteCommit(Id);

        Assert.Equal(nextPause, Fail(Large));
    }

    private int[] FailRepeatedly(int count, int stagedBytes) =>
        [.. Enumerable.Range(0, count).Select(_ => Fail(stagedBytes))];

    // Makes an attempt of which two batches are refused. Then it tries every second, and returns the pause in seconds.
    private int Fail(int stagedBytes)
    {
        _throttle.NoteResult(Id, ++_epoch, KafkaError.None, stagedBytes);
        _throttle.NoteResult(Id, _epoch, KafkaError.PolicyViolation, 1);
        _throttle.NoteResult(Id, _epoch, KafkaError.PolicyViolation, 1);
        Assert.Equal(KafkaError.None, _throttle.CheckBatch("other").Error);
        int seconds = 0;
        for (; _throttle.CheckBatch(Id).Error == KafkaError.PolicyViolation; seconds++)
        {
            Assert.InRange(_throttle.InitDelayOf(Id).TotalSeconds, 1, 10);
            _throttle.NoteResult(Id, ++_epoch, KafkaError.PolicyViolation, 1);
            _time.Advance(TimeSpan.FromSeconds(1));
        }
        return seconds;
    }
}
