using Chorus.Common.Replica;
using Chorus.Common.Storage;

namespace Chorus.Common.Messaging;

/// <summary>
/// Limits what libzmq has received on a connection and the loop has not taken yet. libzmq's own limit is off, because
/// it can abort the process when a full queue's connection ends (docs/design/sockets.md). Owned by the socket's thread.
/// </summary>
/// <param name="gauge">Knows how much a connection has received.</param>
/// <param name="messagesMin">A backlog of at most this many messages is accepted at any size.</param>
/// <param name="frameOverheadBytes">What a frame has on the wire beside its content.</param>
internal sealed class BacklogGuard(IConnectionGauge gauge, int messagesMin, int frameOverheadBytes)
{
    // A measurement costs two system calls.
    private const int MessagesBetweenChecks = 256;
    private const int BytesBetweenChecks = 4 << 20;

    // libzmq's memory for a queued message, however short.
    private const int MessageOverheadBytes = 128;

    private long _timesEmpty;

    /// <summary>Memory for the backlog of one connection.</summary>
    internal long BytesMax { get; init; } = MemoryBudget.Share(16, 256L << 20);

    /// <summary>The socket was found empty, so no connection has a backlog.</summary>
    internal void NoteEmpty() => _timesEmpty++;

    /// <summary>Counts a message that was taken.</summary>
    /// <returns>Whether it must be dropped to reduce its connection's backlog.</returns>
    internal bool Drops(ConnectionBacklog backlog, int descriptor, long bytes)
    {
        backlog.MessagesTaken++;
        backlog.BytesTaken += bytes + frameOverheadBytes;
        if (backlog.MessagesTaken >= MessagesBetweenChecks || backlog.BytesTaken >= BytesBetweenChecks)
            Measure(backlog, descriptor);
        return backlog.IsOverLimit && backlog.TimesEmpty == _timesEmpty;
    }

    private void Measure(ConnectionBacklog backlog, int descriptor)
    {
        long read = gauge.TryMeasure(descriptor, out long received, out _)
            ? received - gauge.Unread(descriptor)
            : backlog.BytesRead;
        // Starting from zero also forgets pings and envelopes, which are received but not counted as taken.
        long before = backlog.TimesEmpty == _timesEmpty ? backlog.Bytes : 0;
        backlog.Bytes = Math.Max(0, before + (read - backlog.BytesRead) - backlog.BytesTaken);
        long messages = backlog.Bytes * backlog.MessagesTaken / backlog.BytesTaken;
        backlog.IsOverLimit = messages > messagesMin && backlog.Bytes + (messages * MessageOverheadBytes) > BytesMax;
        (backlog.BytesRead, backlog.TimesEmpty, backlog.MessagesTaken, backlog.BytesTaken) = (read, _timesEmpty, 0, 0);
    }
}
