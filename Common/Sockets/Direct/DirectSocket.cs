using System.Globalization;
using System.Net;

namespace Chorus.Common.Messaging;

/// <summary>
/// A socket that speaks ZeroMQ's protocol itself, over TCP connections that never wait. What is sent is written at once
/// by the thread that sends it; what comes is read by whoever waits in the <see cref="Poller"/> that holds the socket,
/// or else by <see cref="ReactorThread"/>. Linux only. In a context with keys, every connection speaks CURVE, and
/// another thread seals and writes what exceeds the <see cref="CipherBudget"/>.
/// </summary>
internal sealed class DirectSocket : ISocketDriver, IConnectionGauge
{
    // How often a call that waits looks whether its context was closed.
    private const int WaitStepMs = 100;

    // An owner who asks again and again without waiting in his poller hears of news after so long.
    private const int LookIntervalMs = 5;

    private const int TendIntervalMs = 10;

    private readonly ZmqContext _context;
    private readonly SocketType _type;
    private readonly List<ZmtpConnection> _wires = [];
    private readonly List<Listener> _listeners = [];
    private readonly Dictionary<int, ZmtpConnection> _accepted = [];
    private readonly RequestReplyState _dialogue = new();
    private readonly Incoming _incoming;
    private readonly Outgoing _outgoing;
    private byte[] _identity = [];
    private EventQueue? _told;
    private EventQueue? _heard;
    private long _dueMs = long.MaxValue;
    private long _lingersUntilMs = long.MaxValue;
    private bool _isPolled;
    private int _waiting;

    /// <summary>Makes a socket without connections.</summary>
    internal DirectSocket(ZmqContext context, SocketType type)
    {
        (_context, _type) = (context, type);
        _incoming = new Incoming(type, Settings, _dialogue);
        _outgoing = new Outgoing(type, Settings, _wires, _incoming, _dialogue);
        Reactor = ReactorThread.Shared;
        Reactor.Add(this);
    }

    /// <summary>Guards all that belongs to the socket.</summary>
    internal object Gate { get; } = new();

    /// <summary>Whether a descriptor is one of the last of the process. Connections are then accepted slowly.</summary>
    internal Func<nint, bool>? IsScarce { get; set; }

    internal ZmqContext Context => _context;

    /// <summary>The context's keys, from the first bind or connect on; null if it has none.</summary>
    internal Keyring? Keys { get; private set; }

    /// <summary>The pair with which it listens; null without keys.</summary>
    internal CurveKeyPair? ServerPair { get; private set; }

    /// <summary>Which of the keyring's server keys the next connection expects.</summary>
    internal int ServerKeyTurn { get; set; }

    /// <inheritdoc cref="SocketOptions.Door"/>
    internal PortKind Door { get; set; }

    internal CipherBudget Budget { get; } = new();

    /// <summary>Its options.</summary>
    internal SocketSettings Settings { get; } = new();

    /// <summary>Waits for its connections.</summary>
    internal Reactor Reactor { get; private set; }

    /// <summary>When <see cref="Tend"/> wants to be called.</summary>
    internal long DueMs => Volatile.Read(ref _dueMs);

    /// <summary>What it tells the other side of itself.</summary>
    internal byte[] Metadata => FrameFormat.Metadata(TypeName, IdentityToTell);

    /// <summary>The protocol's name of the type.</summary>
    private ReadOnlySpan<byte> TypeName => _type switch
    {
        SocketType.Pair => "PAIR"u8,
        SocketType.Publisher => "PUB"u8,
        SocketType.Subscriber => "SUB"u8,
        SocketType.Request => "REQ"u8,
        SocketType.Reply => "REP"u8,
        SocketType.Dealer => "DEALER"u8,
        SocketType.Router => "ROUTER"u8,
        _ => "XPUB"u8,
    };

    /// <summary>The name under which the other side may know it.</summary>
    private ReadOnlySpan<byte> IdentityToTell =>
        _type is SocketType.Request or SocketType.Dealer or SocketType.Router ? _identity : default;

    // It is the poller's.
    public int Descriptor => -1;

