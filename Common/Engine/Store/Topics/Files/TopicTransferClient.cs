using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Sends requests to transfer ports, and waits for one response at a time without blocking.</summary>
/// <remarks>
/// A caller that says which requests it expects to make saves their round trips. When it makes one of them, those that
/// follow go to the same source at once, and their responses are kept. A wrong guess only costs traffic, so the depth
/// begins small, and doubles with each response that is used.
/// </remarks>
/// <param name="transport">Used by nothing else.</param>
/// <param name="clusterId">The cluster that the sources must belong to.</param>
/// <param name="firstId">Different at each start, so that no late response fits a new request.</param>
internal sealed class TopicTransferClient(ITransferClientTransport transport, Guid clusterId, ulong firstId)
{
    /// <summary>The most requests that are sent ahead to one source.</summary>
    public const int AheadRequestsMax = 32;

    /// <summary>The most that they ask for.</summary>
    public const int AheadBytesMax = 8 << 20;

    private const int MessagesPerCallMax = 2 * AheadRequestsMax;

    private readonly byte[] _header = new byte[TransferHeader.SizeBytes];
    private readonly Dictionary<string, Source> _sources = [];
    private readonly OrderedDictionary<TopicTransferRequest, bool> _expected = [];
    private ulong _id = firstId;
    private string _address = "";
    private Exchange? _awaited;
    private bool _hasHeard;
    private long _heardAfterMicros;

    /// <summary>Whether the request waits for its connection.</summary>
    public bool IsConnecting => _awaited is { Unsent: not null };

    /// <summary>Names the next requests in their order, and forgets the responses to those that it had named.</summary>
    public void Expect(IEnumerable<TopicTransferRequest> requests)
    {
        _expected.Clear();
        foreach (TopicTransferRequest request in requests)
            _expected.TryAdd(request, true);
        foreach (Source source in _sources.Values)
            source.Ahead.Clear();
    }

    /// <summary>Sends a request, unless it was sent ahead. The response to an earlier one is dropped.</summary>
    public void Send(string address, TopicTransferRequest request)
    {
        int number = _expected.IndexOf(request);
        if (number < 0)
        {
            Send(address, TransferMessageType.Topic, request.ToByteArray());
            return;
        }
        if (!_sources.TryGetValue(address, out Source? source))
            _sources[address] = source = new Source();
        int skipped = source.Ahead.RemoveAll(exchange => exchange.Number < number);
        Exchange? early = source.Ahead.Find(exchange => exchange.Number == number);
        if (early is not null)
            source.Ahead.Remove(early);
        if (skipped > 0)
            source.Depth = Math.Max(1, source.Depth / 2);
        else if (early is not null)
            source.Depth = Math.Min(2 * source.Depth, AheadRequestsMax);
        Exchange awaited = early ?? Prepare(number);
        ReadAhead(source, number);
        Await(address, awaited);
    }

    /// <summary>Sends any message that has one response.</summary>
    public void Send(string address, TransferMessageType type, byte[] body) =>
        Await(address, new Exchange(++_id, type) { Unsent = body });

    /// <summary>Takes the response, if it has come. Without a request, it only empties the sockets.</summary>
    /// <param name="body">The response, valid until the next call; with a refusal, its text.</param>
    /// <param name="isRefused">Whether the source has refused the request.</param>
    public bool TryReceive(out ReadOnlySpan<byte> body, out bool isRefused)
    {
        SendUnsent();
        body = _awaited?.Response;
        bool hasCome = _awaited?.Response is not null || TryReceiveAwaited(out body);
        isRefused = hasCome && _awaited!.IsRefused;
        if (hasCome)
            _awaited = null;
        return hasCome;
    }

    /// <summary>Whether to give up. The time that the responses to earlier requests have taken does not count.
    /// </summary>
    public bool HasTimedOut(long waitedMicros, long timeoutMicros)
    {
        if (_hasHeard)
            _heardAfterMicros = waitedMicros;
        _hasHeard = false;
        return transport.IsSilent(_address, waitedMicros - _heardAfterMicros, timeoutMicros);
    }

    /// <summary>Closes the connection of the last request.</summary>
    public void Close()
    {
        if (_address.Length > 0)
            transport.Disconnect(_address);
        _sources.Remove(_address);
        _address = "";
        _awaited = null;
    }

    /// <summary>The same, unless it goes to an address.</summary>
    public void CloseOtherThan(string address)
    {
        if (address != _address)
            Close();
    }

    private bool TryReceiveAwaited(out ReadOnlySpan<byte> body)
    {
        for (int i = 0; i < MessagesPerCallMax; i++)
        {
            if (!transport.TryReceive(out string address, out ReadOnlySpan<byte> bytes, out body))
                break;
            if (!TransferHeader.TryDecode(bytes, out TransferHeader header))
                continue;
            bool isRefused = header.Type is not (TransferMessageType.TopicReply or TransferMessageType.Description);
            if (address == _address && header.Stream == _awaited?.Id)
            {
                _awaited.IsRefused = isRefused;
                return true;
            }
            _hasHeard |= address == _address && header.Type == TransferMessageType.TopicReply;
            if (_sources.GetValueOrDefault(address)?.Ahead.Find(one => one.Id == header.Stream) is { } early)
            {
                early.Response = body.ToArray();
                early.IsRefused = isRefused;
            }
        }
        body = default;
        return false;
    }

    private void ReadAhead(Source source, int after)
    {
        long bytes = source.Ahead.Sum(exchange => BytesOf(exchange.Number));
        int next = 1 + (source.Ahead.LastOrDefault()?.Number ?? after);
        while (next < _expected.Count && source.Ahead.Count < source.Depth && bytes + BytesOf(next) <= AheadBytesMax)
        {
            bytes += BytesOf(next);
            source.Ahead.Add(Prepare(next++));
        }
    }

    private long BytesOf(int number) => _expected.GetAt(number).Key.Read?.BytesMax ?? 0;

    private Exchange Prepare(int number) =>
        new(++_id, TransferMessageType.Topic) { Number = number, Unsent = _expected.GetAt(number).Key.ToByteArray() };

    private void Await(string address, Exchange exchange)
    {
        _address = address;
        _awaited = exchange;
        _hasHeard = false;
        _heardAfterMicros = 0;
        SendUnsent();
    }

    // Nothing can be sent while the connection is being made.
    private void SendUnsent()
    {
        if (_awaited is null || !TrySend(_awaited))
            return;
        foreach (Exchange exchange in _sources.GetValueOrDefault(_address)?.Ahead ?? [])
        {
            if (!TrySend(exchange))
                return;
        }
    }

    private bool TrySend(Exchange exchange)
    {
        if (exchange.Unsent is null)
            return true;
        new TransferHeader { Type = exchange.Type, ClusterId = clusterId, Stream = exchange.Id }.Encode(_header);
        if (transport.TrySend(_address, _header, exchange.Unsent))
            exchange.Unsent = null;
        return exchange.Unsent is null;
    }

    private sealed class Source
    {
        /// <summary>The requests that the caller has not made yet, in their expected order.</summary>
        public List<Exchange> Ahead { get; } = [];

        /// <summary>How many there may be.</summary>
        public int Depth { get; set; } = 2;
    }

    private sealed class Exchange(ulong id, TransferMessageType type)
    {
        public ulong Id => id;

        public TransferMessageType Type => type;

        /// <summary>Its place among the expected requests.</summary>
        public int Number { get; init; }

        public byte[]? Unsent { get; set; }

        public byte[]? Response { get; set; }

        public bool IsRefused { get; set; }
    }
}
