using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Sends one request at a time to a transfer port, and waits for its response without blocking.</summary>
/// <param name="transport">Used by nothing else.</param>
/// <param name="clusterId">The cluster that the sources must belong to.</param>
/// <param name="firstId">Different at each start, so that no late response fits a new request.</param>
internal sealed class TopicTransferClient(ITransferClientTransport transport, Guid clusterId, ulong firstId)
{
    private const int MessagesPerCallMax = 16;

    private readonly byte[] _header = new byte[TransferHeader.SizeBytes];
    private ulong _id = firstId;
    private string _address = "";
    private byte[]? _unsent;

    /// <summary>Sends a request. The response to an earlier one is dropped.</summary>
    public void Send(string address, TopicTransferRequest request)
    {
        if (address != _address)
            Close();
        new TransferHeader { Type = TransferMessageType.Topic, ClusterId = clusterId, Stream = ++_id }.Encode(_header);
        (_address, _unsent) = (address, request.ToByteArray());
        SendUnsent();
    }

    /// <summary>Takes the response, if it has come.</summary>
    /// <param name="body">The response, valid until the next call; with a refusal, its text.</param>
    /// <param name="isRefused">Whether the source has refused the request.</param>
    public bool TryReceive(out ReadOnlySpan<byte> body, out bool isRefused)
    {
        SendUnsent();
        for (int i = 0; i < MessagesPerCallMax; i++)
        {
            if (!transport.TryReceive(out string address, out ReadOnlySpan<byte> bytes, out body))
                break;
            if (address != _address || !TransferHeader.TryDecode(bytes, out TransferHeader header)
                || header.Stream != _id)
                continue;
            isRefused = header.Type != TransferMessageType.TopicReply;
            return true;
        }
        body = default;
        return isRefused = false;
    }

    /// <inheritdoc cref="ITransferClientTransport.HasTimedOut"/>
    public bool HasTimedOut(long waitedMicros, long timeoutMicros) =>
        transport.HasTimedOut(_address, waitedMicros, timeoutMicros);

    /// <summary>Closes the connection.</summary>
    public void Close()
    {
        if (_address.Length > 0)
            transport.Disconnect(_address);
        (_address, _unsent) = ("", null);
    }

    // Nothing can be sent while the connection is being made.
    private void SendUnsent()
    {
        if (_unsent is not null && transport.TrySend(_address, _header, _unsent))
            _unsent = null;
    }
}
