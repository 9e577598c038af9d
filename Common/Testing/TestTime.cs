using Chorus.Common.Client;

namespace Chorus.Testing;

/// <summary>
/// The simulated time as the client library sees it. Somebody waits for each of its timers, so they let time pass.
/// </summary>
internal sealed class TestTime(TestWorld world) : TimeProvider
{
    public override long TimestampFrequency => 1_000_000;

    public override long GetTimestamp() => world.Clock.MonotonicMicros;

    public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch.AddMicroseconds(world.Clock.UnixMicros);

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        void Fire() => ThreadPool.UnsafeQueueUserWorkItem(_ => callback(state), null);
        var timer = new TestTimer(world, Fire, isAwaited: true);
        timer.Change(dueTime, period);
        return timer;
    }
}

/// <summary>
/// Runs the client library's leases between the events of the simulation, so that they keep pace with the simulated
/// time. Its timers do not let time pass: a lock or a consumer that is merely held changes nothing about a test.
/// </summary>
internal sealed class TestLeases(TestWorld world) : LeaseScheduler
{
    public override long TimestampFrequency => 1_000_000;

    public override long GetTimestamp() => world.Clock.MonotonicMicros;

    public override void Post(Action action) => world.Post(() => Execute(action));

    // The test sees the token cancelled as soon as the time has passed.
    public override void Cancel(CancellationTokenSource source) => _ = source.CancelAsync();

    public override IDisposable BeginWait() => world.Pacer.BeginWait();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new TestTimer(world, () => Execute(() => callback(state)), isAwaited: false);
        timer.Change(dueTime, period);
        return timer;
    }
}

/// <summary>A timer in simulated time. It fires once each time it is set; the period is ignored. Thread-safe.</summary>
/// <param name="world">Time.</param>
/// <param name="fire">Runs under the lock of the world.</param>
/// <param name="isAwaited">Whether time passes while it is set.</param>
internal sealed class TestTimer(TestWorld world, Action fire, bool isAwaited) : ITimer
{
    private readonly Lock _gate = new();
    private TestAgenda.Entry? _entry;
    private IDisposable? _wait;
    private long _generation;
    private bool _isDisposed;

    public bool Change(TimeSpan dueTime, TimeSpan period)
    {
        lock (_gate)
        {
            Clear();
            if (_isDisposed || dueTime == Timeout.InfiniteTimeSpan)
                return !_isDisposed;
            long generation = _generation;
            long dueMicros = world.Clock.MonotonicMicros + (long)dueTime.TotalMicroseconds;
            _entry = world.Agenda.Add(dueMicros, () => Fire(generation));
            _wait = isAwaited ? world.Pacer.BeginWait() : null;
            return true;
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _isDisposed = true;
            Clear();
        }
    }

    public ValueTask DisposeAsync()
    {
        Dispose();
        return ValueTask.CompletedTask;
    }

    private void Fire(long generation)
    {
        lock (_gate)
        {
            if (generation != _generation)
                return;
            Clear();
        }
        fire();
    }

    private void Clear()
    {
        _generation++;
        if (_entry is not null)
            world.Agenda.Remove(_entry);
        _wait?.Dispose();
        _entry = null;
        _wait = null;
    }
}
