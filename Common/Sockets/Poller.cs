using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Chorus.Common.Messaging;

/// <summary>
/// Waits until one of several sockets can be read, or a <see cref="Wakeup"/> was signalled. Owned by the
/// thread that owns the sockets; waiting allocates nothing.
/// </summary>
/// <remarks>
/// What a round costs depends on the sockets where something happened, not on how many there are: NetMQ has a
/// descriptor for each socket that becomes readable when there is something to look at, and a socket that was found
/// empty is not looked at again before (<see cref="ZmqSocket.IsQuiet"/>). Sockets without a library move their bytes
/// in here: then epoll waits for everything.
/// </remarks>
internal sealed unsafe partial class Poller : IWatched
{
    private const long NanosPerMicro = 1_000;

    private readonly List<object> _sources = [];

    // The same sources, null for a wake-up: a cast for each of them in every wait would cost more than the look.
    private readonly List<ZmqSocket?> _sockets = [];
    private PollItem[] _items = new PollItem[8];
    private bool[] _ready = new bool[8];

    // Waits instead of ppoll, as long as there are sockets that need it.
    private Reactor? _reactor;

    /// <summary>
    /// Shortens a wait to this length if bytes may have arrived that complete no message, so that the owner can limit
    /// them. A library does not report those, so with one every wait is shortened.
    /// </summary>
    internal long TrafficMicros { get; init; } = long.MaxValue;

    /// <summary>Adds a socket. At most once each, and to one poller only.</summary>
    public void Add(ZmqSocket socket)
    {
        if (socket.Direct is { } direct)
            direct.MoveTo(FindReactor() ?? OpenReactor());
        Add(socket, socket.Descriptor);
        socket.IsWaitedFor = true;
    }

    /// <summary>Adds a wake-up, which <see cref="Wait"/> does not clear.</summary>
    public void Add(Wakeup wakeup) => Add(wakeup, wakeup.Descriptor);

    /// <summary>Takes a socket or wake-up out, before it is disposed.</summary>
    public void Remove(object source)
    {
        int at = _sources.IndexOf(source);
        if (at < 0)
            return;
        _sources.RemoveAt(at);
        _sockets.RemoveAt(at);
        FindReactor()?.Watch(_items[at].Descriptor, this, LinuxSockets.Readable, 0);
        int behind = _sources.Count - at;
        Array.Copy(_items, at + 1, _items, at, behind);
        Array.Copy(_ready, at + 1, _ready, at, behind);
        if (source is not ZmqSocket socket)
            return;
        socket.IsWaitedFor = false;
        if (socket is { IsDisposed: false, Direct: { } direct })
            direct.MoveTo(null);
    }

    /// <summary>Waits.</summary>
    /// <param name="timeoutMs">0 only looks; -1 waits for ever.</param>
    /// <returns>How many are ready; 0 when the time passed or a system signal came in between.</returns>
    public int Wait(int timeoutMs) => WaitMicros(timeoutMs < 0 ? -1 : timeoutMs * 1_000L);

    /// <summary>Waits.</summary>
    /// <param name="timeoutMicros">
    /// In microseconds; whole milliseconds where the system knows no finer. 0 only looks; -1 waits for ever.
    /// </param>
    /// <returns>How many are ready; 0 when the time passed or a system signal came in between.</returns>
    public int WaitMicros(long timeoutMicros)
    {
        long start = timeoutMicros > 0 ? Stopwatch.GetTimestamp() : 0;
        Reactor? reactor = FindReactor();
        if (reactor is null)
            timeoutMicros = Math.Min(timeoutMicros, TrafficMicros);
        long left = timeoutMicros;
        reactor?.Enter();
        int ready = WaitMicros(timeoutMicros, start, left);
        reactor?.Leave();
        return ready;
    }

    private int WaitMicros(long timeoutMicros, long start, long left)
    {
        while (true)
        {
            long tendMicros = Tend();
            int ready = LookWhereNewsMayBe();
            int signalled = Poll(ready > 0 ? 0 : left < 0 ? tendMicros : Math.Min(left, tendMicros));
            if (signalled > 0)
                ready += TakeSignals();
            if (ready > 0 || signalled < 0 || left == 0)
                return ready;
            // What was signalled was no message: a connection that came or went.
            if (timeoutMicros <= 0)
                continue;
            if (signalled > 0)
                timeoutMicros = Math.Min(timeoutMicros, TrafficMicros);
            left = timeoutMicros - (long)Stopwatch.GetElapsedTime(start).TotalMicroseconds;
            if (left <= 0)
                return 0;
        }
    }

    /// <summary>Adds every socket and wake-up that the last <see cref="Wait"/> found ready.</summary>
    public void AddReadyTo(ICollection<object> sources)
    {
        for (int i = 0; i < _sources.Count; i++)
        {
            if (_ready[i])
                sources.Add(_sources[i]);
        }
    }

    /// <summary>Whether the last <see cref="Wait"/> found this socket or wake-up ready.</summary>
    public bool IsReady(object source)
    {
        int at = _sources.IndexOf(source);
        return at >= 0 && _ready[at];
    }

