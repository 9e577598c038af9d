namespace Chorus.Common.Messaging;

/// <summary>
/// Tells a slow link from a silent server, by what TCP knows of a socket's outgoing connection. Only Linux tells;
/// elsewhere timeouts stay as they are. Owned by the socket's thread.
/// </summary>
internal sealed class LinkGauge(SocketMonitor monitor)
{
    // TCP's handshake, ZMTP's with CURVE, and a request.
    private const int RoundTrips = 6;

    // Fewer bytes between two samples may be pings.
    private const int PartBytesMin = 256;

    private bool _hasConnected;
    private bool _hasMessage;
    private long _received;
    private uint _segments;
    private long _roundTripMicros;
    private long? _partAtMs;

    /// <summary>A whole message was taken from the socket.</summary>
    internal void NoteMessage()
    {
        _hasMessage = true;
        _partAtMs = null;
    }

    /// <summary>Reads TCP's counters. To be called several times a second, while no message waits.</summary>
    internal void Sample()
    {
        _roundTripMicros = 0;
        if (!OperatingSystem.IsLinux() || !TcpConnection.TryMeasure(monitor.Descriptor, out long received, out _))
        {
            // The rest of a message never comes without its connection.
            _partAtMs = null;
            return;
        }
        _hasConnected = true;
        _roundTripMicros = TcpConnection.RoundTripMicros(monitor.Descriptor);
        uint segments = TcpConnection.OutOfOrderSegments(monitor.Descriptor);
        bool awaitsLostSegment = received == _received && segments != _segments;
        if (!_hasMessage && (received - _received >= PartBytesMin || awaitsLostSegment))
            _partAtMs = Environment.TickCount64;
        _segments = segments;
        _received = received;
        _hasMessage = false;
    }

    /// <summary>Whether a wait has exceeded a timeout that was chosen for a fast link.</summary>
    internal bool HasTimedOut(long waitedMicros, long timeoutMicros)
    {
        long limitMicros = timeoutMicros + (RoundTrips * _roundTripMicros);
        bool isConnecting = OperatingSystem.IsLinux() && !_hasConnected && !monitor.WasRefused;
        if (isConnecting)
            limitMicros = Math.Max(limitMicros, ZmqSocket.ConnectTimeoutMs * 1_000L);
        if (_partAtMs is { } atMs)
            waitedMicros = Math.Min(waitedMicros, (Environment.TickCount64 - atMs) * 1_000);
        return waitedMicros >= limitMicros;
    }
}
