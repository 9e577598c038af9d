namespace Chorus.Common.Messaging;

/// <summary>
/// A client's end of a <see cref="LocalLink"/>. Like a socket with its monitor, it connects again after each break, and
/// reports that as events. Used by the client's thread only.
/// </summary>
/// <param name="link">Leads to the server.</param>
/// <param name="address">The address by which the client knows the server.</param>
/// <param name="keys">The client's keyring; null if it has none.</param>
/// <param name="wake">Called by any thread when there is a response, or the connection has ended.</param>
internal sealed class LocalDialer(LocalLink link, Endpoint address, Keyring? keys, Action wake) : IDisposable
{
    /// <summary>While the server has yet to take this many bytes of requests, no further frame is sent.</summary>
    public const int WaitingBytesMax = 4 << 20;

    private const int RetryMs = 20;
    private const int UntrustedRetryMs = 250;

    private LocalConnection? _connection;

    /// <summary>When <see cref="TryReceiveEvent"/> next tries to connect; never while it is connected.</summary>
    public long ConnectAtMs { get; private set; }

    /// <summary>Whether an attempt to connect has found no server.</summary>
    public bool WasRefused { get; private set; }

    /// <summary>Whether a frame must wait. Otherwise there is room for one of any size.</summary>
    public bool IsFull => _connection is { Requests.Bytes: >= WaitingBytesMax };

    private bool IsConnected => ConnectAtMs == long.MaxValue;

    /// <summary>Sends a copy of a frame; false if the server will never see it.</summary>
    public bool TrySend(ReadOnlySpan<byte> frame)
    {
        if (_connection is not { IsEnded: false } || IsFull)
            return false;
        _connection.Requests.Add(frame);
        return true;
    }

    /// <summary>Takes a frame of responses. Those of an ended connection remain until the next attempt.</summary>
    public bool TryReceive(ZmqMessage message) => _connection is not null && _connection.Responses.TryTake(message);

    /// <summary>Connects if that is due, and reports a change of the connection.</summary>
    public bool TryReceiveEvent(long nowMs, out SocketEvent happened)
    {
        SocketEventKind kind = SocketEventKind.None;
        if (IsConnected && _connection!.IsEnded)
        {
            ConnectAtMs = nowMs + RetryMs;
            kind = SocketEventKind.Disconnected;
        }
        else if (nowMs >= ConnectAtMs)
        {
            kind = Connect(nowMs);
        }
        happened = new SocketEvent(kind, 0);
        return kind is not (SocketEventKind.None or SocketEventKind.ConnectRetried);
    }

    public void Dispose() => _connection?.End();

    private SocketEventKind Connect(long nowMs)
    {
        SocketEventKind outcome = link.Connect(keys, wake, out _connection);
        ConnectAtMs = _connection is null ? nowMs + RetryMs : long.MaxValue;
        WasRefused |= outcome == SocketEventKind.ConnectRetried;
        if (keys?.Objection(outcome, address) is { } objection)
        {
            link.Report(new KeyFault(objection.Message, objection.Cure, IsFinal: false));
            // The operator may have replaced the key.
            keys.BeginRefresh();
            ConnectAtMs = nowMs + UntrustedRetryMs;
        }
        return outcome;
    }
}
