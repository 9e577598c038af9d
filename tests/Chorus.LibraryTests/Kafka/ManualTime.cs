namespace Chorus.Tests.Kafka;

/// <summary>A clock that only a test advances. Its timers fire once.</summary>
internal sealed class ManualTime : TimeProvider
{
    private readonly List<ManualTimer> _timers = [];
    private long _ticks = TimeSpan.TicksPerHour;

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override long GetTimestamp() => _ticks;

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new ManualTimer(this, _ticks + dueTime.Ticks, () => callback(state));
        _timers.Add(timer);
        return timer;
    }

    public void Advance(TimeSpan time)
    {
        _ticks += time.Ticks;
        while (_timers.Find(timer => timer.DueTicks <= _ticks) is { } due)
        {
            due.Dispose();
            due.Fire();
        }
    }

    private sealed record ManualTimer(ManualTime Time, long DueTicks, Action Fire) : ITimer
    {
        public bool Change(TimeSpan dueTime, TimeSpan period) => throw new NotSupportedException();

        public void Dispose() => Time._timers.Remove(this);

        public ValueTask DisposeAsync()
        {
            Dispose();
            return default;
        }
    }
}
