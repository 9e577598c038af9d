namespace Chorus.Common.Messaging;

/// <summary>
/// A ZeroMQ socket. Owned by one thread: every call, the disposal too, comes from it. The Try methods never
/// block.
/// </summary>
internal abstract class ZmqSocket : IDisposable
{
    /// <summary>Longer than a slow round trip, but so short that TCP's retries do not back off far.</summary>
    internal const int ConnectTimeoutMs = 4_000;

    /// <summary>With CURVE, a handshake takes four round trips.</summary>
    internal const int HandshakeTimeoutMs = 4 * ConnectTimeoutMs;

    private readonly ZmqContext _context;
    private readonly List<NamedConnection> _byName = [];
    private readonly ISocketDriver _driver;
    private bool _isWaitedFor;
    private SecuredConnections? _secured;

    private protected ZmqSocket(ZmqContext context, SocketType type)
    {
        _context = context;
        _driver = context.Open(type);
        Options = new SocketOptions(this)
        {
            LingerMs = 0,
            ReconnectIntervalMs = 20,
            ReconnectIntervalMaxMs = 250,
            ConnectTimeoutMs = ConnectTimeoutMs,
            HandshakeTimeoutMs = HandshakeTimeoutMs,
        };
    }

    /// <summary>Options; to be set before the first bind or connect.</summary>
    public SocketOptions Options { get; }

    /// <summary>The library's side of the socket; whoever uses it says so to <see cref="Touch"/> first.</summary>
    internal ISocketDriver Driver => !IsDisposed ? _driver : throw new ObjectDisposedException(GetType().Name);

    internal bool IsDisposed { get; private set; }

    internal ZmqContext Context => _context;

    /// <inheritdoc cref="ISocketDriver.Descriptor"/>
    internal int Descriptor => Driver.Descriptor;

    /// <summary>The driver, if it moves its bytes in the poller that waits for it.</summary>
    internal DirectSocket? Direct => _driver as DirectSocket;

    /// <summary>Whether a <see cref="Poller"/> waits for the socket, and so tells of news.</summary>
    internal bool IsWaitedFor
    {
        get => _isWaitedFor;
        set => (_isWaitedFor, IsQuiet) = (value, false);
    }

    /// <summary>
    /// Whether the socket was found empty, and nothing has happened since that could have brought a message past its
    /// descriptor: everything that is done with a socket may take in what the descriptor had to tell.
    /// </summary>
    internal bool IsQuiet { get; private set; }

    /// <summary>Hears what becomes of the connections; null: nobody does.</summary>
    internal SocketMonitor? Monitor { get; set; }

    /// <summary>Finds a wrong keyring from the monitor's events; null before the socket connects.</summary>
    internal KeyDiagnosis? Diagnosis { get; private set; }

    /// <summary>Whether it is known which connection the monitor speaks of.</summary>
    internal bool IsWatched => Monitor is not null && _byName.Count == 1;

    /// <summary>When <see cref="Tend"/> wants to be called, in milliseconds of the system's uptime.</summary>
    internal long TendAtMs
    {
        get
        {
            long atMs = _secured?.DueMs ?? long.MaxValue;
            foreach (NamedConnection connection in _byName)
                atMs = Math.Min(atMs, connection.DueMs);
            return atMs;
        }
    }

    /// <summary>
    /// Looks after connections to names and with keys: what is known by now is connected with. A <see cref="Poller"/>,
    /// a monitor that is asked for news and blocking calls do it.
    /// </summary>
    internal void Tend()
    {
        if (_byName.Count == 0 && _secured is null)
            return;
        long nowMs = Environment.TickCount64;
        if (nowMs < TendAtMs)
            return;
        Monitor?.Collect();
        _secured?.Tend(nowMs);
        foreach (NamedConnection connection in _byName)
        {
            if (connection.Tend(nowMs))
                Monitor?.NoteLeft();
        }
    }

    /// <summary>Hears of a connection that it makes.</summary>
    internal void Note(SocketEventKind happened)
    {
        _secured?.Note(happened);
        Diagnosis?.Note(happened);
        if (_byName.Count == 1)
            _byName[0].Note(happened);
    }

    /// <summary>Why the name that it connects to leads nowhere; empty when it does, or is a number.</summary>
    internal string NameFailure => _byName.Find(static one => !one.HasAddress)?.Name.Failure ?? "";

    /// <summary>Why a name cannot be looked up, once each time that this begins.</summary>
    internal bool TryTakeNameTrouble(out string sentence)
    {
        foreach (NamedConnection connection in _byName)
        {
            if (connection.Name.TryTakeTrouble(out sentence))
                return true;
        }
        sentence = "";
        return false;
    }

    /// <summary>Something is done with the socket.</summary>
    internal void Touch() => IsQuiet = false;

