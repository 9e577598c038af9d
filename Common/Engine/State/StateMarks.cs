using System.Numerics;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>The digest of a state at an index.</summary>
/// <param name="Index">Last index applied.</param>
/// <param name="Digest">Digest of the state there.</param>
internal readonly record struct StateMark(LogIndex Index, ulong Digest);

/// <summary>
/// Digests of the state at indexes that all replicas choose alike, so that states can be compared while the log goes
/// on: before the first record of each ten seconds of time in the log. Noted by the thread that applies, read by any.
/// </summary>
/// <param name="machine">Says its digest.</param>
/// <param name="clock">
/// What is older than a minute is not noted, for a start applies it fast; null: nothing is. The state does not depend
/// on it.
/// </param>
internal sealed class StateMarks(IStateMachine machine, IClock? clock)
{
    /// <summary>Marks that are kept; older ones are forgotten.</summary>
    public const int KeptMax = 8;

    /// <summary>Time in the log from one mark to the next.</summary>
    public const long IntervalMicros = 10_000_000;

    // A digest may take long: it gets a hundredth of the time at most.
    private const long RestFactor = 100;
    private const long AgeMicrosMax = 60_000_000;

    private volatile StateMark[] _all = [];
    private long _spanMicros = IntervalMicros;
    private long _nextMicros = long.MinValue;

    /// <summary>The marks, oldest first.</summary>
    public IReadOnlyList<StateMark> All => _all;

    /// <summary>A record is about to be applied.</summary>
    public void Pass(in RecordHeader header)
    {
        if (header.TimeMicros < _nextMicros)
            return;
        // Where this replica begins, others have no mark.
        bool isFirst = _nextMicros == long.MinValue;
        if (!isFirst && clock is not null && clock.UnixMicros - header.TimeMicros <= AgeMicrosMax)
            Note(header.Index.Previous, clock);
        _nextMicros = (header.TimeMicros / _spanMicros + 1) * _spanMicros;
    }

    private void Note(LogIndex index, IClock time)
    {
        long start = time.MonotonicMicros;
        StateMark[] all = _all;
        _all = [.. all.Skip(all.Length < KeptMax ? 0 : 1), new StateMark(index, machine.Digest)];
        // By powers of two: so the marks of a slow replica are among those of a fast one.
        long rest = (time.MonotonicMicros - start) * RestFactor / IntervalMicros;
        _spanMicros = IntervalMicros * (long)BitOperations.RoundUpToPowerOf2((ulong)Math.Max(1, rest));
    }
}