    // Without the lock, because every wait asks every socket. Another thread that adds a message wakes the reactor
    // afterwards, and only the owner takes one.
    public bool HasMessage => _heard is { } events ? !events.IsEmpty : _incoming.HasMessage;

    public string LastEndpoint { get; private set; } = "";

    public void Set(SocketOption option, long value)
    {
        lock (Gate)
            Settings.Set(option, value);
    }

    public void Set(SocketOption option, ReadOnlySpan<byte> value)
    {
        lock (Gate)
        {
            switch (option)
            {
                case SocketOption.Identity when value.Length is > 0 and <= byte.MaxValue && value[0] != 0:
                    _identity = value.ToArray();
                    break;
                case SocketOption.Subscribe when _type == SocketType.Subscriber:
                    if (_incoming.Want(value))
                        TellPublishers(1, value);
                    break;
                case SocketOption.Unsubscribe when _type == SocketType.Subscriber:
                    if (_incoming.Unwant(value))
                        TellPublishers(0, value);
                    break;
                default:
                    throw ZmqException.Last($"setting the socket option {option}", Errno.Invalid);
            }
        }
    }

    public int Bind(string address)
    {
        if (UseKeys() is { } keys && ServerPair is null)
        {
            KeyGate gate = _context.Guard(keys);
            ServerPair = CurveKeyPair.Of(keys.ReadServerSecret());
            gate.Add(this);
        }

        if (ManagedSocket.Numeric(address) is not { } numbers)
            return Errno.NoDevice;
        IPEndPoint at = Parse(numbers);
        int descriptor = LinuxSockets.Open(at.AddressFamily);
        if (descriptor < 0)
            return -descriptor;
        int port = LinuxSockets.Listen(descriptor, at, Settings.Backlog);
        if (port < 0)
        {
            LinuxSockets.Close(descriptor);
            return -port;
        }

        lock (Gate)
        {
            LastEndpoint = $"tcp://{new IPEndPoint(at.Address, port)}";
            Listener listener = new(this, LastEndpoint, descriptor);
            _listeners.Add(listener);
            listener.Begin();
        }

        return 0;
    }

    public void Unbind(string address)
    {
        lock (Gate)
        {
            if (_listeners.Find(one => one.Address == address) is not { } listener)
                throw ZmqException.Last($"closing {address}", Errno.Invalid);
            listener.Close();
            _listeners.Remove(listener);
            Close(wire => wire.Target is null && wire.Address == address);
        }
    }

    public void Connect(string address)
    {
        if (EventQueue.Take(address) is { } events)
        {
            _heard = events;
            events.Waiting = Reactor;
            return;
        }

        UseKeys();
        lock (Gate)
        {
            ZmtpConnection wire = new(this, address, Parse(address));
            Add(wire);
            wire.Connect();
        }
    }

    public void Disconnect(string address)
    {
        lock (Gate)
        {
            if (_wires.Find(one => one.Target is not null && one.Address == address) is not { } wire)
                throw ZmqException.Last($"leaving {address}", Errno.Invalid);
            Close(one => one == wire);
        }
    }

    public bool Receive(ZmqMessage message, bool waits)
    {
        long untilMs = UntilMs(waits, Settings.ReceiveTimeoutMs);
        bool hasLooked = false;
        while (true)
        {
            lock (Gate)
            {
                if (_incoming.TryTake(message))
                    return true;
            }

            if (waits)
            {
                if (!Await(untilMs, () => _incoming.HasMessage))
                    return false;
            }
            else if (!hasLooked && _isPolled && Environment.TickCount64 - Reactor.SeenAtMs >= LookIntervalMs)
            {
                hasLooked = true;
                Reactor.Look();
            }
            else
            {
                return false;
            }
        }
    }

    public bool Send(ReadOnlySpan<byte> frame, bool more, bool waits)
    {
        long untilMs = UntilMs(waits, Settings.SendTimeoutMs);
        while (true)
        {
            lock (Gate)
            {
                SendOutcome outcome = _outgoing.Send(frame, more);
                if (outcome != SendOutcome.Full)
                    return outcome == SendOutcome.Sent;
            }

            if (!waits || !Await(untilMs, () => _wires.Exists(wire => wire.TakesMessages && !wire.IsFull)))
                return false;
        }
    }

