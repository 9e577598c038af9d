using System.Diagnostics;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using System.Reflection;
using System.Runtime.CompilerServices;
using NetMQ;
using NetMQ.Monitoring;
using Sockets = NetMQ.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// A socket of NetMQ. It has no limit for the time of a connect or a greeting, so that a connection counts as made when
/// TCP stands; and one context for the process, which lasts as long as that.
/// </summary>
internal sealed class ManagedSocket : ISocketDriver
{
    // 4,096 sockets, and the pairs behind the monitors.
    private const int SocketsMax = 3 * 4096;

    // How often a call that waits looks whether its context was closed.
    private const int WaitStepMs = 100;

    private readonly ZmqContext _context;
    private readonly NetMQSocket _socket;
    private readonly List<string> _listening = [];
    private long _receiveTimeoutMs = -1;
    private long _sendTimeoutMs = -1;
    private int _userTimeoutMs;
    private byte[] _publicKey = [];
    private NetMQMonitor? _monitor;
    private SocketEvent _event;

    static ManagedSocket() => NetMQConfig.MaxSockets = SocketsMax;

    internal ManagedSocket(ZmqContext context, SocketType type)
    {
        _context = context;
        try
        {
            _socket = Open(type);
        }
        catch (Exception error) when (IsExpected(error))
        {
            throw Explain("opening a ZeroMQ socket", error);
        }

        Descriptor = (int)MailboxOf(SocketOf(_socket)).SafeHandle.DangerousGetHandle();
    }

    /// <summary>Version of NetMQ.</summary>
    internal static string Version { get; } =
        typeof(NetMQSocket).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()
            ?.InformationalVersion.Split('+')[0] ?? "of unknown version";

    // The socket on which NetMQ tells the owner that there is something to look at. It shows it to nobody, but ppoll
    // takes half the time that its own way to wait does.
    public int Descriptor { get; }

    public bool HasMessage => _socket.HasIn;

    public string LastEndpoint { get; private set; } = "";

    /// <summary>The socket whose events this one receives.</summary>
    internal ManagedSocket? Watched { get; set; }

    public void Set(SocketOption option, long value)
    {
        TimeSpan time = TimeSpan.FromMilliseconds(value);
        NetMQ.SocketOptions options = _socket.Options;
        switch (option)
        {
            case SocketOption.Linger:
                options.Linger = time;
                break;
            case SocketOption.ReconnectInterval:
                options.ReconnectInterval = time;
                break;
            case SocketOption.ReconnectIntervalMax:
                options.ReconnectIntervalMax = time;
                break;
            case SocketOption.Backlog:
                options.Backlog = (int)value;
                break;
            case SocketOption.MaxMessageSize:
                options.MaxMsgSize = value;
                break;
            case SocketOption.SendHighWatermark:
                options.SendHighWatermark = (int)value;
                break;
            case SocketOption.ReceiveHighWatermark:
                options.ReceiveHighWatermark = (int)value;
                break;
            case SocketOption.ReceiveTimeout:
                _receiveTimeoutMs = value;
                break;
            case SocketOption.SendTimeout:
                _sendTimeoutMs = value;
                break;
            case SocketOption.RouterMandatory:
                options.RouterMandatory = value != 0;
                break;
            case SocketOption.RouterHandover:
                options.RouterHandover = value != 0;
                break;
            case SocketOption.TcpKeepAlive:
                options.TcpKeepalive = value != 0;
                break;
            case SocketOption.TcpKeepAliveCount when !KeepAliveSupport.HasCount:
            case SocketOption.TcpKeepAliveIdle when !KeepAliveSupport.HasIdle:
            case SocketOption.TcpKeepAliveInterval when !KeepAliveSupport.HasInterval:
                break;
            case SocketOption.TcpKeepAliveCount:
                options.TcpKeepaliveCnt = (int)value;
                break;
            case SocketOption.TcpKeepAliveIdle:
                options.TcpKeepaliveIdle = TimeSpan.FromSeconds(value);
                break;
            case SocketOption.TcpKeepAliveInterval:
                options.TcpKeepaliveInterval = TimeSpan.FromSeconds(value);
                break;
            case SocketOption.TcpUserTimeout:
                _userTimeoutMs = (int)value;
                break;
            case SocketOption.Immediate:
                options.DelayAttachOnConnect = value != 0;
                break;
            case SocketOption.XPublisherVerbose:
                options.XPubVerbose = value != 0;
                break;
            case SocketOption.IPv6:
                options.IPv4Only = value == 0;
                break;
            case SocketOption.RequestCorrelate:
                options.Correlate = value != 0;
                break;
            case SocketOption.RequestRelaxed:
                options.Relaxed = value != 0;
                break;
            case SocketOption.HeartbeatInterval or SocketOption.HeartbeatTimeout when _socket is Sockets.RouterSocket:
                // NetMQ starts two timers on a connection to a ROUTER that is being closed, forgets one, and ends the
                // process when that is over. TCP's own keep-alive stands in.
                break;
            case SocketOption.HeartbeatInterval:
                options.HeartbeatInterval = time;
                break;
            case SocketOption.HeartbeatTimeout:
                options.HeartbeatTimeout = time;
                break;
            case SocketOption.ConnectTimeout or SocketOption.HandshakeTimeout:
                // Set on every socket, and missing here: see the class.
                break;
            default:
                throw Missing(option);
        }
    }

