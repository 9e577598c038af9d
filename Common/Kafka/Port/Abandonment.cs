using System.Net.Sockets;

namespace Chorus.Kafka.Port;

/// <summary>
/// Decides when the requests of a connection are abandoned: their client has gone, and has had time to repeat them at
/// another replica. A client that leaves right after sending has not, and its requests go on for a moment.
/// </summary>
internal sealed class Abandonment(Socket socket, PauseWatch pauses) : IDisposable
{
    // The state of a connection is the first byte of Linux's TCP_INFO.
    private const int TcpLevel = 6;
    private const int InfoOption = 11;
    private const byte Established = 1;

    private readonly CancellationTokenSource _abandoned = new();

    /// <summary>Returns the token that is cancelled then, for a request that has just been read.</summary>
    public CancellationToken Watch()
    {
        // The end of the stream is read only after this request, which would be under way by then.
        if (pauses.HasPaused && HasClientClosed())
            _abandoned.Cancel();
        return _abandoned.Token;
    }

    /// <summary>The connection has ended.</summary>
    /// <param name="waitedMs">How long its oldest unanswered request has waited.</param>
    public void NoteEnd(long waitedMs)
    {
        if (pauses.HasPaused || waitedMs >= PauseWatch.PauseMs)
            _abandoned.Cancel();
        else
            _abandoned.CancelAfter(PauseWatch.PauseMs);
    }

    /// <summary>Whether the client has gone. Only Linux tells this while further requests are unread.</summary>
    public bool HasClientClosed()
    {
        try
        {
            return ReadState() is { } state
                ? state != Established
                : socket.Poll(0, SelectMode.SelectRead) && socket.Available == 0;
        }
        // The port closes the socket of a client that does not read its responses.
        catch (ObjectDisposedException)
        {
            return true;
        }
    }

    public void Dispose() => _abandoned.Dispose();

    private byte? ReadState()
    {
        if (!OperatingSystem.IsLinux())
            return null;
        try
        {
            Span<byte> info = stackalloc byte[sizeof(long)];
            return socket.GetRawSocketOption(TcpLevel, InfoOption, info) > 0 ? info[0] : null;
        }
        // Some emulations of Linux lack the option.
        catch (SocketException)
        {
            return null;
        }
    }
}
