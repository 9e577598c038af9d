using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Google.Protobuf;

namespace Chorus.Common.Recovery;

/// <summary>
/// Makes <see cref="TopicCall"/>s on the calling thread. A source gets them only after its description has said that it
/// has topics, so servers before 0.3.0 get no message that they do not know.
/// </summary>
internal sealed class TopicPeers(Pump pump, IClock clock, Guid clusterId)
{
    private const long TimeoutMicros = 3_000_000;
    private const long PieceTimeoutMicros = 10_000_000;
    private const long ConnectMicros = 5_000;
    private const long PollMicros = 100_000;
    private const long PauseMicrosMin = 500_000;
    private const long PauseMicrosMax = 8_000_000;

    private readonly HashSet<string> _withTopics = [];
    private readonly Dictionary<string, (long PauseMicros, long UntilMicros)> _failed = [];
    private ulong _id = (ulong)Random.Shared.NextInt64();

    /// <summary>How often a source has said that it has never had a topic.</summary>
    public long NoTopicsTotal { get; private set; }

    /// <summary>Whether such a source gets the request all the same. Safe for shards, which came with 0.3.0.</summary>
    public bool AsksEmptySources { get; set; }

    /// <summary>Whether a source has responded to the last request.</summary>
    public bool IsResponding(string address) => !_failed.ContainsKey(address);

    /// <summary>See <see cref="TopicCall"/>. A source that has failed is not asked for up to eight seconds.</summary>
    /// <exception cref="OperationCanceledException">The pump was stopped.</exception>
    public byte[]? Call(string address, TopicTransferRequest request)
    {
        if (_failed.TryGetValue(address, out var failed) && clock.MonotonicMicros < failed.UntilMicros)
            return null;
        if (_withTopics.Contains(address) || HasTopics(address))
            _withTopics.Add(address);
        else if (!AsksEmptySources || !IsResponding(address))
            return null;
        return Exchange(
            address, TransferMessageType.Topic, request.ToByteArray(),
            request.Read is null ? TimeoutMicros : PieceTimeoutMicros);
    }

    private bool HasTopics(string address)
    {
        if (Exchange(address, TransferMessageType.Describe, [], TimeoutMicros) is not { } response
            || LogDescription.Parser.ParseOrNull(response) is not { } description)
            return false;
        if (!description.HasTopics)
            NoTopicsTotal++;
        return description.HasTopics;
    }

    /// <summary>Sends any request that has one response; null if it is refused, or none comes.</summary>
    public byte[]? Exchange(string address, TransferMessageType type, byte[] body, long timeoutMicros)
    {
        byte[] header = new byte[TransferHeader.SizeBytes];
        new TransferHeader { Type = type, ClusterId = clusterId, Stream = ++_id }.Encode(header);
        long began = clock.MonotonicMicros;
        ITransferClientTransport transport = pump.Transport;
        (bool isSent, bool isOver) = (false, false);
        byte[]? response = null;
        pump.WorkUntil(
            () => isOver,
            () =>
            {
                isSent = isSent || transport.TrySend(address, header, body);
                isOver = TryReceive(address, out response)
                    || transport.HasTimedOut(address, clock.MonotonicMicros - began, timeoutMicros);
            },
            () => clock.MonotonicMicros + (isSent ? PollMicros : ConnectMicros));
        if (response is null)
            Avoid(address);
        else
            _failed.Remove(address);
        return response;
    }

    // True with null: the source has refused.
    private bool TryReceive(string address, out byte[]? response)
    {
        response = null;
        while (pump.Transport.TryReceive(out string from, out ReadOnlySpan<byte> bytes, out ReadOnlySpan<byte> body))
        {
            if (from != address || !TransferHeader.TryDecode(bytes, out TransferHeader header) || header.Stream != _id)
                continue;
            if (header.Type is TransferMessageType.TopicReply or TransferMessageType.Description)
                response = body.ToArray();
            return true;
        }
        return false;
    }

    private void Avoid(string address)
    {
        long pause = Math.Clamp(2 * _failed.GetValueOrDefault(address).PauseMicros, PauseMicrosMin, PauseMicrosMax);
        _failed[address] = (pause, clock.MonotonicMicros + pause);
        _withTopics.Remove(address);
        pump.Transport.Disconnect(address);
    }
}
