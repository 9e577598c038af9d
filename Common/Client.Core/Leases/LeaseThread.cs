namespace Chorus.Common.Client;

/// <summary>The <see cref="LeaseScheduler"/> in real time: one thread for the process, started at its first use.
/// </summary>
internal sealed class LeaseThread : LeaseScheduler
{
    private const double WaitMsMax = 60_000;

    private readonly object _gate = new();
    private readonly Queue<Action> _posted = new();
    private readonly SortedSet<Alarm> _alarms = new(Comparer<Alarm>.Create(
        static (one, other) => (one.Due, one.Number).CompareTo((other.Due, other.Number))));
    private readonly CancellationThreads _cancellations;
    private readonly long _startTimestamp;
    private long _alarmsMade;
    private bool _isStarted;

    private LeaseThread()
    {
        _cancellations = new CancellationThreads(this);
        _startTimestamp = GetTimestamp();
    }

    public static LeaseThread Shared { get; } = new();

    private TimeSpan Now => GetElapsedTime(_startTimestamp);

    /// <inheritdoc/>
    public override void Post(Action action)
    {
        lock (_gate)
        {
            _posted.Enqueue(action);
            Wake();
        }
    }

    /// <inheritdoc/>
    public override void Cancel(CancellationTokenSource source) => _cancellations.Cancel(source);

    /// <summary>Makes a timer that fires once each time it is set; the period is ignored.</summary>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var alarm = new Alarm(this, Interlocked.Increment(ref _alarmsMade), () => callback(state));
        alarm.Change(dueTime, period);
        return alarm;
    }

    // Under _gate.
    private void Wake()
    {
        if (!_isStarted)
            new Thread(Run) { IsBackground = true, Name = "chorus-leases" }.UnsafeStart();
        _isStarted = true;
        Monitor.Pulse(_gate);
    }

    private void Run()
    {
        while (true)
            Execute(TakeNext());
    }

    private Action TakeNext()
    {
        lock (_gate)
        {
            while (true)
            {
                // Timers go first, so that a backlog of responses cannot postpone the loss of a lease.
                Alarm? first = _alarms.Min;
                double waitMs = first is null ? WaitMsMax : (first.Due - Now).TotalMilliseconds;
                if (first is not null && waitMs <= 0)
                {
                    _alarms.Remove(first);
                    return first.Fire;
                }
                if (_posted.TryDequeue(out Action? action))
                    return action;
                Monitor.Wait(_gate, (int)Math.Ceiling(Math.Min(waitMs, WaitMsMax)));
            }
        }
    }

    private sealed class Alarm(LeaseThread owner, long number, Action fire) : ITimer
    {
        private bool _isDisposed;

        public long Number => number;

        public Action Fire => fire;

        public TimeSpan Due { get; private set; }

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (owner._gate)
            {
                if (_isDisposed)
                    return false;
                owner._alarms.Remove(this);
                if (dueTime == Timeout.InfiniteTimeSpan)
                    return true;
                Due = owner.Now + dueTime;
                owner._alarms.Add(this);
                if (owner._alarms.Min == this)
                    owner.Wake();
                return true;
            }
        }

        public void Dispose()
        {
            lock (owner._gate)
            {
                _isDisposed = true;
                owner._alarms.Remove(this);
            }
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
