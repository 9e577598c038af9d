namespace Chorus.Common.Replica;

/// <summary>The loop's port to time.</summary>
internal interface IClock
{
    /// <summary>
    /// Monotonic time in microseconds from an arbitrary start; for intervals. Goes on while the machine sleeps, where
    /// the system has such a clock: leases rest on it.
    /// </summary>
    long MonotonicMicros { get; }

    /// <summary>
    /// Wall clock in microseconds since 1970 (UTC). The time in the log is drawn towards it; nothing is decided by it.
    /// </summary>
    long UnixMicros { get; }
}
