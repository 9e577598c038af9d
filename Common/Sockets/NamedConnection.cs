using System.Net;

namespace Chorus.Common.Messaging;

/// <summary>
/// Connects a socket with an endpoint that is given by name. NetMQ gets numbers only, since it would look names up on
/// the thread that moves everybody's bytes. All addresses of the name are tried in turn, and where it leads elsewhere
/// the connection follows. Owned by the socket's thread.
/// </summary>
internal sealed class NamedConnection : IDisposable
{
    private const int FirstLookMs = 5;
    private const int LookMs = 200;

    // Between two addresses of which neither answers.
    private const int TurnMs = 100;

    // For an address that accepts a connection and says nothing. It doubles, because the link may only be slow.
    private const int PatienceMsMin = 3_000;

    private readonly ZmqSocket _socket;
    private readonly Endpoint _endpoint;
    private readonly NameResolver _resolver;
    private readonly HostName _name;
    private IPAddress? _address;
    private long _turnedAtMs;
    private bool _isRefused;
    private int _patienceMs = PatienceMsMin;

    internal NamedConnection(ZmqSocket socket, Endpoint endpoint)
    {
        (_socket, _endpoint, _resolver) = (socket, endpoint, socket.Context.Names);
        _name = _resolver.Use(endpoint.Host);
    }

    /// <summary>
    /// Whether the connection stands, as a <see cref="SocketMonitor"/> has told; where there is none that is believed.
    /// </summary>
    internal bool Stands { get; private set; }

    /// <summary>Whether an address was found, and the socket connects to it.</summary>
    internal bool HasAddress => _address is not null;

    /// <summary>When it wants to be looked after again.</summary>
    internal long DueMs { get; private set; }

    /// <summary>What is known of the name, for messages.</summary>
    internal HostName Name => _name;

    /// <summary>Connects, moves on or follows where that is due. Cheap to call often.</summary>
    /// <returns>Whether a connection that stood was left.</returns>
    internal bool Tend(long nowMs)
    {
        if (nowMs < DueMs)
            return false;
        bool stood = Stands && _socket.IsWatched;
        Look(nowMs);
        return stood && !Stands;
    }

    private void Look(long nowMs)
    {
        if (!Stands)
            _name.Doubt();
        IReadOnlyList<IPAddress> addresses = _name.Addresses;
        DueMs = nowMs + (addresses.Count == 0 ? FirstLookMs : LookMs);
        if (addresses.Count == 0)
            return;
        if (_address is null || !_name.Has(_address))
            Turn(addresses[0], nowMs);
        else if (!Stands && addresses.Count > 1 && (_isRefused || nowMs - _turnedAtMs > _patienceMs))
            TurnToNext(addresses, nowMs);
        if (!Stands && addresses.Count > 1)
            DueMs = nowMs + TurnMs;
    }

    /// <summary>Hears what became of the connection.</summary>
    internal void Note(SocketEventKind happened)
    {
        Stands = happened == SocketEventKind.HandshakeSucceeded;
        _isRefused = !Stands && happened != SocketEventKind.Disconnected;
        // Whoever was there a moment ago may be back in another one.
        if (happened == SocketEventKind.Disconnected)
            _turnedAtMs = Environment.TickCount64;
    }

    public void Dispose() => _resolver.Leave(_name);

    private void TurnToNext(IReadOnlyList<IPAddress> addresses, long nowMs)
    {
        if (!_isRefused)
            _patienceMs = Math.Min(2 * _patienceMs, ZmqSocket.HandshakeTimeoutMs);
        Turn(Next(addresses), nowMs);
    }

    private IPAddress Next(IReadOnlyList<IPAddress> addresses)
    {
        int at = 0;
        while (at < addresses.Count && !addresses[at].Equals(_address))
            at++;
        return addresses[(at + 1) % addresses.Count];
    }

    private void Turn(IPAddress address, long nowMs)
    {
        if (_address is not null)
            _socket.Disconnect(At(_address));
        (_address, _turnedAtMs, Stands, _isRefused) = (address, nowMs, !_socket.IsWatched, false);
        _socket.Connect(At(address));
    }

    private Endpoint At(IPAddress address) => _endpoint with { Host = address.ToString() };
}
