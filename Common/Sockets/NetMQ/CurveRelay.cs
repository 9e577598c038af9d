using System.Net;
using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// Carries the connections of a NetMQ socket to one server, and lets only a server that uses CURVE speak to it.
/// </summary>
/// <remarks>
/// If a peer greets with a protocol older than ZMTP 3, NetMQ ignores its keys and sends its messages unencrypted. It
/// has no option against that, and no hook between a connect and the greeting. So NetMQ connects to this relay on
/// loopback, and the relay connects to the server. NetMQ sends nothing but its greeting until it has received one,
/// and it receives only what <see cref="RelayedHandshake"/> has checked on this very connection. The relay has no keys.
/// <para>
/// Each direction has a thread of its own, because a client must renew its leases while the thread pool is starved.
/// Any local process can connect to the port, and the relay cannot tell which connection is NetMQ's before it has
/// passed the handshake. So no connection waits for another.
/// </para>
/// </remarks>
internal sealed class CurveRelay : IDisposable
{
    private const int BufferBytes = 64 * 1024;

    // Beyond this, the oldest connection that has not passed the handshake is closed. NetMQ would connect again.
    private const int ConnectionsMax = 16;

    private const byte GreetingStart = 0xFF;

    private readonly IPEndPoint _server;
    private readonly RelaySettings _settings;
    private readonly Action<SocketEvent> _report;
    private readonly Socket _listener;
    private readonly CancellationTokenSource _stop = new();
    private readonly Lock _gate = new();
    private readonly List<LocalConnection> _connections = [];
    private bool _isDisposed;

    // The connection that has passed the handshake, and has not ended. While there is one, only it reports events.
    private volatile LocalConnection? _carried;

    /// <summary>Listens for NetMQ.</summary>
    /// <param name="server">Where its connections lead.</param>
    /// <param name="settings">Apply to the connections to the server.</param>
    /// <param name="report">Receives the events of the real connection, on a thread of the relay.</param>
    /// <exception cref="SocketException">No port on loopback can be opened.</exception>
    public CurveRelay(IPEndPoint server, RelaySettings settings, Action<SocketEvent> report)
    {
        _server = server;
        _settings = settings;
        _report = report;
        _listener = Open(AddressFamily.InterNetwork);
        try
        {
            _listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
            _listener.Listen();
        }
        catch (SocketException)
        {
            _listener.Dispose();
            throw;
        }
        Address = $"tcp://{_listener.LocalEndPoint}";
        Start(Run);
    }

    /// <summary>The address to which NetMQ connects in place of the server's.</summary>
    public string Address { get; }

    /// <summary>Whether a connection to the server has completed its handshake, and has not ended.</summary>
    public bool IsConnected => _carried is not null;

    /// <summary>Closes the port and the connections. No event is reported after this.</summary>
    public void Dispose()
    {
        lock (_gate)
            _isDisposed = true;
        // On macOS, closing a socket waits for its connect to end, so another thread does that.
        _ = _stop.CancelAsync();
        _listener.Dispose();
    }

