namespace Chorus.Simulation.World;

/// <summary>The clock of production code that takes a <see cref="TimeProvider"/>. Its timers fire only once.</summary>
/// <param name="unixMicros">The time in microseconds since 1970; it never goes back.</param>
/// <param name="schedule">Runs an action after some microseconds. Null: there are no timers.</param>
internal sealed class SimulatedTime(Func<long> unixMicros, Action<long, Action>? schedule = null) : TimeProvider
{
    public override long TimestampFrequency => 1_000_000;

    public override long GetTimestamp() => unixMicros();

    public override DateTimeOffset GetUtcNow() => DateTimeOffset.FromUnixTimeMilliseconds(unixMicros() / 1_000);

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        if (schedule is null || period != Timeout.InfiniteTimeSpan)
            throw new NotSupportedException("this clock has no such timer");
        var timer = new SingleTimer(() => callback(state));
        schedule((long)dueTime.TotalMicroseconds, timer.Fire);
        return timer;
    }

    private sealed class SingleTimer(Action action) : ITimer
    {
        private bool _isDisposed;

        public void Fire()
        {
            if (!_isDisposed)
                action();
        }

        public bool Change(TimeSpan dueTime, TimeSpan period) => throw new NotSupportedException();

        public void Dispose() => _isDisposed = true;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return default;
        }
    }
}
