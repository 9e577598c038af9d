namespace Chorus.Common.Messaging;

/// <summary>
/// What has been counted on the listening sockets of a context since it was made. Thread-safe.
/// </summary>
internal sealed class SocketCounters
{
    private long _gone;
    private long _foreign;
    private long _notTaken;
    private long _cut;
    private long _replaced;
    private long _garbage;
    private long _forged;

    /// <summary>The counters under the names that status uses.</summary>
    public IEnumerable<KeyValuePair<string, long>> All()
    {
        yield return new("chorus_connections_gone_total", Volatile.Read(ref _gone));
        yield return new("chorus_connections_foreign_total", Volatile.Read(ref _foreign));
        yield return new("chorus_connections_not_taken_total", Volatile.Read(ref _notTaken));
        yield return new("chorus_connections_cut_total", Volatile.Read(ref _cut));
        yield return new("chorus_connections_replaced_total", Volatile.Read(ref _replaced));
        yield return new("chorus_connections_forged_total", Volatile.Read(ref _forged));
        yield return new("chorus_socket_messages_malformed_total", Volatile.Read(ref _garbage));
    }

    /// <summary>Counts what happened to a connection that came in.</summary>
    internal void Count(SocketEventKind kind)
    {
        switch (kind)
        {
            case SocketEventKind.HandshakeFailed:
                Interlocked.Increment(ref _gone);
                break;
            case SocketEventKind.HandshakeFailedProtocol or SocketEventKind.HandshakeFailedAuthentication
                or SocketEventKind.HandshakeFailedType:
                Interlocked.Increment(ref _foreign);
                break;
            case SocketEventKind.AcceptFailed:
                Interlocked.Increment(ref _notTaken);
                break;
            case SocketEventKind.Oversized:
                CountCut();
                break;
            case SocketEventKind.Forged:
                Interlocked.Increment(ref _forged);
                break;
        }
    }

    /// <summary>Counts a connection that was ended: too many bytes waited on it, or its key was revoked.</summary>
    internal void CountCut() => Interlocked.Increment(ref _cut);

    /// <summary>Counts a message of an unknown shape.</summary>
    internal void CountGarbage() => Interlocked.Increment(ref _garbage);

    /// <summary>Counts a connection whose routing id somebody else came with.</summary>
    internal void CountReplaced() => Interlocked.Increment(ref _replaced);
}