    private void Run()
    {
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                Admit(new LocalConnection(_listener.Accept(), _stop.Token));
            }
            catch (Exception error) when (IsBroken(error))
            {
                Pause(_settings.ReconnectIntervalMaxMs, _stop.Token);
            }
        }
    }

    private void Admit(LocalConnection connection)
    {
        LocalConnection? oldest = null;
        lock (_gate)
        {
            _connections.Add(connection);
            if (_connections.Count > ConnectionsMax)
            {
                oldest = _connections.First(other => other != _carried);
                _connections.Remove(oldest);
            }
        }
        oldest?.Close();
        try
        {
            Start(() => Attend(connection));
        }
        catch (OutOfMemoryException)
        {
            // The process can have no further thread.
            End(connection);
        }
    }

    private void Attend(LocalConnection connection)
    {
        try
        {
            connection.Socket.NoDelay = true;
            // NetMQ greets at once. Whoever is silent, or speaks another protocol, never reaches the server.
            byte[] first = new byte[1];
            if (connection.Socket.Receive(first, SocketFlags.Peek) > 0 && first[0] == GreetingStart)
                Serve(connection);
        }
        catch (Exception error) when (IsBroken(error) || error is OutOfMemoryException)
        {
            // NetMQ connects again.
        }
        End(connection);
    }

    private void End(LocalConnection connection)
    {
        lock (_gate)
            _connections.Remove(connection);
        connection.Close();
    }

    // NetMQ waits for a greeting without a limit, so its connection is kept while the server cannot be reached.
    private void Serve(LocalConnection connection)
    {
        int pauseMs = _settings.ReconnectIntervalMs;
        while (!connection.Closed.IsCancellationRequested && !TryCarry(connection))
        {
            Report(connection, SocketEventKind.ConnectRetried, pauseMs);
            Pause(pauseMs, connection.Closed);
            pauseMs = Math.Max(pauseMs, Math.Min(2 * pauseMs, _settings.ReconnectIntervalMaxMs));
        }
    }

    // Returns false if no connection to the server was made, and otherwise when that connection has ended.
    private bool TryCarry(LocalConnection connection)
    {
        Socket local = connection.Socket;
        using Socket server = Open(_server.AddressFamily);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(connection.Closed);
        using CancellationTokenRegistration closing = deadline.Token.Register(server.Dispose);
        int descriptor;
        try
        {
            deadline.CancelAfter(_settings.ConnectTimeoutMs);
            _settings.Apply(server);
            server.Connect(_server);
            descriptor = OperatingSystem.IsLinux() ? (int)server.SafeHandle.DangerousGetHandle() : -1;
        }
        catch (Exception error) when (IsBroken(error))
        {
            return false;
        }
        Report(connection, SocketEventKind.Connected, descriptor);

        deadline.CancelAfter(_settings.HandshakeTimeoutMs);
        Thread sending = Start(() =>
        {
            Copy(local, server);
            server.Dispose();
        });
        SocketEventKind outcome = RelayedHandshake.Forward(server, local);
        deadline.CancelAfter(Timeout.Infinite);
        bool hasPassed = outcome == SocketEventKind.HandshakeSucceeded;
        if (hasPassed)
            _carried = connection;
        Report(connection, outcome);
        if (hasPassed)
            Copy(server, local);
        else
            local.Dispose();

        // NetMQ reads the server's last messages, and then closes its end, which ends the other thread.
        Interlocked.CompareExchange(ref _carried, null, connection);
        server.Dispose();
        EndStream(local);
        sending.Join();
        Report(connection, SocketEventKind.Disconnected);
        return true;
    }

    private static void Copy(Socket source, Socket target)
    {
        var buffer = new byte[BufferBytes];
        try
        {
            int count;
            while ((count = source.Receive(buffer)) > 0)
                target.Send(buffer.AsSpan(0, count));
        }
        catch (Exception error) when (IsBroken(error))
        {
            // The connection has ended, as it does with the end of the stream.
        }
    }

    private static void EndStream(Socket local)
    {
        try
        {
            local.Shutdown(SocketShutdown.Send);
        }
        catch (Exception error) when (IsBroken(error))
        {
            // NetMQ has closed its end first.
        }
    }

    private void Report(LocalConnection connection, SocketEventKind kind, int value = 0)
    {
        lock (_gate)
        {
            if (!_isDisposed && (_carried ?? connection) == connection)
                _report(new SocketEvent(kind, value));
        }
    }

    private static void Pause(int milliseconds, CancellationToken stop)
    {
        using var stopped = new ManualResetEventSlim();
        using CancellationTokenRegistration waking = stop.Register(stopped.Set);
        stopped.Wait(Math.Max(1, milliseconds), CancellationToken.None);
    }

    private static Thread Start(ThreadStart work)
    {
        var thread = new Thread(work) { IsBackground = true, Name = "chorus-relay" };
        thread.UnsafeStart();
        return thread;
    }

    private static Socket Open(AddressFamily family) =>
        new(family, System.Net.Sockets.SocketType.Stream, ProtocolType.Tcp);

    private static bool IsBroken(Exception error) => error is SocketException or ObjectDisposedException;

    private sealed class LocalConnection
    {
        private readonly CancellationTokenRegistration _stopping;
        private readonly Action _cancel;

        public LocalConnection(Socket socket, CancellationToken stop)
        {
            // It has no timer and no link, so it needs no disposal.
            var closing = new CancellationTokenSource();
            Socket = socket;
            Closed = closing.Token;
            Closed.Register(socket.Dispose);
            _cancel = closing.Cancel;
            _stopping = stop.Register(_cancel);
        }

        public Socket Socket { get; }

        public CancellationToken Closed { get; }

        /// <summary>Any thread, and any number of times.</summary>
        public void Close()
        {
            _stopping.Unregister();
            _cancel();
        }
    }
}
