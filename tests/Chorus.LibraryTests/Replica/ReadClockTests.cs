using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Recovery;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Replica;

/// <summary>The time by which reads decide what has expired.</summary>
public sealed class ReadClockTests : IDisposable
{
    private const long Second = 1_000_000;

    private readonly ManualClock _clock = new();
    private readonly RecordLog _log =
        RecordLog.Open(new MemoryStorage(), new InlineDiskExecutor(), new LogOptions(), Guid.Empty);

    private readonly LogClock _time;
    private readonly ReadClock _reads;

    public ReadClockTests()
    {
        _time = new LogClock(new NodeId("n"), _clock, _log, NullLogger.Instance);
        _reads = new ReadClock(_log, _time);
    }

    public void Dispose() => _log.Dispose();

    [Theory]
    [InlineData(0)]
    [InlineData(3_600 * Second)]
    public void A_follower_without_a_leader_continues_the_time_of_the_last_record(long wallAheadMicros)
    {
        long written = Append();
        _clock.WallAheadMicros = wallAheadMicros;
        for (int second = 0; second < 40; second++)
        {
            _time.Work(LogIndex.Zero, leads: false);
            Assert.Equal(written + (second * Second), _reads.MicrosAt(_log.LastIndex));
            _clock.MonotonicMicros += Second;
        }
    }

    [Fact]
    public void A_record_that_is_not_applied_holds_the_time_back_for_a_moment()
    {
        long written = Append();
        _time.Work(LogIndex.Zero, leads: true);
        _clock.MonotonicMicros += ReadClock.HeldMicrosMax;
        Assert.Equal(written, _reads.MicrosAt(LogIndex.Zero));
        _clock.MonotonicMicros += Second;
        Assert.Equal(written + Second, _reads.MicrosAt(LogIndex.Zero));
    }

    private long Append()
    {
        _log.Append(new Term(1), RecordKind.Command, _clock.UnixMicros, "x"u8);
        return _clock.UnixMicros;
    }
}
