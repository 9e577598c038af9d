using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;

namespace Chorus.Common.Messaging;

/// <summary>
/// Connects the clients within a server's process to its replica through queues, in place of TCP. Only code that is
/// handed this object can use it. It outlives the sockets of the replica, which are opened again whenever the replica
/// restarts from a snapshot. Thread-safe.
/// </summary>
/// <param name="addresses">The addresses of the replica's client port.</param>
internal sealed class LocalLink(params string[] addresses)
{
    private readonly Lock _gate = new();
    private readonly ConcurrentQueue<LocalConnection> _unaccepted = [];
    private Listener? _listener;

    /// <summary>Whether the link replaces a connection to this address.</summary>
    public bool LeadsTo(Endpoint address) =>
        addresses.Any(text => Endpoint.TryParse(text, out Endpoint own, out _) && own == address);

    /// <summary>Lets clients connect, until <see cref="StopListening"/>.</summary>
    /// <param name="context">The context of the client port, which listens already and so knows whom it trusts.</param>
    /// <param name="wake">Wakes the server's thread. Any thread calls it.</param>
    public void Listen(ZmqContext context, Action wake)
    {
        lock (_gate)
            _listener = new Listener(context, wake);
    }

    /// <summary>Takes a new connection, which the server must end when it stops.</summary>
    public bool TryAccept([NotNullWhen(true)] out LocalConnection? connection) =>
        _unaccepted.TryDequeue(out connection);

    /// <summary>Refuses further connections, and ends those that were not accepted.</summary>
    public void StopListening()
    {
        lock (_gate)
        {
            _listener = null;
            while (TryAccept(out LocalConnection? connection))
                connection.End();
        }
    }

    /// <summary>Connects a client, if the client port would admit its CURVE key.</summary>
    /// <param name="keys">The client's keyring; null if it has none.</param>
    /// <param name="wake">Wakes the client's thread. Any thread calls it.</param>
    /// <param name="connection">The connection, if the attempt has succeeded.</param>
    /// <returns>The event that a socket would report for this attempt.</returns>
    public SocketEventKind Connect(Keyring? keys, Action wake, out LocalConnection? connection)
    {
        connection = null;
        lock (_gate)
        {
            if (_listener is not { } listener)
                return SocketEventKind.ConnectRetried;
            if ((keys is null) != (listener.Context.Keys is null))
                return SocketEventKind.HandshakeFailedProtocol;
            TrustedKey? holder = null;
            if (keys is not null)
            {
                holder = listener.Context.Gate?.HolderOf(keys.PublicKey, PortKind.Clients);
                if (holder is null)
                    return SocketEventKind.HandshakeFailedAuthentication;
            }
            connection = new LocalConnection(holder, listener.Wake, wake);
            _unaccepted.Enqueue(connection);
            return SocketEventKind.HandshakeSucceeded;
        }
    }

    /// <summary>Writes to the server's log why a client cannot connect.</summary>
    public void Report(KeyFault fault) => Volatile.Read(ref _listener)?.Context.Report(fault);

    private sealed record Listener(ZmqContext Context, Action Wake);
}