    public void Watch(string? address, SocketEventKind events)
    {
        lock (Gate)
            _told = address is null ? null : EventQueue.Open(address, events);
    }

    public bool ReceiveEvent(out SocketEvent happened)
    {
        happened = default;
        return _heard is { } events && events.TryTake(out happened);
    }

    ulong IConnectionGauge.Identify(int descriptor)
    {
        lock (Gate)
            return _accepted.TryGetValue(descriptor, out ZmtpConnection? wire) ? wire.Number : 0;
    }

    bool IConnectionGauge.TryMeasure(int descriptor, out long received, out long acknowledged)
    {
        lock (Gate)
        {
            bool isThere = _accepted.TryGetValue(descriptor, out ZmtpConnection? wire);
            (received, acknowledged) = isThere ? (wire!.BytesRead, wire.BytesWritten) : (0, 0);
            return isThere;
        }
    }

    // Whole frames that are still being opened are no part of an unfinished message.
    long IConnectionGauge.Unread(int descriptor)
    {
        lock (Gate)
            return _accepted.TryGetValue(descriptor, out ZmtpConnection? wire) ? wire.UnopenedBytes : 0;
    }

    void IConnectionGauge.End(int descriptor)
    {
        lock (Gate)
        {
            if (!_accepted.TryGetValue(descriptor, out ZmtpConnection? wire))
                return;
            TcpConnection.End(descriptor);
            wire.Displace();
        }
    }

    /// <summary>Closes the connections whose keys are no longer trusted. Any thread.</summary>
    /// <returns>The key of each.</returns>
    internal List<TrustedKey> CloseRevoked()
    {
        lock (Gate)
        {
            List<ZmtpConnection> revoked = _wires.FindAll(static wire => wire.Inlet.Caller is { IsTrusted: false });
            foreach (ZmtpConnection wire in revoked)
            {
                // What the system still holds for that peer must not reach it either.
                TcpConnection.End(wire.Inlet.Descriptor);
                wire.Displace();
                _context.Counters.CountCut();
            }

            WakeOwner();
            return revoked.ConvertAll(static wire => wire.Inlet.Caller!);
        }
    }

    /// <summary>Has the reactor of a poller wait for the connections; null: the one that all others share.</summary>
    internal void MoveTo(Reactor? poller)
    {
        Reactor from = Reactor;
        Reactor to = poller ?? ReactorThread.Shared;
        lock (Gate)
        {
            foreach (ZmtpConnection wire in _wires)
                wire.Move(from, to);
            foreach (Listener listener in _listeners)
                listener.Move(from, to);
            to.Add(this);
            (Reactor, _isPolled) = (to, poller is not null);
            if (_heard is { } events)
                events.Waiting = to;
        }

        if (from != to)
            from.Remove(this);
        to.Wake();
    }

    /// <summary>Does what is due: greetings that take too long, pings, connections to make again.</summary>
    internal void Tend(long nowMs)
    {
        lock (Gate)
        {
            Volatile.Write(ref _dueMs, long.MaxValue);
            long dueMs = _lingersUntilMs;
            foreach (Listener listener in _listeners)
            {
                if (nowMs >= listener.ResumeAtMs)
                    listener.Begin();
                dueMs = Math.Min(dueMs, listener.ResumeAtMs);
            }

            // The last one takes the place of one that ends.
            for (int i = _wires.Count - 1; i >= 0; i--)
                dueMs = Math.Min(dueMs, _wires[i].Tend(nowMs));
            if (_lingersUntilMs != long.MaxValue && (nowMs >= _lingersUntilMs || !HasUnsent))
            {
                Close(static _ => true);
                Retire();
                return;
            }

            // Of very many connections one is always due.
            long soonestMs = nowMs + TendIntervalMs + (_wires.Count / 100);
            TendAt(_lingersUntilMs == long.MaxValue ? Math.Max(dueMs, soonestMs) : soonestMs);
            WakeWaiting(Reactor);
        }
    }

