using System.Net;
using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// A socket of NetMQ in a context with keys. Each of its TCP connections goes through a <see cref="CurveRelay"/>, and
/// its events are those of the relays, because NetMQ sees only the connections on loopback.
/// </summary>
internal sealed class RelayedSocket(ZmqContext context, SocketType type) : ISocketDriver
{
    private const string TcpPrefix = "tcp://";

    private readonly ManagedSocket _socket = new(context, type);
    private readonly Dictionary<string, CurveRelay> _relays = [];
    private readonly RelayEvents _events = new();
    private RelaySettings _settings = new();
    private bool _isImmediate;
    private bool _isWithinMessage;
    private long _sendTimeoutMs = -1;
    private int _lingerMs;

    public int Descriptor => _socket.Descriptor;

    public bool HasMessage => _socket.HasMessage;

    public string LastEndpoint => _socket.LastEndpoint;

    public void Set(SocketOption option, long value)
    {
        _socket.Set(option, value);
        _settings = _settings.With(option, int.CreateSaturating(value));
        if (option == SocketOption.Immediate)
            _isImmediate = value != 0;
        else if (option == SocketOption.SendTimeout)
            _sendTimeoutMs = value;
        else if (option == SocketOption.Linger)
            _lingerMs = value < 0 ? Timeout.Infinite : int.CreateSaturating(value);
    }

    public void Set(SocketOption option, ReadOnlySpan<byte> value) => _socket.Set(option, value);

    public int Bind(string address) => _socket.Bind(address);

    public void Unbind(string address) => _socket.Unbind(address);

    public void Connect(string address)
    {
        if (!address.StartsWith(TcpPrefix, StringComparison.Ordinal))
        {
            _socket.Connect(address);
            return;
        }
        if (_relays.ContainsKey(address))
            return;
        if (!IPEndPoint.TryParse(address.AsSpan(TcpPrefix.Length), out IPEndPoint? server))
            throw ZmqException.Last($"connecting to {address}", Errno.Invalid);
        CurveRelay? relay = null;
        try
        {
            relay = new CurveRelay(server, _settings, _events.Send);
            _socket.Set(SocketOption.IPv6, 0);
            _socket.Connect(relay.Address);
            _relays.Add(address, relay);
        }
        catch (SocketException error)
        {
            throw ManagedSocket.Explain($"opening a port on loopback for the connection to {address}", error);
        }
        catch (ZmqException)
        {
            relay?.Dispose();
            throw;
        }
    }

    // NetMQ leaves first, and the relay stays while NetMQ lingers. Otherwise NetMQ could reconnect to the relay's
    // port when another process has taken it, and nothing would check that peer.
    public void Disconnect(string address)
    {
        if (!_relays.Remove(address, out CurveRelay? relay))
        {
            _socket.Disconnect(address);
            return;
        }
        _socket.Disconnect(relay.Address);
        if (_lingerMs == 0)
            relay.Dispose();
        else
            _ = Task.Delay(_lingerMs).ContinueWith(_ => relay.Dispose(), TaskScheduler.Default);
    }

    public bool Receive(ZmqMessage message, bool waits) => _socket.Receive(message, waits);

    // NetMQ is connected to its relay all the time, so it would queue a message for a server that is down.
    public bool Send(ReadOnlySpan<byte> frame, bool more, bool waits)
    {
        if (_isImmediate && !_isWithinMessage && !AwaitServer(waits ? _sendTimeoutMs : 0))
            return false;
        bool isSent = _socket.Send(frame, more, waits);
        _isWithinMessage = isSent && more;
        return isSent;
    }

    public void Watch(string? address, SocketEventKind events) => _events.Watch(address, events);

    public bool ReceiveEvent(out SocketEvent happened) => RelayEvents.TryReceive(_socket, out happened);

    public void Dispose()
    {
        foreach (string address in _relays.Keys.ToArray())
            Disconnect(address);
        _events.Dispose();
        _socket.Dispose();
    }

    private bool AwaitServer(long timeoutMs)
    {
        long untilMs = timeoutMs < 0 ? long.MaxValue : Environment.TickCount64 + timeoutMs;
        while (!HasServer())
        {
            if (Environment.TickCount64 >= untilMs)
                return false;
            if (context.IsDisposed)
                throw ZmqException.Last("waiting", Errno.Terminated);
            Thread.Sleep(1);
        }
        return true;
    }

    private bool HasServer()
    {
        foreach (CurveRelay relay in _relays.Values)
        {
            if (relay.IsConnected)
                return true;
        }
        return false;
    }
}
