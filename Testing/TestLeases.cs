using Chorus.Common.Client;

namespace Chorus.Testing;

/// <summary>
/// Runs the client library's leases as events of the simulation, so that they keep pace with the simulated time.
/// </summary>
internal sealed class TestLeases(TestWorld world) : LeaseScheduler
{
    // The clock also advances while the machines sleep, and events do not. So a timer looks at it this often.
    private const long LookMicros = 100_000;

    public override long TimestampFrequency => 1_000_000;

    public override long GetTimestamp() => world.Clock.MonotonicMicros;

    public override void Post(Action action) => world.Post(() => Execute(action));

    // The test sees the token cancelled as soon as the time has passed.
    public override void Cancel(CancellationTokenSource source) => _ = source.CancelAsync();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new SimulatedTimer(world, () => Execute(() => callback(state)));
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
                LookLater(generation, world.Clock.MonotonicMicros + (long)dueTime.TotalMicroseconds);
                return true;
            });
        }

        public void Dispose() => Interlocked.Increment(ref _generation);

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }

        private void LookLater(int generation, long dueMicros) =>
            world.Events.After(Math.Min(dueMicros - world.Clock.MonotonicMicros, LookMicros), () =>
            {
                if (generation != _generation)
                    return;
                if (world.Clock.MonotonicMicros >= dueMicros)
                    fire();
                else
                    LookLater(generation, dueMicros);
            });
    }
}
