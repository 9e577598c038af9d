using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;

namespace Chorus.Tests.Topics;

/// <summary>Connects transfer ports in one thread, over links with a round trip and a bandwidth.</summary>
internal sealed class DelayedNetwork(IClock clock)
{
    private readonly Dictionary<string, Port> _ports = [];

    public long RoundTripMicros { get; set; } = 40_000;

    /// <summary>From a source to each of its receivers.</summary>
    public long BytesPerSecond { get; set; } = 1L << 30;

    /// <summary>May change the body of a message from a source, or drop it by returning null.</summary>
    public Func<byte[], byte[]?> Distort { get; set; } = body => body;

    private long Now => clock.MonotonicMicros;

    public ITransferServerTransport Listen(string address, Action wake) => _ports[address] = new(this, address, wake);

    public void Close(string address) => _ports.Remove(address);

    /// <summary>Wakes the sources at which a message has arrived.</summary>
    public void Deliver()
    {
        foreach (Port port in _ports.Values.Where(port => HasArrived(port.Inbox)))
            port.Wake();
    }

    private bool HasArrived(Queue<Message> inbox) => inbox.TryPeek(out Message? next) && next.AtMicros <= Now;

    internal sealed class Client(DelayedNetwork network) : ITransferClientTransport
    {
        private readonly Queue<Message> _inbox = new();
        private readonly ClientConnection _connection = new([1], delimited: false);
        private long _busyUntilMicros;

        /// <summary>What the sources have sent, and it has not taken.</summary>
        public long WaitingBytes => _inbox.Sum(message => (long)message.Body.Length);

        public long ReceivedBytes { get; private set; }

        public bool HasArrived => network.HasArrived(_inbox);

        /// <summary>Hears of each request about topics.</summary>
        public Action<TopicTransferRequest>? Sent { get; init; }

        public bool TrySend(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
        {
            Assert.InRange(body.Length, 0, 64 << 10);
            if (!network._ports.TryGetValue(address, out Port? port))
                return false;
            port.Clients[_connection] = this;
            if (TransferHeader.TryDecode(header, out TransferHeader asked) && asked.Type == TransferMessageType.Topic)
                Sent?.Invoke(TopicTransferRequest.Parser.ParseFrom(body));
            long atMicros = network.Now + (network.RoundTripMicros / 2);
            port.Inbox.Enqueue(new(atMicros, address, _connection, header.ToArray(), body.ToArray()));
            return true;
        }

        public bool TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
        {
            Message? message = network.HasArrived(_inbox) ? _inbox.Dequeue() : null;
            address = message?.Address ?? "";
            header = message?.Header;
            body = message?.Body;
            ReceivedBytes += body.Length;
            return message is not null;
        }

        public void Disconnect(string address)
        {
        }

        public void Post(string from, byte[] header, byte[] body)
        {
            long takesMicros = body.Length * 1_000_000L / network.BytesPerSecond;
            _busyUntilMicros = Math.Max(_busyUntilMicros, network.Now) + takesMicros;
            _inbox.Enqueue(new(_busyUntilMicros + (network.RoundTripMicros / 2), from, _connection, header, body));
        }
    }

    private sealed record Message(
        long AtMicros, string Address, ClientConnection Connection, byte[] Header, byte[] Body);

    private sealed record Port(DelayedNetwork Network, string Address, Action Wake) : ITransferServerTransport
    {
        public Queue<Message> Inbox { get; } = new();

        public Dictionary<ClientConnection, Client> Clients { get; } = [];

        public bool TryReceive(
            out ClientConnection connection, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
        {
            Message? message = Network.HasArrived(Inbox) ? Inbox.Dequeue() : null;
            connection = message?.Connection!;
            header = message?.Header;
            body = message?.Body;
            return message is not null;
        }

        public bool TrySend(ClientConnection connection, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
        {
            if (Network.Distort(body.ToArray()) is { } sent)
                Clients[connection].Post(Address, header.ToArray(), sent);
            return true;
        }
    }
}