    public void Set(SocketOption option, ReadOnlySpan<byte> value)
    {
        switch (option)
        {
            case SocketOption.Identity:
                _socket.Options.Identity = value.ToArray();
                break;
            case SocketOption.Subscribe:
                ((Sockets.SubscriberSocket)_socket).Subscribe(value.ToArray());
                break;
            case SocketOption.Unsubscribe:
                ((Sockets.SubscriberSocket)_socket).Unsubscribe(value.ToArray());
                break;
            case SocketOption.CurveServerKey:
                _socket.Options.CurveServerKey = value.ToArray();
                break;
            case SocketOption.CurvePublicKey:
                _publicKey = value.ToArray();
                break;
            case SocketOption.CurveSecretKey:
                _socket.Options.CurveCertificate = new NetMQCertificate(value.ToArray(), _publicKey);
                break;
            default:
                throw Missing(option);
        }
    }

    public int Bind(string address)
    {
        if (Numeric(address) is not { } numbers)
            return Errno.NoDevice;
        address = numbers;
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            try
            {
                _socket.Bind(address);
                break;
            }
            catch (Exception error) when (IsExpected(error))
            {
                int errno = NumberOf(error);
                if (errno != Errno.AddressInUse || !ClosingPorts.IsWorthWaiting(address, start))
                    return errno;
            }
        }

