using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The lease that a member asks for: the configured one, or more while its renewals are slow.</summary>
/// <remarks>
/// Slow renewals would each move the lease's end by a long step, which tells a <see cref="Handover"/> to keep waiting.
/// So a slow member takes a long lease, and leaves its end almost where it is until half of it is used.
/// </remarks>
internal sealed class LeaseLength(long configuredMs)
{
    private const long SlowMs = 1_500;

    // A lease must outlast the renewal that gets it, a query, and the next renewal.
    private const long RenewalsMin = 5;
    private const long StepMs = 10;

    private long _lastDurationMs;
    private long _slowDurationMs;
    private long _endMs;
    private long _leaseMs;

    /// <summary>A renewal has succeeded. A single slow one, as at a fail-over, changes nothing.</summary>
    public void NoteRenewal(long durationMs)
    {
        _slowDurationMs = Math.Min(durationMs, _lastDurationMs) >= SlowMs ? Math.Max(durationMs, _lastDurationMs) : 0;
        _lastDurationMs = durationMs;
    }

    /// <summary>The lease for a renewal that is sent now.</summary>
    /// <param name="nowMs">The time.</param>
    /// <param name="isFinishing">Whether the end must move by a long step.</param>
    public long Next(long nowMs, bool isFinishing)
    {
        long spareMs = RenewalsMin * _slowDurationMs;
        long leastMs = Math.Max(configuredMs, spareMs);
        if (isFinishing)
        {
            _leaseMs = Math.Max(_leaseMs, leastMs);
            return Math.Min(_leaseMs + Handover.FinishingExtraMs, TopicLimits.LeaseMsMax);
        }
        bool holdsEnd = spareMs > 0 && _endMs - nowMs >= leastMs;
        _endMs = holdsEnd ? _endMs + StepMs : nowMs + leastMs + spareMs;
        _leaseMs = _endMs - nowMs;
        return spareMs == 0 ? configuredMs : Math.Min(_leaseMs, TopicLimits.LeaseMsMax);
    }
}