    /// <summary>Wants <see cref="Tend"/> to be called then, or sooner.</summary>
    internal void TendAt(long atMs)
    {
        if (atMs >= DueMs)
            return;
        Volatile.Write(ref _dueMs, atMs);
        Reactor.Wake();
    }

    /// <summary>Has those look again who wait in a call.</summary>
    /// <param name="by">Who has heard of the news; another one may wait for the socket by now.</param>
    internal void WakeWaiting(Reactor by)
    {
        if (_waiting > 0)
            Monitor.PulseAll(Gate);
        if (!ReferenceEquals(by, Reactor))
            Reactor.Wake();
    }

    /// <summary>The same, for a thread that belongs to no reactor.</summary>
    internal void WakeOwner()
    {
        if (_waiting > 0)
            Monitor.PulseAll(Gate);
        if (_isPolled)
            Reactor.Wake();
    }

    /// <summary>Tells the monitor.</summary>
    internal void Tell(SocketEventKind kind, int value, string? peer = null) =>
        _told?.Add(new SocketEvent(kind, value) { Peer = peer });

    /// <summary>A connection came in.</summary>
    internal void Accept(string address, int descriptor)
    {
        Tell(SocketEventKind.Accepted, descriptor);
        ZmtpConnection wire = new(this, address, target: null);
        _accepted[descriptor] = wire;
        Add(wire);
        wire.Accept(descriptor);
    }

    /// <summary>Whether this type and that of the other side have something to say to each other.</summary>
    internal bool Understands(ReadOnlySpan<byte> type) => _type switch
    {
        SocketType.Pair => type.SequenceEqual("PAIR"u8),
        SocketType.Publisher or SocketType.XPublisher => type.SequenceEqual("SUB"u8) || type.SequenceEqual("XSUB"u8),
        SocketType.Subscriber => type.SequenceEqual("PUB"u8) || type.SequenceEqual("XPUB"u8),
        SocketType.Request => type.SequenceEqual("REP"u8) || type.SequenceEqual("ROUTER"u8),
        SocketType.Reply => type.SequenceEqual("REQ"u8) || type.SequenceEqual("DEALER"u8),
        SocketType.Dealer => type.SequenceEqual("REP"u8) || type.SequenceEqual("DEALER"u8)
            || type.SequenceEqual("ROUTER"u8),
        _ => type.SequenceEqual("REQ"u8) || type.SequenceEqual("DEALER"u8) || type.SequenceEqual("ROUTER"u8),
    };

    /// <summary>The other side has greeted.</summary>
    /// <returns>False when there is no place for it.</returns>
    internal bool TryJoin(ZmtpConnection wire, ReadOnlySpan<byte> identity)
    {
        if (_type == SocketType.Pair && _wires.Exists(other => other != wire && other.Stands))
            return false;
        if (_type == SocketType.Router && !_outgoing.TryName(wire, identity))
            return false;
        Tell(SocketEventKind.HandshakeSucceeded, wire.Inlet.Descriptor);
        foreach (byte[] topic in _incoming.Wanted)
            Subscribe(wire, 1, topic);
        return true;
    }

    /// <summary>Whole messages have come.</summary>
    internal void Heard(ZmtpConnection wire) => _incoming.Heard(wire.Inlet);

    /// <summary>Somebody has subscribed by a command, as ZMTP 3.1 does.</summary>
    internal void Subscribed(ZmtpConnection wire, ReadOnlySpan<byte> topic, bool isAdded)
    {
        if (_type is SocketType.Publisher or SocketType.XPublisher)
            _incoming.Subscribed(wire, topic, isAdded);
    }

    /// <summary>A connection that stood has ended.</summary>
    internal void Left(ZmtpConnection wire)
    {
        _incoming.Left(wire);
        if (_type == SocketType.Router)
            _outgoing.Left(wire);
    }

