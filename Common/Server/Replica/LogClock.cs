using Chorus.Common.Log;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// The time that records bear. It goes on by the monotonic clock, from one leader to the next, and is drawn towards the
/// wall clock slowly: a clock that is set wrong, or right again, moves it by a part of the time that passes. Used by
/// the loop's thread.
/// </summary>
/// <remarks>
/// Sessions expire, and lag is told, by differences between times of records. A jump ahead would end sessions that are
/// in use, and a time that waits for a clock which was set back would keep all of them and show no lag. A follower
/// takes the time from records that come as they are made, so that it goes on from there when it leads.
/// </remarks>
internal sealed class LogClock
{
    /// <summary>
    /// The time runs faster or slower than it passes by one part in so many while it differs from the wall clock.
    /// </summary>
    public const int CorrectionPart = 4;

    /// <summary>From this difference on the node says that its clock and the log's time differ.</summary>
    public const long DifferenceMaxMicros = 60_000_000;

    /// <summary>
    /// A wall clock that has been ahead by more than this for <see cref="FarPatienceMicros"/> is believed at once, for
    /// the way there would take too long: a machine without a battery begins in 1970.
    /// </summary>
    public const long FarMicros = 86_400_000_000;

    /// <summary>How long a wall clock must be far ahead before it is believed.</summary>
    public const long FarPatienceMicros = 600_000_000;

    private const long AnchorMicros = 10_000;
    private const long LookMicros = 1_000_000;
    private const long SayAgainMicros = 600_000_000;

    private readonly NodeId _self;
    private readonly IClock _clock;
    private readonly RecordLog _log;
    private readonly ILogger _logger;
    private (long Time, long Monotonic)? _anchor;
    private (long Time, long Monotonic)? _heard;
    private LogIndex _seen;
    private long _lookAt;
    private long? _farSince;
    private long? _saidAt;

    /// <summary>Makes a clock that knows no time but the wall clock's and that of the last record.</summary>
    public LogClock(NodeId self, IClock clock, RecordLog log, ILogger logger)
    {
        (_self, _clock, _log, _logger) = (self, clock, log, logger);
        _seen = log.LastIndex;
    }

    /// <summary>
    /// How far the wall clock is ahead of the log's time, as it was looked at last; negative where it is behind.
    /// </summary>
    public long WallAheadMicros { get; private set; }

    /// <summary>The time of the log now; what a record bears that this node, as the leader, appends next.</summary>
    public long NowMicros
    {
        get
        {
            (long wall, long now) = (_clock.UnixMicros, _clock.MonotonicMicros);
            if (Mutants.LogTimeFollowsClock)
                return Math.Max(wall, _log.LastTimeMicros);
            if (_anchor is not { } anchor)
            {
                // Nobody knows how long nothing was written: the process has just started, perhaps the whole cluster.
                long first = Math.Max(wall, _log.LastTimeMicros);
                (_anchor, WallAheadMicros) = ((first, now), wall - first);
                return first;
            }
            long passed = now - anchor.Monotonic;
            long expected = anchor.Time + passed;
            long correction = passed / CorrectionPart;
            long time = expected + Math.Clamp(wall - expected, -correction, correction);
            // Records received while catching up can be far ahead. Time would stand still until it reached them.
            if (_log.LastTimeMicros - time > AnchorMicros)
                _anchor = (_log.LastTimeMicros, now);
            else if (passed >= AnchorMicros)
                _anchor = (time, now);
            return Math.Max(time, _log.LastTimeMicros);
        }
    }

    /// <summary>
    /// A time that the leader's has reached. On a follower it is not drawn ahead by the wall clock, so a clock that is
    /// wrong there lets no value expire early.
    /// </summary>
    public long ReachedMicros =>
        _heard is { } heard ? Math.Min(NowMicros, heard.Time + _clock.MonotonicMicros - heard.Monotonic)
        : _anchor is null ? Math.Max(_clock.UnixMicros, _log.LastTimeMicros)
        : NowMicros;

    /// <summary>Once a round of the loop: takes the time over from the leader, and says where clocks differ.</summary>
    /// <param name="known">
    /// How far the log is committed, as this node knows. A record behind that has just been made; one before it may
    /// have been made long ago.
    /// </param>
    /// <param name="leads">Whether this node leads: then its own time counts.</param>
    public void Work(LogIndex known, bool leads)
    {
        long now = _clock.MonotonicMicros;
        LogIndex last = _log.LastIndex;
        if (last != _seen)
        {
            _seen = last;
            if (!leads && last > known && _log.LastTimeMicros > 0)
                _heard = _anchor = (_log.LastTimeMicros, now);
        }
        if (leads)
            _heard = null;
        if (now < _lookAt)
            return;
        _lookAt = now + LookMicros;
        if (_anchor is null)
            return;
        WallAheadMicros = _clock.UnixMicros - NowMicros;
        BelieveFar(now);
        Say(now);
    }

    private void BelieveFar(long now)
    {
        if (WallAheadMicros <= FarMicros)
        {
            _farSince = null;
            return;
        }
        _farSince ??= now;
        if (now - _farSince < FarPatienceMicros)
            return;
        _anchor = (_clock.UnixMicros, now);
        _farSince = null;
        WallAheadMicros = 0;
    }

    private void Say(long now)
    {
        if (Math.Abs(WallAheadMicros) <= DifferenceMaxMicros)
        {
            if (_saidAt is not null)
                _logger.ClockAgrees(_self);
            _saidAt = null;
            return;
        }
        if (_saidAt is { } said && now - said < SayAgainMicros)
            return;
        _saidAt = now;
        _logger.ClockDiffers(
            _self, Math.Abs(WallAheadMicros) / 1_000_000, WallAheadMicros > 0 ? "ahead of" : "behind");
    }
}
