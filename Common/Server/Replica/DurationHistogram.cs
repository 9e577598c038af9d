using System.Numerics;
using Chorus.Common.Protocol;

namespace Chorus.Common.Replica;

/// <summary>
/// Counts how long things took, by limits that double from one to the next. Used by one thread. The limits never
/// change: other ones would spoil what has been stored of them.
/// </summary>
internal sealed class DurationHistogram
{
    /// <summary>First limit for what a disk or a network does, in microseconds; the last one is 1.6 s.</summary>
    public const long ShortMicros = 50;

    /// <summary>First limit for what clients wait for, in microseconds; the last one is 6.5 s.</summary>
    public const long LongMicros = 100;

    private const int ShortLimits = 16;
    private const int LongLimits = 17;

    private readonly long _first;
    private readonly long[] _counts;
    private long _sumMicros;

    private DurationHistogram(long firstMicros, int limits) =>
        (_first, _counts) = (firstMicros, new long[limits + 1]);

    /// <summary>For a disk or a network: 50 microseconds to 1.6 s.</summary>
    public static DurationHistogram OfShort() => new(ShortMicros, ShortLimits);

    /// <summary>For what clients wait for: 100 microseconds to 6.5 s.</summary>
    public static DurationHistogram OfLong() => new(LongMicros, LongLimits);

    /// <summary>Counts.</summary>
    /// <param name="micros">How long it took.</param>
    /// <param name="count">How many took so long.</param>
    public void Add(long micros, long count = 1)
    {
        micros = Math.Max(micros, 0);
        int at = micros <= _first ? 0 : BitOperations.Log2((ulong)((micros - 1) / _first)) + 1;
        _counts[Math.Min(at, _counts.Length - 1)] += count;
        _sumMicros += micros * count;
    }

    /// <summary>What has been counted, for others.</summary>
    public Durations Describe() => new()
    {
        FirstLimitMicros = (ulong)_first,
        SumMicros = (ulong)_sumMicros,
        Counts = { _counts.Select(count => (ulong)count) },
    };
}
