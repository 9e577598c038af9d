namespace Chorus.Common.Log;

/// <summary>
/// Says whether a disk or a link is slow now. A histogram cannot: after a month, an hour's samples do not show in it.
/// </summary>
/// <param name="limitMicros">A sample of this length is slow.</param>
internal sealed class SlownessWatch(long limitMicros)
{
    /// <summary>A flush of this length is slow, at a replica and at a Logger.</summary>
    public const long SlowFlushMicros = 100_000;

    private const long WindowMicros = 3_000_000;
    private const int WindowSamplesMin = 3;
    private const long ValidMicros = 60_000_000;

    private long _beganAtMicros;
    private long _sampledAtMicros;
    private int _samples;
    private int _slowSamples;
    private long _shortestSlowMicros = long.MaxValue;

    /// <summary>What most samples of the last window took at least; 0 if most were fast.</summary>
    public long SlowMicros { get; private set; }

    /// <summary>As <see cref="SlowMicros"/>, but 0 after a minute without samples.</summary>
    public long RecentSlowMicros(long nowMicros) => nowMicros - _sampledAtMicros < ValidMicros ? SlowMicros : 0;

    public void Add(long micros, long nowMicros)
    {
        if (_samples == 0)
            _beganAtMicros = nowMicros;
        _sampledAtMicros = nowMicros;
        _samples++;
        if (micros >= limitMicros)
        {
            _slowSamples++;
            _shortestSlowMicros = Math.Min(_shortestSlowMicros, micros);
        }
        if (_samples < WindowSamplesMin || nowMicros - _beganAtMicros < WindowMicros)
            return;
        SlowMicros = 2 * _slowSamples > _samples ? _shortestSlowMicros : 0;
        _samples = 0;
        _slowSamples = 0;
        _shortestSlowMicros = long.MaxValue;
    }
}
