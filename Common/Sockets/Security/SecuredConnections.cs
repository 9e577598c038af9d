namespace Chorus.Common.Messaging;

/// <summary>
/// The connections that a socket of NetMQ makes with keys. NetMQ keeps the keys of the first attempt; so after a
/// greeting that failed, this connects anew: with the keys as they are in the folder by then, and with the next key of
/// the servers. Owned by the socket's thread.
/// </summary>
internal sealed class SecuredConnections(ZmqSocket socket, Keyring keys)
{
    private const int PauseMs = 100;

    private readonly List<string> _addresses = [];
    private int _turn;
    private bool _mayHaveOtherKey;

    /// <summary>When <see cref="Tend"/> has something to do, in milliseconds of the system's uptime.</summary>
    internal long DueMs { get; private set; } = long.MaxValue;

    internal void Connect(string address)
    {
        _addresses.Add(address);
        Open(address);
    }

    internal void Leave(string address)
    {
        _addresses.Remove(address);
        Close(address);
    }

    /// <summary>Hears what became of a connection.</summary>
    internal void Note(SocketEventKind happened)
    {
        if (happened == SocketEventKind.HandshakeSucceeded)
            DueMs = long.MaxValue;
        if (happened is not (SocketEventKind.HandshakeFailed or SocketEventKind.HandshakeFailedProtocol
            or SocketEventKind.HandshakeFailedAuthentication))
            return;
        // A server that has another key than it should says nothing: it only ends the connection. NetMQ tries the same
        // one several times meanwhile.
        _mayHaveOtherKey = happened != SocketEventKind.HandshakeFailedAuthentication;
        DueMs = Math.Min(DueMs, Environment.TickCount64 + PauseMs);
        keys.BeginRefresh();
    }

    /// <summary>Connects anew where that is due.</summary>
    internal void Tend(long nowMs)
    {
        if (nowMs < DueMs)
            return;
        DueMs = long.MaxValue;
        if (_mayHaveOtherKey)
            _turn++;
        foreach (string address in _addresses)
        {
            Close(address);
            Open(address);
        }
    }

    private void Close(string address)
    {
        try
        {
            socket.Driver.Disconnect(address);
        }
        catch (ZmqException)
        {
            // Given up already.
        }
    }

    private void Open(string address)
    {
        keys.SecureClient(socket.Options, _turn);
        socket.Connect(address);
    }
}
