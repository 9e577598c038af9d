using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>A request to a transfer port, and its outcome.</summary>
internal sealed record TopicExchange(ulong Id, TransferMessageType Type, byte[] Body, MessageParser Parser)
{
    public bool IsOver { get; set; }

    /// <summary>Null if the source has refused the request, or has not responded.</summary>
    public IMessage? Response { get; set; }

    public bool HasFailed => IsOver && Response is null;
}

/// <summary>Carries requests about topics to other nodes, many at a time. It never waits. Used by one thread.</summary>
/// <remarks>
/// Replicas, Loggers and backups all treat a failed source by the rule of this class. A source that refuses a request
/// or stays silent loses all its open requests, and those that follow end at once until its pause is over. After that,
/// as at the start, it must describe itself before it gets any other request. So a dead source costs one short timeout
/// for each pause, and a source without topics gets no requests about them. See "Failed sources" in
/// docs/design/copying.md.
/// </remarks>
/// <param name="transport">Used by nothing else.</param>
/// <param name="clusterId">The cluster that the sources must belong to.</param>
/// <param name="clock">Time.</param>
/// <param name="firstId">Different at each start, so that no late response fits a new request; null: random.</param>
internal sealed class TopicTransferClient(
    ITransferClientTransport transport, Guid clusterId, IClock clock, ulong? firstId = null)
{
    /// <summary>The most requests that are under way to one source. Further ones wait here.</summary>
    public const int SentMax = 32;

    private const int PatienceMax = 16;
    private const long ReadMicrosMax = 32_000_000;
    private const long ConnectMicros = 5_000;
    private const long PollMicros = 100_000;

    // An unused connection is closed after this time, since its source may have left the cluster.
    private const long IdleMicros = 60_000_000;

    private readonly byte[] _header = new byte[TransferHeader.SizeBytes];
    private readonly Dictionary<string, Source> _sources = [];
    private ulong _id = firstId ?? (ulong)Random.Shared.NextInt64();

    /// <summary>How long a source may be silent. Its pauses last from a sixth to three times as long.</summary>
    public long TimeoutMicros { get; init; } = 3_000_000;

    /// <summary>The same for a piece of a file. It doubles whenever it runs out, since a disk may be slow.</summary>
    public long ReadTimeoutMicros { get; init; } = 10_000_000;

    /// <summary>How often a source has said that it has never had a topic.</summary>
    public long NoTopicsTotal { get; private set; }

    /// <summary>Whether such a source gets the requests all the same.</summary>
    public bool AsksEmptySources { get; set; }

    /// <summary>When <see cref="Work"/> is due although nothing has arrived.</summary>
    public long NextWorkMicros => _sources.Values.Where(source => !source.IsIdle)
        .Select(source => clock.MonotonicMicros + (source.Sent.Count == 0 ? ConnectMicros : PollMicros))
        .DefaultIfEmpty(long.MaxValue).Min();

    /// <summary>Whether the last request for a source has ended without a response.</summary>
    public bool IsSilent(string address) => _sources.GetValueOrDefault(address) is { IsSilent: true };

    /// <summary>Asks a source for its topics. The response is a <see cref="TopicCatalog"/>.</summary>
    public TopicExchange AskForCatalog(string address, TopicCatalogRequest request) =>
        Ask(address, new TopicTransferRequest { Catalog = request }, TopicCatalog.Parser);

    /// <summary>Asks for the files of a partition from an offset on, as an <see cref="ExtentList"/>.</summary>
    public TopicExchange AskForExtents(string address, ExtentKey from)
    {
        ExtentListRequest list = new() { Files = from.Files, Partition = (uint)from.Partition, Offset = from.First };
        return Ask(address, new TopicTransferRequest { Extents = list }, ExtentList.Parser);
    }

    /// <summary>Asks for an <see cref="ExtentPiece"/>.</summary>
    public TopicExchange AskForPiece(string address, ExtentRead request) =>
        Ask(address, new TopicTransferRequest { Read = request }, ExtentPiece.Parser);

    /// <summary>Sends any message that has one response.</summary>
    public TopicExchange Send(string address, TransferMessageType type, byte[] body, MessageParser parser)
    {
        long now = clock.MonotonicMicros;
        if (!_sources.TryGetValue(address, out Source? source))
            _sources[address] = source = new Source(address, new SourceHealth(TimeoutMicros / 6, 3 * TimeoutMicros));
        var exchange = new TopicExchange(++_id, type, body, parser) { IsOver = !source.Health.IsReady(now) };
        if (exchange.IsOver)
            return exchange;
        if (source.IsIdle)
            source.ActiveAtMicros = now;
        if (source.IsIdle && !source.HasTopics && type == TransferMessageType.Topic)
            source.Unsent.Enqueue(new TopicExchange(++_id, TransferMessageType.Describe, [], LogDescription.Parser));
        source.Unsent.Enqueue(exchange);
        Transmit(source);
        return exchange;
    }

    /// <summary>Takes the responses that have come, sends what has waited, and gives up on silent sources.</summary>
    public void Work()
    {
        for (int i = 0; i < 2 * SentMax && transport.TryReceive(out string address, out var frame, out var body); i++)
        {
            if (TransferHeader.TryDecode(frame, out TransferHeader header)
                && _sources.TryGetValue(address, out Source? source) && source.Sent.Any(one => one.Id == header.Stream))
                Take(source, header, body);
        }
        foreach (Source source in _sources.Values)
        {
            Transmit(source);
            CheckSilence(source);
        }
    }

    private TopicExchange Ask(string address, TopicTransferRequest request, MessageParser parser) =>
        Send(address, TransferMessageType.Topic, request.ToByteArray(), parser);

    private void Transmit(Source source)
    {
        while (source.Sent.Count < (source.HasTopics ? SentMax : 1) && source.Unsent.TryPeek(out TopicExchange? next))
        {
            new TransferHeader { Type = next.Type, ClusterId = clusterId, Stream = next.Id }.Encode(_header);
            // Nothing can be sent while the connection is being made.
            if (!transport.TrySend(source.Address, _header, next.Body))
                return;
            // On a slow disk, other work of this thread may have kept the request from leaving for seconds.
            if (source.Sent.Count == 0)
                source.ActiveAtMicros = clock.MonotonicMicros;
            source.Sent.Enqueue(source.Unsent.Dequeue());
        }
    }

    private void Take(Source source, in TransferHeader header, ReadOnlySpan<byte> body)
    {
        // Responses come in order, so those to earlier requests were lost.
        TopicExchange exchange;
        do
        {
            exchange = source.Sent.Dequeue();
            exchange.IsOver = true;
        }
        while (exchange.Id != header.Stream);
        if (header.Type is TransferMessageType.TopicReply or TransferMessageType.Description)
            exchange.Response = exchange.Parser.ParseOrNull(body);
        if (exchange.Response is ExtentPiece && clock.MonotonicMicros - source.ActiveAtMicros < ReadTimeoutMicros)
            source.Patience = Math.Max(1, source.Patience - 1);
        source.ActiveAtMicros = clock.MonotonicMicros;
        if (exchange.Response is null)
        {
            Fail(source);
        }
        else if (exchange.Response is LogDescription description)
        {
            source.HasTopics = description.HasTopics;
            NoTopicsTotal += source.HasTopics ? 0 : 1;
            if (!source.HasTopics && !AsksEmptySources)
                source.EndAll();
        }
        else
        {
            source.IsSilent = false;
            source.Health.Succeed();
        }
    }

    private void CheckSilence(Source source)
    {
        long silentMicros = clock.MonotonicMicros - source.ActiveAtMicros;
        bool awaitsPiece = source.Sent.TryPeek(out TopicExchange? oldest) && oldest.Parser == ExtentPiece.Parser;
        long readMicros = Math.Min(source.Patience * ReadTimeoutMicros, ReadMicrosMax);
        long timeoutMicros = awaitsPiece ? readMicros : TimeoutMicros;
        if (!source.IsIdle && transport.IsSilent(source.Address, silentMicros, timeoutMicros))
        {
            if (awaitsPiece)
                source.Patience = Math.Min(2 * source.Patience, PatienceMax);
            Fail(source);
        }
        else if (source.IsIdle && silentMicros >= IdleMicros)
        {
            transport.Disconnect(source.Address);
            _sources.Remove(source.Address);
        }
    }

    private void Fail(Source source)
    {
        source.EndAll();
        source.HasTopics = false;
        source.ActiveAtMicros = clock.MonotonicMicros;
        source.Health.Fail(clock.MonotonicMicros);
        transport.Disconnect(source.Address);
    }

    private sealed record Source(string Address, SourceHealth Health)
    {
        public Queue<TopicExchange> Unsent { get; } = new();

        public Queue<TopicExchange> Sent { get; } = new();

        public bool IsIdle => Unsent.Count + Sent.Count == 0;

        /// <summary>Whether its description has said so since its last failure.</summary>
        public bool HasTopics { get; set; }

        public bool IsSilent { get; set; }

        /// <summary>When it last responded, or the wait for it began.</summary>
        public long ActiveAtMicros { get; set; }

        /// <summary>Multiplies the timeout for a piece.</summary>
        public int Patience { get; set; } = 1;

        public void EndAll()
        {
            while (Sent.TryDequeue(out TopicExchange? exchange) || Unsent.TryDequeue(out exchange))
                exchange.IsOver = true;
            IsSilent = true;
        }
    }
}
