using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Chaos;

/// <summary>Answers nobody while the node is silent, but who ends the silence.</summary>
internal sealed class SilentClients(IClientTransport clients, FaultSwitch faults) : IClientTransport
{
    private ClientConnection? _operator;

    /// <inheritdoc/>
    public long DroppedTotal => clients.DroppedTotal;

    /// <inheritdoc/>
    public bool TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame)
    {
        for (int i = 0; i < Silence.MessagesPerCallMax; i++)
        {
            if (!clients.TryReceive(out connection, out frame))
                return false;
            bool isOfFaults = IsOfFaults(frame);
            if (isOfFaults)
                _operator = connection;
            if (isOfFaults || !faults.IsSilent)
                return true;
        }
        connection = null!;
        frame = default;
        return false;
    }

    /// <inheritdoc/>
    public void Send(ClientConnection connection, ReadOnlySpan<byte> frame)
    {
        if (!faults.IsSilent || connection == _operator)
            clients.Send(connection, frame);
    }

    // It stands alone in its frame.
    private static bool IsOfFaults(ReadOnlySpan<byte> frame)
    {
        var requests = new WireReader(frame);
        if (!requests.Read() || !requests.IsDelimited)
            return false;
        var request = new WireReader(requests.Bytes);
        while (request.Read())
        {
            if (request.Field == Request.ChangeFaultsFieldNumber && request.IsDelimited)
                return true;
        }
        return false;
    }
}
