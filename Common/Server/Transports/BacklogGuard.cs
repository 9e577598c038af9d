using Chorus.Common.Replica;
using Chorus.Common.Storage;

namespace Chorus.Common.Messaging;

/// <summary>
/// Limits what libzmq has received on all connections of a socket and the loop has not taken yet. libzmq's own limit is
/// off, because it can abort the process when a full queue's connection ends (docs/design/sockets.md). Owned by the
/// socket's thread.
/// </summary>
/// <param name="gauge">Knows how much a connection has received.</param>
/// <param name="messagesMin">No message of a backlog of at most this many is dropped without a response.</param>
/// <param name="frameOverheadBytes">What a frame has on the wire beside its content.</param>
internal sealed class BacklogGuard(IConnectionGauge gauge, int messagesMin, int frameOverheadBytes)
{
    // A measurement costs two system calls.
    private const int MessagesBetweenChecks = 64;
    private const int BytesBetweenChecks = 256 << 10;

    // libzmq's memory for a queued message, however short.
    private const int MessageOverheadBytes = 128;

    // A connection with less than this fraction of the limit is not the cause, unless there are more connections.
    private const int SharesMin = 64;

    private long _timesEmpty = 1;

    // Of the connections that were measured since the socket was empty, also those that have ended.
    private long _memoryBytes;
    private int _connections;

    /// <summary>Memory for the backlogs of all connections; more than the window of a leader.</summary>
    internal long BytesMax { get; init; } = Math.Max(20 << 20, MemoryBudget.Share(16, 256L << 20));

    /// <summary>The socket was found empty, so no connection has a backlog.</summary>
    internal void NoteEmpty() => (_timesEmpty, _memoryBytes, _connections) = (_timesEmpty + 1, 0, 0);

    /// <summary>Counts a message that was taken.</summary>
    /// <returns>Whether it should be refused or dropped to reduce the backlog.</returns>
    internal bool Sheds(ConnectionTraffic traffic, int descriptor, long bytes, long nowMs)
    {
        // Its connection has ended, so nobody waits for a response.
        if (!traffic.IsKnown)
            return _memoryBytes > BytesMax;
        ConnectionBacklog backlog = traffic.Backlog;
        backlog.MessagesTaken++;
        backlog.BytesTaken += bytes + frameOverheadBytes;
        if (backlog.MessagesTaken >= MessagesBetweenChecks || backlog.BytesTaken >= BytesBetweenChecks)
            Measure(backlog, descriptor, nowMs);
        return _memoryBytes > BytesMax && backlog.TimesEmpty == _timesEmpty
            && backlog.MemoryBytes > BytesMax / Math.Max(SharesMin, _connections);
    }

    /// <summary>Whether a message that is shed may go without a response.</summary>
    internal bool MayDrop(ConnectionTraffic traffic) =>
        !traffic.IsKnown || traffic.Backlog.Messages - traffic.Backlog.MessagesTaken > messagesMin;

    private void Measure(ConnectionBacklog backlog, int descriptor, long nowMs)
    {
        long read = gauge.TryMeasure(descriptor, out long received, out _)
            ? received - gauge.Unread(descriptor)
            : backlog.BytesRead;
        // Starting from zero also forgets envelopes, which are received but not counted as taken.
        if (backlog.TimesEmpty != _timesEmpty)
            (backlog.Bytes, backlog.MemoryBytes, _connections) = (0, 0, _connections + 1);
        long pingBytes = (nowMs - backlog.MeasuredAtMs) * ConnectionMeter.PingBytesPerSecond / 1_000;
        backlog.Bytes = Math.Max(0, backlog.Bytes + (read - backlog.BytesRead) - backlog.BytesTaken - pingBytes);
        backlog.Messages = backlog.Bytes * backlog.MessagesTaken / backlog.BytesTaken;
        _memoryBytes -= backlog.MemoryBytes;
        _memoryBytes += backlog.MemoryBytes = backlog.Bytes + (backlog.Messages * MessageOverheadBytes);
        (backlog.BytesRead, backlog.TimesEmpty, backlog.MeasuredAtMs) = (read, _timesEmpty, nowMs);
        (backlog.MessagesTaken, backlog.BytesTaken) = (0, 0);
    }
}