    /// <summary>Looks whether there is a message.</summary>
    internal bool HasMessage()
    {
        bool has = Driver.HasMessage;
        IsQuiet = !has && CanBeQuiet;
        return has;
    }

    /// <summary>Listens.</summary>
    /// <param name="endpoint">Where; port 0 lets the system choose.</param>
    /// <param name="flag">
    /// The flag with which the user chooses the endpoint, for the message when it is taken.
    /// </param>
    /// <returns>The endpoint with the port that the system chose, when 0 was asked for.</returns>
    /// <exception cref="ZmqException">The port is in use, or the address is not this machine's.</exception>
    public Endpoint Bind(Endpoint endpoint, string flag = "-port")
    {
        Touch();
        if (_context.Keys is { } keys)
            _context.Guard(keys);
        int errno = 0;
        foreach (string address in endpoint.BindAddresses(Context.Names))
        {
            Options.IPv6 = address.Contains('[');
            errno = Driver.Bind(address);
            if (errno == 0)
            {
                return endpoint.Port != 0
                    ? endpoint
                    : endpoint with { Port = Endpoint.Parse(Options.LastEndpoint).Port };
            }
            // Another address of the name may be this machine's; a port that is taken is taken there, too.
            if (errno != Errno.AddressNotAvailable && errno != Errno.NoDevice)
                break;
        }
        throw ZmqException.Bind(endpoint, flag, errno);
    }

    /// <summary>Listens at a further numeric address, with the same keys; false if that is not possible.</summary>
    internal bool TryBindToo(Endpoint endpoint)
    {
        Options.IPv6 = endpoint.Host.Contains(':');
        return TryBind(endpoint.Address);
    }

    /// <summary>Stops listening, and closes every connection that came in there.</summary>
    /// <param name="address">As <see cref="SocketOptions.LastEndpoint"/> named it.</param>
    internal void Unbind(string address)
    {
        Touch();
        Driver.Unbind(address);
    }

    /// <summary>Listens once more where it did before.</summary>
    /// <returns>False where it cannot yet: what listened there is closed by another thread, a moment later.</returns>
    internal bool TryBind(string address)
    {
        Touch();
        return Driver.Bind(address) == 0;
    }

    /// <summary>
    /// Connects in the background, and again whenever the connection breaks. A name is looked up elsewhere, again and
    /// again, and followed to where it leads.
    /// </summary>
    public void Connect(Endpoint endpoint)
    {
        Diagnosis ??= new KeyDiagnosis(_context, endpoint);
        Diagnosis.Address = endpoint.IsName ? null : endpoint;
        if (endpoint.IsName)
        {
            _byName.Add(new NamedConnection(this, endpoint));
            Tend();
            return;
        }
        Options.IPv6 = endpoint.Host.Contains(':');
        if (Direct is null && _context.Keys is { } keys)
            (_secured ??= new SecuredConnections(this, keys)).Connect(endpoint.Address);
        else
            Connect(endpoint.Address);
    }

    /// <summary>Ends the connection with an endpoint, which is no name.</summary>
    internal void Disconnect(Endpoint endpoint)
    {
        Touch();
        if (_secured is null)
            Driver.Disconnect(endpoint.Address);
        else
            _secured.Leave(endpoint.Address);
    }

    /// <summary>Takes the next frame that arrived. Of a socket that a <see cref="Poller"/> waits for: by its last wait.
    /// </summary>
    /// <param name="message">Receives the frame; untouched when there is none.</param>
    public bool TryReceiveFrame(ZmqMessage message)
    {
        if (IsQuiet)
            return false;
        bool received = Driver.Receive(message, waits: false);
        IsQuiet = !received && CanBeQuiet;
        return received;
    }

    /// <summary>Waits for the next frame.</summary>
    /// <returns>False when <see cref="SocketOptions.ReceiveTimeoutMs"/> passed.</returns>
    public bool ReceiveFrame(ZmqMessage message)
    {
        if (_byName.Count > 0)
            AwaitAddresses(Options.ReceiveTimeoutMs);
        Touch();
        return Driver.Receive(message, waits: true);
    }

    /// <summary>Sends a frame if it can be queued now.</summary>
    /// <param name="frame">Copied before the call returns.</param>
    /// <param name="more">Whether another frame of the same message follows.</param>
    /// <returns>
    /// False when nobody is connected, the queue is full, or (ROUTER) the addressee is unknown.
    /// </returns>
    public bool TrySendFrame(ReadOnlySpan<byte> frame, bool more = false) => Send(frame, more, waits: false);

    /// <summary>Sends a frame, waiting for room.</summary>
    /// <returns>
    /// False when <see cref="SocketOptions.SendTimeoutMs"/> passed, or (ROUTER) the addressee is unknown.
    /// </returns>
    public bool SendFrame(ReadOnlySpan<byte> frame, bool more = false)
    {
        if (_byName.Count > 0)
            AwaitAddresses(Options.SendTimeoutMs);
        return Send(frame, more, waits: true);
    }

