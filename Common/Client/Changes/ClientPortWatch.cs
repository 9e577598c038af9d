using System.Diagnostics;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>The requests and responses of a <see cref="KeyWatch"/> that uses client ports instead of feeds.</summary>
internal sealed class ClientPortWatch(byte[] prefix)
{
    // Well within the five seconds after which a replica ends the watch.
    private static readonly TimeSpan RenewAfter = TimeSpan.FromSeconds(1);

    private readonly byte[] _request =
        new Requests { Requests_ = { new Request { Id = 1, Watch = ByteString.CopyFrom(prefix) } } }.ToByteArray();
    private ZmqSocket? _socket;
    private long _sentTimestamp;

    /// <summary>Sends the request if the socket is new, or the watch is due for renewal.</summary>
    public void Renew(ZmqSocket socket)
    {
        if ((socket != _socket || Stopwatch.GetElapsedTime(_sentTimestamp) > RenewAfter)
            && socket.TrySendFrame(_request))
            (_socket, _sentTimestamp) = (socket, Stopwatch.GetTimestamp());
    }

    /// <summary>Reads a frame; null if it holds no event.</summary>
    /// <exception cref="ClientException">The replica refuses the watch for good.</exception>
    public static WatchEvent? Read(ReadOnlySpan<byte> frame)
    {
        if (Responses.Parser.ParseOrNull(frame)?.Responses_ is not [var response, ..])
            return null;
        if (response.Code == Code.BadRequest)
            throw new ClientException(new ClientResult(response.Code, default, 0, response.Message, response.Cure));
        return response is { Code: Code.Ok, Payload.IsEmpty: false }
            ? WatchEvent.Parser.ParseOrNull(response.Payload.Span)
            : null;
    }
}