    private void Add(object source, int descriptor)
    {
        if (_sources.Contains(source))
            throw new InvalidOperationException("a socket is added to a poller once");
        int at = _sources.Count;
        if (at == _items.Length)
        {
            Array.Resize(ref _items, at * 2);
            Array.Resize(ref _ready, at * 2);
        }
        _items[at] = new PollItem { Descriptor = descriptor, Events = PollItem.In };
        _ready[at] = false;
        _sources.Add(source);
        _sockets.Add(source as ZmqSocket);
        if (descriptor >= 0)
            FindReactor()?.Watch(descriptor, this, 0, LinuxSockets.Readable);
    }

    void IWatched.Ready(int descriptor, uint events, Reactor by)
    {
        for (int i = 0; i < _sources.Count; i++)
        {
            if (_items[i].Descriptor == descriptor)
                _items[i].Ready = PollItem.In;
        }
    }

    // It ends with the last socket that needs it.
    private Reactor? FindReactor() => _reactor is { IsDisposed: true } ? _reactor = null : _reactor;

    private Reactor OpenReactor()
    {
        Reactor reactor = _reactor = new Reactor();
        for (int i = 0; i < _sources.Count; i++)
            reactor.Watch(_items[i].Descriptor, this, 0, LinuxSockets.Readable);
        ReactorThread.Add(reactor);
        return reactor;
    }

    /// <summary>Looks after connections to names.</summary>
    /// <returns>In how many microseconds that is due again; <see cref="long.MaxValue"/> where nothing is.</returns>
    private long Tend()
    {
        long atMs = long.MaxValue;
        foreach (ZmqSocket? socket in _sockets)
        {
            if (socket is not { TendAtMs: < long.MaxValue })
                continue;
            socket.Tend();
            atMs = Math.Min(atMs, socket.TendAtMs);
        }
        return atMs == long.MaxValue ? atMs : Math.Max(0, atMs - Environment.TickCount64) * 1_000;
    }

    /// <summary>Asks the sockets whose descriptors say nothing of what they hold.</summary>
    private int LookWhereNewsMayBe()
    {
        int ready = 0;
        for (int i = 0; i < _sources.Count; i++)
        {
            _ready[i] = _sockets[i] is { IsQuiet: false } socket && socket.HasMessage();
            if (_ready[i])
                ready++;
        }
        return ready;
    }

    private int TakeSignals()
    {
        int ready = 0;
        for (int i = 0; i < _sources.Count; i++)
        {
            bool isSignalled = _items[i].Ready != 0 || _items[i].Descriptor < 0;
            if (!isSignalled || _ready[i])
                continue;
            _ready[i] = _sockets[i] is not { } socket || socket.HasMessage();
            if (_ready[i])
                ready++;
        }
        return ready;
    }

    /// <param name="micros">How long to wait; <see cref="long.MaxValue"/> is for ever.</param>
    /// <returns>How many descriptors are readable; -1 when a system signal came in between.</returns>
    private int Poll(long micros)
    {
        if (_reactor is not null)
        {
            for (int i = 0; i < _sources.Count; i++)
                _items[i].Ready = 0;
            return _reactor.Turn(micros == long.MaxValue ? -1 : micros);
        }

        if (micros == long.MaxValue)
            micros = -1;
        if (OperatingSystem.IsWindows())
            return WinSock.Poll(_items.AsSpan(0, _sources.Count), WholeMs(micros));
        fixed (PollItem* items = _items)
        {
            int ready;
            if (OperatingSystem.IsLinux())
            {
                var time = new TimeSpec
                {
                    Seconds = (nint)(micros / 1_000_000),
                    Nanoseconds = (nint)(micros % 1_000_000 * NanosPerMicro),
                };
                ready = PPoll(items, (nuint)_sources.Count, micros < 0 ? null : &time, null);
            }
            else
            {
                ready = Poll(items, (nuint)_sources.Count, WholeMs(micros));
            }
            if (ready >= 0)
                return ready;
            int errno = Marshal.GetLastPInvokeError();
            return errno == Errno.Interrupted ? -1 : throw ZmqException.Last("waiting for sockets", errno);
        }
    }

    private static int WholeMs(long micros) => micros < 0 ? -1 : (int)Math.Min(int.MaxValue, (micros + 999) / 1000);

    private struct TimeSpec
    {
        internal nint Seconds;
        internal nint Nanoseconds;
    }

    [LibraryImport("libc", EntryPoint = "ppoll", SetLastError = true)]
    private static partial int PPoll(PollItem* items, nuint count, TimeSpec* timeout, void* signals);

    [LibraryImport("libc", EntryPoint = "poll", SetLastError = true)]
    private static partial int Poll(PollItem* items, nuint count, int timeoutMs);
}

/// <summary>struct pollfd of the C library.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct PollItem
{
    internal const short In = 1;

    internal int Descriptor;
    internal short Events;
    internal short Ready;
}
