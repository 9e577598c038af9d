using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Fixtures;

/// <summary>Sends requests to a client port as they are, and never repeats one.</summary>
internal sealed class RawClient : IDisposable
{
    private readonly ZmqContext _context;
    private readonly DealerSocket _socket;

    public RawClient(string address, Keyring? keys = null)
    {
        _context = new ZmqContext(keys);
        _socket = new DealerSocket(_context);
        _socket.Options.ReceiveTimeoutMs = 60_000;
        _socket.Connect(Endpoint.Parse(address));
    }

    public void Send(Requests requests) => Assert.True(_socket.SendFrame(requests.ToByteArray()));

    public IEnumerable<Response> Receive()
    {
        using var message = new ZmqMessage();
        while (_socket.ReceiveFrame(message))
        {
            foreach (Response response in Responses.Parser.ParseFrom(message.ToArray()).Responses_)
                yield return response;
        }
    }

    public Response Ask(Requests requests)
    {
        using var message = new ZmqMessage();
        Assert.True(_socket.SendFrame(requests.ToByteArray()) && _socket.ReceiveFrame(message));
        return Assert.Single(Responses.Parser.ParseFrom(message.Span).Responses_);
    }

    public void Dispose()
    {
        _socket.Dispose();
        _context.Dispose();
    }
}
