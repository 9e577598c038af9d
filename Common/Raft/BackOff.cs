namespace Chorus.Raft;

/// <summary>A timeout that doubles when it has proved too short, and halves after each calm period.</summary>
/// <param name="baseTicks">The configured timeout, which is the minimum.</param>
internal sealed class BackOff(int baseTicks)
{
    /// <summary>The largest <see cref="Factor"/>.</summary>
    public const int FactorMax = 32;

    /// <summary>The length of a calm period, in configured timeouts.</summary>
    public const int CalmTimeouts = 64;

    private long _calmTicks;

    /// <summary>By how much the configured timeout is multiplied now.</summary>
    public int Factor { get; private set; } = 1;

    /// <summary>The current timeout.</summary>
    public ulong Ticks => (ulong)baseTicks * (ulong)Factor;

    /// <summary>Doubles the timeout.</summary>
    public void Raise()
    {
        Factor = Math.Min(2 * Factor, FactorMax);
        _calmTicks = 0;
    }

    /// <summary>Doubles the timeout until it covers a duration, or is at its limit.</summary>
    public void RaiseTo(ulong ticks)
    {
        for (int factor = Factor; factor < FactorMax && Ticks < ticks; factor *= 2)
            Raise();
    }

    /// <summary>Takes back what was raised beyond a factor.</summary>
    public void LowerTo(int factor) => Factor = Math.Min(Factor, factor);

    /// <summary>A tick has passed with a known leader.</summary>
    public void TickCalm()
    {
        _calmTicks++;
        if (_calmTicks < (long)CalmTimeouts * baseTicks)
            return;
        Factor = Math.Max(1, Factor / 2);
        _calmTicks = 0;
    }
}
