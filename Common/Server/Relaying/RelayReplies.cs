using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Relaying;

/// <summary>A relayed request that waits for its response.</summary>
/// <param name="Connection">The caller.</param>
/// <param name="Id">The id that the caller gave the request.</param>
internal readonly record struct RelayCaller(ClientConnection Connection, ulong Id);

/// <summary>Collects the responses to relayed requests, and sends one frame per connection and round.</summary>
internal sealed class RelayReplies(IClientTransport clients)
{
    private const int FrameBytes = 256 << 10;

    // A REQ socket gets all responses in one frame.
    private const int GatheredBytesMax = 16 << 20;

    private readonly Dictionary<ClientConnection, ArrayBufferWriter<byte>> _frames = [];

    /// <summary>Counts a request that will be answered, so that the transport remembers its connection.</summary>
    public static RelayCaller Take(ClientConnection connection, ulong id)
    {
        connection.Outstanding++;
        return new RelayCaller(connection, id);
    }

    /// <summary>Passes on a serialized <see cref="Response"/>.</summary>
    public void Reply(RelayCaller caller, ReadOnlySpan<byte> response)
    {
        ArrayBufferWriter<byte> frame = FrameOf(caller.Connection);
        if (frame.WrittenCount > GatheredBytesMax)
        {
            Fail(caller, Code.OutcomeUnknown, "the responses to the requests in one frame are too large in total",
                "Ask for less in one frame, or use a DEALER socket");
            return;
        }
        RelayFormat.Append(frame, response, caller.Id);
        Answered(caller.Connection, frame);
    }

    public void Fail(RelayCaller caller, Code code, string message, string cure, ReadOnlySpan<byte> reason = default)
    {
        ArrayBufferWriter<byte> frame = FrameOf(caller.Connection);
        WireWriter.AppendResponse(frame, caller.Id, code, reason, message, cure, "", 0);
        Answered(caller.Connection, frame);
    }

    public void Flush()
    {
        foreach ((ClientConnection connection, ArrayBufferWriter<byte> frame) in _frames)
        {
            if (!connection.Delimited || connection.Outstanding == 0)
                Send(connection, frame);
        }
    }

    private void Answered(ClientConnection connection, ArrayBufferWriter<byte> frame)
    {
        connection.Outstanding--;
        if (!connection.Delimited && frame.WrittenCount >= FrameBytes)
            Send(connection, frame);
    }

    private void Send(ClientConnection connection, ArrayBufferWriter<byte> frame)
    {
        _frames.Remove(connection);
        clients.Send(connection, frame.WrittenSpan);
    }

    private ArrayBufferWriter<byte> FrameOf(ClientConnection connection) =>
        _frames.TryGetValue(connection, out ArrayBufferWriter<byte>? frame) ? frame : _frames[connection] = new();
}
