using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.Chaos;

/// <summary>Serves nothing while the node is silent, and tells observers of the faults in force.</summary>
internal sealed class SilentTransferServer(ITransferServerTransport server, FaultSwitch faults)
    : ITransferServerTransport
{
    // Byte 1 of a header is the type of the message.
    private const int TypeAt = 1;
    private const byte Description = 19;

    /// <inheritdoc/>
    public bool TryReceive(
        out ClientConnection connection, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
    {
        for (int i = 0; i < Silence.MessagesPerCallMax; i++)
        {
            if (!server.TryReceive(out connection, out header, out body))
                return false;
            if (!faults.IsSilent)
                return true;
        }
        connection = null!;
        header = body = default;
        return false;
    }

    /// <inheritdoc/>
    public bool TrySend(ClientConnection connection, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
    {
        if (faults.IsSilent)
            return true;
        if (header.Length <= TypeAt || header[TypeAt] != Description || faults.Faults.Members.Count == 0)
            return server.TrySend(connection, header, body);
        // A field behind a serialized message is one of its fields.
        byte[] field = new LogDescription { Faults = faults.Faults }.ToByteArray();
        return server.TrySend(connection, header, (byte[])[.. body, .. field]);
    }
}
