using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// The time by which a read decides what has expired. It advances without new records, so a value also expires while
/// the disk is full or there is no leader. Used by the loop's thread.
/// </summary>
internal sealed class ReadClock(RecordLog log, LogClock time)
{
    /// <summary>How long a record that is not applied yet can hold the time back, in microseconds.</summary>
    public const long HeldMicrosMax = 250_000;

    /// <summary>The time for reads of the state at an index, in microseconds since 1970.</summary>
    public long MicrosAt(LogIndex applied)
    {
        long now = time.ReachedMicros;
        // The next record may prolong a value. A read that had called it expired would contradict that write.
        return applied < log.LastIndex ? Math.Clamp(log.TimeAt(applied.Next), now - HeldMicrosMax, now) : now;
    }
}