        // Of an IPv6 address NetMQ tells only the port.
        string bound = _socket.Options.LastEndpoint!;
        LastEndpoint = address[..address.LastIndexOf(':')] + bound[bound.LastIndexOf(':')..];
        _listening.Add(LastEndpoint);
        return 0;
    }

    public void Unbind(string address)
    {
        try
        {
            _socket.Unbind(NameOf(address));
        }
        catch (Exception error) when (IsExpected(error))
        {
            throw Explain($"closing {address}", error);
        }

        _listening.Remove(address);
        ClosingPorts.Add(address);
    }

    public void Connect(string address)
    {
        try
        {
            _socket.Connect(address);
        }
        catch (Exception error) when (IsExpected(error))
        {
            throw Explain($"connecting to {address}", error);
        }
    }

    public void Disconnect(string address)
    {
        try
        {
            _socket.Disconnect(address);
        }
        catch (Exception error) when (IsExpected(error))
        {
            throw Explain($"leaving {address}", error);
        }
    }

    public bool Receive(ZmqMessage message, bool waits)
    {
        Msg frame = default;
        frame.InitEmpty();
        try
        {
            long until = UntilMs(waits, _receiveTimeoutMs);
            while (!_socket.TryReceive(ref frame, Step(until)))
            {
                if (IsOver(until))
                    return false;
            }
        }
        catch (Exception error) when (IsExpected(error))
        {
            throw Explain("receiving", error);
        }

        message.Take(frame);
        return true;
    }

    public bool Send(ReadOnlySpan<byte> frame, bool more, bool waits)
    {
        // Of the kind that NetMQ does not count references of: a copy for each receiver of a feed would share it.
        byte[] bytes = frame.ToArray();
        Msg message = default;
        message.InitGC(bytes, bytes.Length);
        try
        {
            long until = UntilMs(waits, _sendTimeoutMs);
            while (!_socket.TrySend(ref message, Step(until), more))
            {
                if (IsOver(until))
                    return false;
            }
        }
        catch (HostUnreachableException)
        {
            return false;
        }
        catch (Exception error) when (IsExpected(error))
        {
            throw Explain("sending", error);
        }

        return true;
    }

    // NetMQ ends a monitor with its socket, and not before.
    public void Watch(string? address, SocketEventKind events)
    {
        if (address is null)
            return;
        SocketEvents watched = default;
        if ((events & SocketEventKind.HandshakeSucceeded) != 0)
            watched |= SocketEvents.Connected;
        if ((events & SocketEventKind.Accepted) != 0)
            watched |= SocketEvents.Accepted;
        if ((events & SocketEventKind.Disconnected) != 0)
            watched |= SocketEvents.Disconnected;
        if ((events & SocketEventKind.ConnectRetried) != 0)
            watched |= SocketEvents.ConnectRetried;
        if ((events & SocketEventKind.AcceptFailed) != 0)
            watched |= SocketEvents.AcceptFailed;
        if ((events & SocketEventKind.BindFailed) != 0)
            watched |= SocketEvents.BindFailed;
        _socket.Monitor(address, watched);
    }

    public bool ReceiveEvent(out SocketEvent happened)
    {
        happened = default;
        if (_monitor is null)
        {
            _monitor = new NetMQMonitor(_socket, endpoint: "");
            _monitor.EventReceived += (_, news) => _event = Translate(news);
            _monitor.Accepted += (_, news) => Watched?.SetUserTimeout(news.Socket);
            _monitor.Connected += (_, news) => Watched?.NoteConnected(news.Socket);
        }

        if (!HasMessage)
            return false;
        // Reads one event, and tells it at once.
        _socket.Poll(TimeSpan.Zero);
        happened = _event;
        return true;
    }

    public void Dispose()
    {
        // An event that nobody has read holds a handle.
        while (_monitor is not null && ReceiveEvent(out _))
        {
        }

        _monitor?.Dispose();
        foreach (string address in _listening)
            ClosingPorts.Add(address);
        _socket.Dispose();
    }

    /// <summary>The descriptor of the last connection that it has made; -1 before the first, and off Linux.</summary>
    internal int ConnectedDescriptor { get; private set; } = -1;

    private void NoteConnected(AsyncIO.AsyncSocket? connected)
    {
        if (connected is null || !OperatingSystem.IsLinux())
            return;
        SetUserTimeout(connected);
        SafeSocketHandle handle = SystemSocketOf(connected).SafeHandle;
        ConnectedDescriptor = handle.IsClosed ? -1 : (int)handle.DangerousGetHandle();
    }

    // NetMQ has no such option, but its monitor hands over each connection.
    private void SetUserTimeout(AsyncIO.AsyncSocket? accepted)
    {
        try
        {
            if (_userTimeoutMs > 0 && accepted is not null)
                TcpLiveness.SetUserTimeout(SystemSocketOf(accepted), _userTimeoutMs);
        }
        catch (Exception error) when (error is ObjectDisposedException or SocketException)
        {
            // It has ended already.
        }
    }

    private static NetMQSocket Open(SocketType type) => type switch
    {
        SocketType.Pair => new Sockets.PairSocket(),
        SocketType.Publisher => new Sockets.PublisherSocket(),
        SocketType.Subscriber => new Sockets.SubscriberSocket(),
        SocketType.Request => new Sockets.RequestSocket(),
        SocketType.Reply => new Sockets.ResponseSocket(),
        SocketType.Dealer => new Sockets.DealerSocket(),
        SocketType.Router => new Sockets.RouterSocket(),
        SocketType.XPublisher => new Sockets.XPublisherSocket(),
        _ => throw new ArgumentOutOfRangeException(nameof(type), type, "no such socket"),
    };

    private static SocketEvent Translate(NetMQMonitorEventArgs news) => new(
        news.SocketEvent switch
        {
            SocketEvents.Connected => SocketEventKind.HandshakeSucceeded,
            SocketEvents.Accepted => SocketEventKind.Accepted,
            SocketEvents.Disconnected => SocketEventKind.Disconnected,
            SocketEvents.ConnectRetried => SocketEventKind.ConnectRetried,
            SocketEvents.AcceptFailed => SocketEventKind.AcceptFailed,
            SocketEvents.BindFailed => SocketEventKind.BindFailed,
            _ => SocketEventKind.None,
        },
        // Descriptors are not told.
        news is NetMQMonitorErrorEventArgs error ? NumberOf(error.ErrorCode) : -1);

    // One can listen on an interface by its name, as ZeroMQ allows. NetMQ would ask the resolver for it.
    internal static string? Numeric(string address)
    {
        int end = address.LastIndexOf(':');
        string host = address[(address.IndexOf("//", StringComparison.Ordinal) + 2)..end];
        if (host == "*" || IPAddress.TryParse(host.Trim('[', ']'), out _))
            return address;
        IPAddress? own = NetworkInterface.GetAllNetworkInterfaces()
            .Where(one => one.Name == host)
            .SelectMany(one => one.GetIPProperties().UnicastAddresses)
            .Select(one => one.Address)
            .FirstOrDefault(one => one.AddressFamily == AddressFamily.InterNetwork);
        return own is null ? null : $"tcp://{own}{address[end..]}";
    }

    // NetMQ knows a listening socket by what stands before the first colon, and the port.
    private static string NameOf(string address) =>
        address.Contains('[') ? $"tcp://[{address[address.LastIndexOf(':')..]}" : address;

    private static long UntilMs(bool waits, long timeoutMs) =>
        !waits ? 0 : timeoutMs < 0 ? long.MaxValue : Environment.TickCount64 + timeoutMs;

    private static TimeSpan Step(long untilMs) => untilMs == 0
        ? TimeSpan.Zero
        : TimeSpan.FromMilliseconds(Math.Clamp(untilMs - Environment.TickCount64, 0, WaitStepMs));

    private bool IsOver(long untilMs)
    {
        if (untilMs != 0 && _context.IsDisposed)
            throw ZmqException.Last("waiting", Errno.Terminated);
        return Environment.TickCount64 >= untilMs;
    }

    internal static bool IsExpected(Exception error) => error is NetMQException or SocketException;

    internal static ZmqException Explain(string doing, Exception error) => ZmqException.Last(doing, NumberOf(error));

    private static int NumberOf(Exception error) => error switch
    {
        NetMQException known => NumberOf(known.ErrorCode),
        SocketException { SocketErrorCode: SocketError.TooManyOpenSockets } => Errno.TooManyFiles,
        SocketException { SocketErrorCode: SocketError.AddressAlreadyInUse } => Errno.AddressInUse,
        SocketException { SocketErrorCode: SocketError.AddressNotAvailable } => Errno.AddressNotAvailable,
        SocketException { SocketErrorCode: SocketError.AccessDenied } => Errno.AccessDenied,
        SocketException other => other.NativeErrorCode,
        _ => Errno.Invalid,
    };

    // NetMQ has numbers of its own for what the system reports.
    private static int NumberOf(ErrorCode code) => code switch
    {
        ErrorCode.AddressAlreadyInUse => Errno.AddressInUse,
        ErrorCode.AddressNotAvailable => Errno.AddressNotAvailable,
        ErrorCode.AccessDenied => Errno.AccessDenied,
        ErrorCode.TooManyOpenSockets => Errno.TooManyFiles,
        ErrorCode.HostUnreachable => Errno.HostUnreachable,
        ErrorCode.FiniteStateMachine => Errno.WrongState,
        ErrorCode.ContextTerminated => Errno.Terminated,
        _ => Errno.Invalid,
    };

    private static ZmqException Missing(SocketOption option) =>
        new($"NetMQ has no socket option {option}", Errno.Invalid);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "m_socket")]
    private static extern ref Socket SystemSocketOf(
        [UnsafeAccessorType("AsyncIO.DotNet.NativeSocket, AsyncIO")] object socket);

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "get_SocketHandle")]
    [return: UnsafeAccessorType("NetMQ.Core.SocketBase, NetMQ")]
    private static extern object SocketOf(NetMQSocket socket);

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "get_Handle")]
    private static extern Socket MailboxOf([UnsafeAccessorType("NetMQ.Core.SocketBase, NetMQ")] object socket);
}
