namespace Chorus.Testing;

/// <summary>The simulated time, for code in the client library. Its timers fire once, between two events.</summary>
internal sealed class TestTime(TestWorld world) : TimeProvider
{
    public override long TimestampFrequency => 1_000_000;

    public override long GetTimestamp() => world.Clock.MonotonicMicros;

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new SimulatedTimer(world, () => callback(state));
        timer.Change(dueTime, period);
        return timer;
    }

    private sealed class SimulatedTimer(TestWorld world, Action fire) : ITimer
    {
        private int _generation;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            int generation = Interlocked.Increment(ref _generation);
            return dueTime == Timeout.InfiniteTimeSpan || world.Do(() =>
            {
                world.Events.After((long)dueTime.TotalMicroseconds, () =>
                {
                    if (generation == _generation)
                        fire();
                });
                return true;
            });
        }

        public void Dispose() => Interlocked.Increment(ref _generation);

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