    /// <summary>Takes the next event, on a socket that a <see cref="SocketMonitor"/> reads.</summary>
    internal bool TryReceiveEvent(out SocketEvent happened)
    {
        happened = default;
        if (IsQuiet)
            return false;
        bool received = Driver.ReceiveEvent(out happened);
        IsQuiet = !received && CanBeQuiet;
        return received;
    }

    /// <summary>
    /// Takes and drops what is left of the message of which <paramref name="message"/> is a part.
    /// </summary>
    internal void SkipRest(ZmqMessage message)
    {
        while (message.More && TryReceiveFrame(message))
        {
        }
    }

    internal void Connect(string address)
    {
        Touch();
        Driver.Connect(address);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        if (IsDisposed)
            return;
        foreach (NamedConnection connection in _byName)
            connection.Dispose();
        _byName.Clear();
        IsDisposed = true;
        _driver.Dispose();
        GC.SuppressFinalize(this);
    }

    // To ask one without a library costs nothing, and its news may come past the poller.
    private bool CanBeQuiet => _isWaitedFor && Direct is null;

    // Before there is an address nothing could come or go: the calling thread waits here instead of in the library.
    private void AwaitAddresses(int timeoutMs)
    {
        long untilMs = timeoutMs < 0 ? long.MaxValue : Environment.TickCount64 + timeoutMs;
        Tend();
        while (!_byName.Exists(static connection => connection.HasAddress) && Environment.TickCount64 < untilMs)
        {
            Thread.Sleep(1);
            Tend();
        }
    }

    private bool Send(ReadOnlySpan<byte> frame, bool more, bool waits)
    {
        Touch();
        return Driver.Send(frame, more, waits);
    }
}

/// <summary>Talks to the peers that it is connected to, in any order of asking and answering.</summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class DealerSocket(ZmqContext context) : ZmqSocket(context, SocketType.Dealer);

/// <summary>Talks to exactly one other socket; inside one process.</summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class PairSocket(ZmqContext context) : ZmqSocket(context, SocketType.Pair);

/// <summary>Sends to whoever subscribed; loses frames for those who are too slow.</summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class PublisherSocket(ZmqContext context) : ZmqSocket(context, SocketType.Publisher);

/// <summary>Answers one question at a time.</summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class ReplySocket(ZmqContext context) : ZmqSocket(context, SocketType.Reply);

/// <summary>Asks one question at a time, with an empty frame before it on the wire.</summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class RequestSocket(ZmqContext context) : ZmqSocket(context, SocketType.Request);

/// <summary>Talks to many peers, each frame preceded by the name of the peer.</summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class RouterSocket(ZmqContext context) : ZmqSocket(context, SocketType.Router)
{
    /// <summary>Answers a peer, if there is room for it at once.</summary>
    /// <param name="peer">Its name.</param>
    /// <param name="frames">The answer; none: nothing is sent.</param>
    /// <param name="envelope">Frames in which the question came, and which the answer repeats.</param>
    internal void TryAnswer(ReadOnlySpan<byte> peer, byte[][] frames, IEnumerable<byte[]>? envelope = null)
    {
        if (frames.Length == 0 || !TrySendFrame(peer, more: true))
            return;
        byte[][] all = [.. envelope ?? [], .. frames];
        for (int i = 0; i < all.Length; i++)
        {
            if (!TrySendFrame(all[i], more: i < all.Length - 1))
                return;
        }
    }
}

/// <summary>Receives frames whose first bytes are a topic that it subscribed to.</summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class SubscriberSocket(ZmqContext context) : ZmqSocket(context, SocketType.Subscriber)
{
    /// <summary>Asks for frames that begin with the topic; the empty topic is everything.</summary>
    public void Subscribe(ReadOnlySpan<byte> topic) => Options.Set(SocketOption.Subscribe, topic);

    /// <summary>Takes a subscription back.</summary>
    public void Unsubscribe(ReadOnlySpan<byte> topic) => Options.Set(SocketOption.Unsubscribe, topic);
}

/// <summary>
/// A publisher that also receives the subscriptions: a byte 1 (subscribe) or 0, then the topic.
/// </summary>
/// <param name="context">Outlives the socket.</param>
internal sealed class XPublisherSocket(ZmqContext context) : ZmqSocket(context, SocketType.XPublisher);

/// <summary>The types of ZeroMQ's sockets.</summary>
internal enum SocketType
{
    Pair = 0,
    Publisher = 1,
    Subscriber = 2,
    Request = 3,
    Reply = 4,
    Dealer = 5,
    Router = 6,
    XPublisher = 9,
    XSubscriber = 10,
}
