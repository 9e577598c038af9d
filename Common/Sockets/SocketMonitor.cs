using Microsoft.Extensions.Logging;

namespace Chorus.Common.Messaging;

/// <summary>
/// Watches the connections of one socket. Owned by the socket's thread; disposed before the socket. Made
/// before the socket binds or connects, so that nothing is missed.
/// </summary>
internal sealed class SocketMonitor : IDisposable
{
    // Those that say something: a connection came in, came to stand, cannot come to stand, or ended.
    private const SocketEventKind Watched =
        SocketEventKind.HandshakeSucceeded | SocketEventKind.Disconnected | SocketEventKind.HandshakeFailed |
        SocketEventKind.HandshakeFailedProtocol | SocketEventKind.HandshakeFailedAuthentication |
        SocketEventKind.AcceptFailed | SocketEventKind.BindFailed | SocketEventKind.Accepted |
        SocketEventKind.HandshakeFailedType | SocketEventKind.Forged | SocketEventKind.Oversized;

    // Where a name has several addresses, the next one is tried as soon as one refuses.
    private const SocketEventKind WatchedWithRefusals = Watched | SocketEventKind.ConnectRetried;

    private const int LookIntervalMs = 200;
    private const int KeyFaultCause = -1;

    private static long _made;

    private readonly ZmqSocket _watched;
    private readonly PairSocket _events;
    private readonly Queue<SocketEvent> _collected = new();
    private long _lookAtMs;
    private readonly LogThrottle _told = new();

    /// <summary>Starts to watch.</summary>
    public SocketMonitor(ZmqSocket watched)
        : this(watched, watchesRefusals: false)
    {
    }

    /// <summary>Starts to watch a socket that will be connected with one endpoint.</summary>
    /// <param name="watched">The socket.</param>
    /// <param name="watchesRefusals">Whether refused connections are watched too, as a host name needs.</param>
    internal SocketMonitor(ZmqSocket watched, bool watchesRefusals)
    {
        _watched = watched;
        string address = $"inproc://chorus-monitor-{Interlocked.Increment(ref _made)}";
        watched.Driver.Watch(address, (watchesRefusals ? WatchedWithRefusals : Watched) | SocketEventKind.Connected);
        // Without a limit: NetMQ's I/O thread would stop at it until the events are read.
        _events = new PairSocket(watched.Context);
        _events.Options.ReceiveHighWatermark = 0;
        _events.Connect(address);
        if (_events.Driver is ManagedSocket events)
            events.Watched = (ManagedSocket)watched.Driver;
        watched.Monitor = this;
    }

    /// <summary>Measures the connection that the socket has made. <see cref="LogNews"/> takes its samples.</summary>
    internal LinkGauge Gauge => field ??= new LinkGauge(this);

    /// <summary>The socket to wait for in a <see cref="Poller"/>.</summary>
    public ZmqSocket Socket => _events;

    /// <summary>Whether an attempt to connect has failed. Known only if those are watched, as for a name.</summary>
    internal bool WasRefused { get; private set; }

    /// <summary>The TCP connection that the socket has made; -1 without one.</summary>
    internal int Descriptor { get; private set; } = -1;

    /// <summary>Takes the next event.</summary>
    public bool TryReceive(out SocketEvent happened) => _collected.TryDequeue(out happened) || TryTake(out happened);

    /// <summary>
    /// Has the socket hear what was told, and keeps it. Whoever waits for events himself takes them himself, and soon.
    /// </summary>
    internal void Collect()
    {
        while (!_events.IsWaitedFor && TryTake(out SocketEvent happened))
            _collected.Enqueue(happened);
    }

    /// <summary>The socket left a connection that stood, of which the driver says nothing.</summary>
    internal void NoteLeft()
    {
        Descriptor = -1;
        _collected.Enqueue(new SocketEvent(SocketEventKind.Disconnected, 0));
    }

    private bool TryTake(out SocketEvent happened)
    {
        do
        {
            if (!_events.TryReceiveEvent(out happened))
                return false;
            if (happened.Kind == SocketEventKind.Connected)
            {
                Descriptor = happened.Value;
                continue;
            }
            if (happened.Kind == SocketEventKind.Disconnected)
                Descriptor = -1;
            if (happened.Kind == SocketEventKind.HandshakeSucceeded && _watched.Driver is ManagedSocket managed)
                Descriptor = managed.ConnectedDescriptor;
            _watched.Note(happened.Kind);
            WasRefused |= happened.Kind == SocketEventKind.ConnectRetried;
        }
        while (happened.Kind is SocketEventKind.ConnectRetried or SocketEventKind.Connected);
        return true;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        if (!_watched.IsDisposed)
            _watched.Driver.Watch(null, SocketEventKind.None);
        _watched.Monitor = null;
        _events.Dispose();
    }

    /// <summary>
    /// Logs what happened since the last look. Cheap to call often: it looks a few times a second only.
    /// A trouble that comes up again and again is told once in a while. For sockets that connect; of one that listens
    /// <c>ListenerWatch</c> tells.
    /// </summary>
    /// <param name="logger">Where to.</param>
    /// <param name="endpoint">The other side's address.</param>
    /// <param name="level">How important it is that a connection came to stand or broke.</param>
    internal void LogNews(ILogger logger, Endpoint endpoint, LogLevel level = LogLevel.Debug)
    {
        _watched.Tend();
        long nowMs = Environment.TickCount64;
        if (nowMs < _lookAtMs)
            return;
        _lookAtMs = nowMs + LookIntervalMs;
        if (_watched.TryTakeNameTrouble(out string trouble))
            MessagingLog.ConnectionTrouble(logger, trouble);
        while (TryReceive(out SocketEvent happened))
        {
            if (_watched.Diagnosis?.Fault is { } fault)
            {
                // A context that has this logger has logged the cause itself.
                if (_watched.Context.Logger != logger
                    && _told.Tell(KeyFaultCause, nowMs, $"{fault.Message}. {fault.Cure}") is { } told)
                    MessagingLog.ConnectionTrouble(logger, told);
            }
            else if (happened.IsTrouble)
            {
                string sentence = _watched.Context.Keys?.Objection(happened.Kind, endpoint) is { } objection
                    ? $"{objection.Message}. {objection.Cure}"
                    : happened.Sentence(endpoint);
                if (_told.Tell((int)happened.Kind, nowMs, sentence) is { } told)
                    MessagingLog.ConnectionTrouble(logger, told);
            }
            else if (logger.IsEnabled(level))
            {
                MessagingLog.ConnectionNews(logger, level, happened.Sentence(endpoint));
            }
        }
        Gauge.Sample();
    }
}
