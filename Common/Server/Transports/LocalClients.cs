using System.Diagnostics.CodeAnalysis;
using Chorus.Common.Replica;

namespace Chorus.Common.Messaging;

/// <summary>
/// The server's end of a <see cref="LocalLink"/>. Its clients have the same rights and limits as at the socket. They
/// are not in the <see cref="ConnectionTable"/>, where a remote client could take their place by its choice of a
/// routing id. Owned by the loop's thread.
/// </summary>
/// <param name="link">Listens already, and stops at the disposal.</param>
/// <param name="limits">The limits of the socket.</param>
/// <param name="cut">Is told why a connection was ended.</param>
internal sealed class LocalClients(LocalLink link, ConnectionLimits limits, Action<string> cut)
    : IDisposable
{
    // What the access log shows for these clients. Programs that read it expect an IP address and a port.
    private const string Address = "127.0.0.1:0";

    // Compared by reference, so no routing id equals it.
    private static readonly byte[] Identity = [0];

    private readonly List<Accepted> _clients = [];
    private readonly ZmqMessage _frame = new();
    private int _turn;

    /// <summary>Whether a frame waits.</summary>
    public bool HasRequests
    {
        get
        {
            Update();
            return _clients.Exists(static client => !client.Queues.Requests.IsEmpty);
        }
    }

    /// <summary>Whether a connection belongs to a link, even if it has ended.</summary>
    public static bool Owns(ClientConnection connection) => ReferenceEquals(connection.Identity, Identity);

    /// <summary>Takes a frame from each client in turn. It is valid until the next call.</summary>
    public bool TryReceive([NotNullWhen(true)] out ClientConnection? connection, out ReadOnlySpan<byte> frame)
    {
        Update();
        for (int i = 0; i < _clients.Count; i++)
        {
            _turn = (_turn + 1) % _clients.Count;
            Accepted client = _clients[_turn];
            if (!client.Queues.Requests.TryTake(_frame))
                continue;
            if (_frame.Length > limits.MessageBytesMax - ConnectionLimits.MessageOverheadBytes)
            {
                Cut(client, $"sent a frame of {_frame.Length} bytes");
                continue;
            }
            connection = client.Connection;
            frame = _frame.Span;
            return true;
        }
        _frame.Clear();
        connection = null;
        frame = default;
        return false;
    }

    /// <summary>Sends a copy of a frame; false if the connection has ended.</summary>
    public bool TrySend(ClientConnection connection, ReadOnlySpan<byte> frame)
    {
        Update();
        foreach (Accepted client in _clients)
        {
            if (client.Connection != connection)
                continue;
            FrameQueue responses = client.Queues.Responses;
            if (HasTooMuchUnread(responses))
            {
                Cut(client, $"left {responses.Bytes >> 20} MiB of responses unread");
                return false;
            }
            responses.Add(frame);
            return true;
        }
        return false;
    }

    public void Dispose()
    {
        link.StopListening();
        _clients.ForEach(End);
        _clients.Clear();
        _frame.Dispose();
    }

    private static void End(Accepted client)
    {
        client.Connection.Traffic!.IsEnded = true;
        client.Queues.End();
    }

    // Runs before every frame in either direction. A key whose role has changed is no longer trusted either, so its
    // client connects again, and then has the new role.
    private void Update()
    {
        while (link.TryAccept(out LocalConnection? queues))
        {
            var connection = new ClientConnection(Identity, delimited: false)
            {
                Caller = queues.Holder?.Principal(),
                Traffic = new ConnectionTraffic { IsKnown = true, Address = Address },
            };
            _clients.Add(new Accepted(queues, connection));
        }
        for (int i = _clients.Count - 1; i >= 0; i--)
        {
            Accepted client = _clients[i];
            if (client.Queues.Holder is { IsTrusted: false } revoked)
                Cut(client, $"used the revoked CURVE key of {revoked.Name}");
            if (!client.Queues.IsEnded)
                continue;
            client.Connection.Traffic!.IsEnded = true;
            _clients.RemoveAt(i);
        }
    }

    private bool HasTooMuchUnread(FrameQueue responses)
    {
        if (responses.Bytes / ConnectionMeter.TakingFactor > limits.WaitingBytesInAllMax)
            return true;
        return responses.Bytes > limits.WaitingBytesMax
            && Environment.TickCount64 - responses.MovedAtMs >= ConnectionMeter.StandstillMs;
    }

    private void Cut(Accepted client, string why)
    {
        End(client);
        cut(why);
    }

    private sealed record Accepted(LocalConnection Queues, ClientConnection Connection);
}
