namespace Chorus.Common.Replica;

/// <summary>Turns the monotonic clock into the ticks of the core, and lets an idle loop sleep through some.</summary>
/// <remarks>
/// Ticks that the loop chose to sleep through are counted before it receives anything, so none of them shortens the
/// promise that a voter gives with its next heartbeat. Ticks for which the loop is late are counted after receiving,
/// and only a few: after a pause of the process, the heartbeats that waited must be seen before the time is.
/// </remarks>
/// <param name="options">The length of a tick, and when the loop is idle.</param>
/// <param name="startMicros">Monotonic time.</param>
internal sealed class TickSchedule(ReplicaOptions options, long startMicros)
{
    /// <summary>A long gap counts as at most this many ticks.</summary>
    public const int LateTicksMax = 2;

    // Expiry, snapshots and status have no alarm of their own, whatever the heartbeat interval is.
    private const int SleptTicksMax = 7;

    private long _nextMicros = startMicros + options.TickMicros;
    private long _activeMicros = startMicros;
    private int _sleepTicks;

    /// <summary>When the loop must run again.</summary>
    public long WakeMicros => _nextMicros + (_sleepTicks * options.TickMicros);

    /// <summary>Notes that something other than heartbeats has happened.</summary>
    public void NoteActivity(long nowMicros) => _activeMicros = nowMicros;

    /// <summary>Whether only heartbeats have happened for a while.</summary>
    public bool IsIdle(long nowMicros) => options.IdleAfterMicros is { } after && nowMicros - _activeMicros >= after;

    /// <summary>Moves <see cref="WakeMicros"/> past ticks at which nothing happens, until the next round.</summary>
    public void SleepThrough(int ticks) => _sleepTicks = Math.Min(ticks, SleptTicksMax);

    /// <summary>Ends the sleep, at the beginning of a round; returns how many of its ticks have passed.</summary>
    public int TakeSlept(long nowMicros)
    {
        int ticks = Take(nowMicros, _sleepTicks);
        _sleepTicks = 0;
        return ticks;
    }

    /// <summary>Returns how many ticks are due, after the loop has received.</summary>
    public int TakeDue(long nowMicros)
    {
        int ticks = Take(nowMicros, LateTicksMax);
        if (nowMicros >= _nextMicros)
            _nextMicros = nowMicros + options.TickMicros;
        return ticks;
    }

    private int Take(long nowMicros, int ticksMax)
    {
        int ticks = 0;
        for (; ticks < ticksMax && nowMicros >= _nextMicros; ticks++)
            _nextMicros += options.TickMicros;
        return ticks;
    }
}
