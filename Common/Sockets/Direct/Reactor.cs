namespace Chorus.Common.Messaging;

/// <summary>Hears what happens on a descriptor.</summary>
internal interface IWatched
{
    /// <summary>Something has happened; perhaps to somebody who had the descriptor before.</summary>
    /// <param name="descriptor">On which.</param>
    /// <param name="events">What, as epoll says it.</param>
    /// <param name="by">Who has heard of it.</param>
    void Ready(int descriptor, uint events, Reactor by);
}

/// <summary>
/// Waits for the connections of any number of <see cref="DirectSocket"/>s with one system call, and has them move their
/// bytes. That of a <see cref="Poller"/> works while its owner waits there; all other sockets share one with a thread
/// of its own (<see cref="ReactorThread"/>).
/// </summary>
internal sealed class Reactor : IWatched, IDisposable
{
    private const int NewsMax = 128;

    private readonly Lock _gate = new();
    private readonly Lock _turn = new();
    private readonly List<DirectSocket> _sockets = [];
    private readonly int _waiter;
    private readonly int _alarm;
    private IWatched?[] _byDescriptor = new IWatched?[64];
    private long _awaySinceMs = Environment.TickCount64;
    private int _waitingThread;
    private bool _isDisposed;

    private readonly bool _isShared;

    /// <summary>Makes one that waits for nothing.</summary>
    /// <param name="isShared">Whether it lasts, and does not end with the last socket that leaves it.</param>
    internal Reactor(bool isShared = false)
    {
        _isShared = isShared;
        _waiter = LinuxSockets.OpenWaiter();
        _alarm = _waiter < 0 ? _waiter : LinuxSockets.OpenAlarm();
        if (_alarm < 0)
            throw ZmqException.Last("waiting for sockets", -_alarm);
        Watch(_alarm, this, 0, LinuxSockets.Readable);
    }

    /// <summary>When its owner was last seen here, in milliseconds of the system's uptime.</summary>
    internal long SeenAtMs => Volatile.Read(ref _awaySinceMs);

    /// <summary>Whether the last socket has left it.</summary>
    internal bool IsDisposed => Volatile.Read(ref _isDisposed);

    void IWatched.Ready(int descriptor, uint events, Reactor by) => LinuxSockets.Silence(_alarm);

    /// <summary>Begins, changes or ends waiting for a descriptor. Any thread.</summary>
    /// <returns>0, or an error below it: a connection that is not heard of is given up by its time limits.</returns>
    internal int Watch(int descriptor, IWatched who, uint before, uint events)
    {
        if (before == events || descriptor < 0)
            return 0;
        lock (_gate)
        {
            if (_isDisposed)
                return 0;
            if (descriptor >= _byDescriptor.Length)
                Array.Resize(ref _byDescriptor, Math.Max(descriptor + 1, _byDescriptor.Length * 2));
            _byDescriptor[descriptor] = events == 0 ? null : who;
            return LinuxSockets.Await(_waiter, descriptor, before, events);
        }
    }

    /// <summary>Takes a socket in, and looks after its times.</summary>
    internal void Add(DirectSocket socket)
    {
        lock (_gate)
            _sockets.Add(socket);
    }

    /// <summary>Lets a socket go. Not under a socket's lock, unless it is shared.</summary>
    internal void Remove(DirectSocket socket)
    {
        bool isLast;
        lock (_gate)
            isLast = _sockets.Remove(socket) && _sockets.Count == 0;
        if (isLast && !_isShared)
            Dispose();
    }

    /// <summary>Ends a wait that another thread is in. Any thread.</summary>
    internal void Wake()
    {
        // What was changed before is seen by whoever is about to wait, or he is seen here.
        Interlocked.MemoryBarrier();
        int waiting = Volatile.Read(ref _waitingThread);
        if (waiting == 0 || waiting == Environment.CurrentManagedThreadId)
            return;
        // Once it has ended, the alarm's descriptor may be that of a file.
        lock (_gate)
        {
            if (!_isDisposed)
                LinuxSockets.Ring(_alarm);
        }
    }

    /// <summary>The owner is back: nobody works here in its place from now on.</summary>
    internal void Enter()
    {
        lock (_turn)
            Volatile.Write(ref _awaySinceMs, long.MaxValue);
        // Before it looks what is there: what comes behind its look wakes it.
        Interlocked.Exchange(ref _waitingThread, Environment.CurrentManagedThreadId);
    }

    /// <summary>The owner goes to its work.</summary>
    internal void Leave()
    {
        Volatile.Write(ref _waitingThread, 0);
        Volatile.Write(ref _awaySinceMs, Environment.TickCount64);
    }

    /// <summary>The owner is at its work, and looks whether something has happened.</summary>
    internal void Look()
    {
        Turn(0);
        Leave();
    }

    /// <summary>Works in the place of an owner that has been away for long.</summary>
    internal void StandIn(long nowMs, long absentMs)
    {
        lock (_turn)
        {
            if (!_isDisposed && nowMs - SeenAtMs >= absentMs && SeenAtMs != long.MaxValue)
                Turn(0);
        }
    }

    /// <summary>Waits, moves bytes, and does what is due.</summary>
    /// <param name="micros">How long at most; -1 is for ever.</param>
    /// <returns>How much has happened; negative where a system signal came in between.</returns>
    internal int Turn(long micros)
    {
        if (micros != 0)
            micros = Math.Min(micros < 0 ? long.MaxValue : micros, MicrosUntilDue());
        Span<(int Descriptor, uint Events)> news = stackalloc (int, uint)[NewsMax];
        int count = LinuxSockets.Wait(_waiter, news, micros == long.MaxValue ? -1 : micros);
        if (count < 0 && count != -Errno.Interrupted)
            throw ZmqException.Last("waiting for sockets", -count);
        IWatched?[] watched = Volatile.Read(ref _byDescriptor);
        for (int i = 0; i < count; i++)
        {
            (int descriptor, uint events) = news[i];
            if (descriptor < watched.Length)
                watched[descriptor]?.Ready(descriptor, events, this);
        }

        Tend();
        return count;
    }

    public void Dispose()
    {
        ReactorThread.Remove(this);
        lock (_turn)
        {
            lock (_gate)
            {
                if (_isDisposed)
                    return;
                _isDisposed = true;
                LinuxSockets.Close(_waiter);
                LinuxSockets.Close(_alarm);
            }
        }
    }

    private long MicrosUntilDue()
    {
        long dueMs = long.MaxValue;
        lock (_gate)
        {
            foreach (DirectSocket socket in _sockets)
                dueMs = Math.Min(dueMs, socket.DueMs);
        }

        return dueMs == long.MaxValue ? long.MaxValue : Math.Max(0, dueMs - Environment.TickCount64) * 1_000;
    }

    private void Tend()
    {
        long nowMs = Environment.TickCount64;
        while (FindDue(nowMs) is { } socket)
            socket.Tend(nowMs);
    }

    private DirectSocket? FindDue(long nowMs)
    {
        lock (_gate)
        {
            foreach (DirectSocket socket in _sockets)
            {
                if (socket.DueMs <= nowMs)
                    return socket;
            }
        }

        return null;
    }
}