    /// <summary>Forgets a connection that has ended for good.</summary>
    internal void Remove(ZmtpConnection wire)
    {
        int descriptor = wire.Inlet.Descriptor;
        if (_accepted.TryGetValue(descriptor, out ZmtpConnection? accepted) && accepted == wire)
            _accepted.Remove(descriptor);
        ZmtpConnection last = _wires[^1];
        _wires[wire.Place] = last;
        last.Place = wire.Place;
        _wires.RemoveAt(_wires.Count - 1);
    }

    /// <summary>Closes everything; what waits to be sent may go on for as long as the socket lingers.</summary>
    public void Dispose()
    {
        lock (Gate)
        {
            _told = null;
            _listeners.ForEach(static listener => listener.Close());
            _listeners.Clear();
            _incoming.Release();
            bool lingers = Settings.LingerMs != 0 && HasUnsent;
            if (!lingers)
                Close(static _ => true);
            else if (Settings.LingerMs < 0)
                _lingersUntilMs = long.MaxValue - 1;
            else
                _lingersUntilMs = Environment.TickCount64 + Settings.LingerMs;
        }

        if (_lingersUntilMs == long.MaxValue)
        {
            Retire();
            return;
        }

        if (_isPolled)
            MoveTo(null);
        TendAt(Environment.TickCount64 + TendIntervalMs);
    }

    private bool HasUnsent => _wires.Exists(static wire => wire.HasUnsent);

    // Its last connection has ended.
    private void Retire()
    {
        _context.Gate?.Remove(this);
        Reactor.Remove(this);
    }

    private Keyring? UseKeys()
    {
        if (_context.Keys is null)
            return null;
        Libsodium.Require();
        WorkQueue.Handshakes.Start();
        WorkQueue.Ciphers.Start();
        return Keys = _context.Keys;
    }

    private void Close(Predicate<ZmtpConnection> which)
    {
        for (int i = _wires.Count - 1; i >= 0; i--)
        {
            ZmtpConnection wire = _wires[i];
            if (!which(wire))
                continue;
            wire.Close();
            Remove(wire);
        }
    }

    private void Add(ZmtpConnection wire)
    {
        wire.Place = _wires.Count;
        _wires.Add(wire);
    }

    private void TellPublishers(byte what, ReadOnlySpan<byte> topic)
    {
        foreach (ZmtpConnection wire in _wires)
        {
            if (wire.Stands)
                Subscribe(wire, what, topic);
        }
    }

    private static void Subscribe(ZmtpConnection wire, byte what, ReadOnlySpan<byte> topic)
    {
        byte[] frame = new byte[FrameFormat.HeaderBytesMax + 1 + topic.Length];
        int header = FrameFormat.WriteHeader(frame, 0, 1 + topic.Length);
        frame[header] = what;
        topic.CopyTo(frame.AsSpan(header + 1));
        wire.Send(frame.AsSpan(0, header + 1 + topic.Length));
    }

    private static IPEndPoint Parse(string address)
    {
        string text = address["tcp://".Length..];
        int colon = text.LastIndexOf(':');
        string port = text[(colon + 1)..];
        return new IPEndPoint(
            text[..colon] == "*" ? IPAddress.Any : IPAddress.Parse(text[..colon]),
            port == "*" ? 0 : int.Parse(port, NumberStyles.None, CultureInfo.InvariantCulture));
    }

    private static long UntilMs(bool waits, long timeoutMs) =>
        !waits ? 0 : timeoutMs < 0 ? long.MaxValue : Environment.TickCount64 + timeoutMs;

    // False when the time is over.
    private bool Await(long untilMs, Func<bool> isThere)
    {
        if (_context.IsDisposed)
            throw ZmqException.Last("waiting", Errno.Terminated);
        long leftMs = Math.Min(untilMs - Environment.TickCount64, WaitStepMs);
        if (leftMs <= 0)
            return false;
        if (_isPolled)
        {
            Reactor.Enter();
            bool isDone;
            lock (Gate)
                isDone = isThere();
            Reactor.Turn(isDone ? 0 : leftMs * 1_000);
            Reactor.Leave();
            return true;
        }

        lock (Gate)
        {
            _waiting++;
            if (!isThere())
                Monitor.Wait(Gate, (int)leftMs);
            _waiting--;
        }

        return true;
    }
}
