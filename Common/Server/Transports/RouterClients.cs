using System.Diagnostics.CodeAnalysis;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Messaging;

/// <summary>
/// Admits the clients of one ROUTER to its <see cref="ConnectionTable"/>, and reports those that are refused or that
/// replace another connection. Owned by the socket's thread.
/// </summary>
internal sealed class RouterClients(int connectionsMax, ListenerWatch watch, ILogger logger)
{
    private readonly ConnectionTable _table = new(connectionsMax);

    /// <summary>Messages that were dropped because the table was full, since the start.</summary>
    internal long RefusedTotal { get; private set; }

    /// <inheritdoc cref="ConnectionTable.MayBeNew"/>
    internal bool MayBeNew(ReadOnlySpan<byte> identity) => _table.MayBeNew(identity);

    /// <summary>Finds or adds the sender of a message.</summary>
    /// <returns>False if the table is full of clients that wait for responses.</returns>
    internal bool TryAdmit(
        ReadOnlySpan<byte> identity, ConnectionTraffic traffic, [NotNullWhen(true)] out ClientConnection? connection)
    {
        bool isAdmitted = _table.TryGet(identity, traffic, out connection, out bool isReplaced);
        if (isReplaced)
            watch.NoteReplaced();
        if (!isAdmitted && RefusedTotal++ == 0)
            MessagingLog.TooManyClients(logger, watch.Endpoint);
        return isAdmitted;
    }

    /// <inheritdoc cref="ConnectionTable.Answered"/>
    internal void Answered(ClientConnection connection) => _table.Answered(connection);
}
