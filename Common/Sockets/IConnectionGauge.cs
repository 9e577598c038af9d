namespace Chorus.Common.Messaging;

/// <summary>Counts the bytes of the connections that came in at one socket. Used by its owner.</summary>
internal interface IConnectionGauge
{
    /// <summary>The number of a connection; no other one ever has it.</summary>
    /// <param name="descriptor">Anything; it may have been closed, and given to something else.</param>
    /// <returns>0 when the descriptor is none of such a connection.</returns>
    ulong Identify(int descriptor);

    /// <summary>
    /// Bytes that have come in, and those that the other side's system has taken, since the beginning.
    /// </summary>
    /// <returns>False when there is no such connection, or nobody counts.</returns>
    bool TryMeasure(int descriptor, out long received, out long acknowledged);

    /// <summary>Bytes that have come in and that the socket has not read yet.</summary>
    long Unread(int descriptor);

    /// <summary>Ends a connection at once, with what waits on it.</summary>
    void End(int descriptor);
}

/// <summary>Asks the system, for a socket of NetMQ, which itself counts messages, and only whole ones.</summary>
/// <param name="port">Where the connections came in.</param>
internal sealed class SystemGauge(int port) : IConnectionGauge
{
    public ulong Identify(int descriptor) => TcpConnection.Identify(descriptor, port);

    public bool TryMeasure(int descriptor, out long received, out long acknowledged) =>
        TcpConnection.TryMeasure(descriptor, out received, out acknowledged);

    public long Unread(int descriptor) => TcpConnection.Unread(descriptor);

    public void End(int descriptor) => TcpConnection.End(descriptor);
}
