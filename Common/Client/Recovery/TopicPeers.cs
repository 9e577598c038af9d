using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;

namespace Chorus.Common.Recovery;

/// <summary>
/// Makes <see cref="TopicCall"/>s on the calling thread. A source gets them only after its description has said that it
/// has topics, so servers before 0.3.0 get no message that they do not know.
/// </summary>
/// <param name="pump">Carries the requests, and does the waiting.</param>
/// <param name="clock">Time.</param>
/// <param name="clusterId">The cluster that the sources must belong to.</param>
/// <param name="firstId">Numbers the requests; null: a random number.</param>
internal sealed class TopicPeers(IPump pump, IClock clock, Guid clusterId, ulong? firstId = null)
{
    private const long TimeoutMicros = 3_000_000;
    private const long PieceTimeoutMicros = 10_000_000;
    private const long ConnectMicros = 5_000;
    private const long PollMicros = 100_000;
    private const long PauseMicrosMin = 500_000;
    private const long PauseMicrosMax = 8_000_000;

    private readonly HashSet<string> _withTopics = [];
    private readonly Dictionary<string, SourceHealth> _failed = [];
    private readonly TopicTransferClient _client =
        new(pump.Transport, clusterId, firstId ?? (ulong)Random.Shared.NextInt64());

    /// <summary>Other work of the thread, which goes on while it waits. It returns when it is due again.</summary>
    public Func<long> Meanwhile { get; set; } = () => long.MaxValue;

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
        if (_failed.TryGetValue(address, out SourceHealth? health) && !health.IsReady(clock.MonotonicMicros))
            return null;
        if (_withTopics.Contains(address) || HasTopics(address))
            _withTopics.Add(address);
        else if (!AsksEmptySources || !IsResponding(address))
            return null;
        _client.Send(address, request);
        return AwaitResponse(address, request.Read is null ? TimeoutMicros : PieceTimeoutMicros);
    }

    /// <inheritdoc cref="TopicTransferClient.Expect"/>
    public void Expect(IEnumerable<TopicTransferRequest> requests) => _client.Expect(requests);

    /// <summary>Waits between calls, and does the work of <see cref="Meanwhile"/>.</summary>
    /// <exception cref="OperationCanceledException">The pump was stopped.</exception>
    public void Pause(long micros)
    {
        long untilMicros = clock.MonotonicMicros + micros;
        long nextMicros = untilMicros;
        _client.Expect([]);
        pump.WorkUntil(
            () => clock.MonotonicMicros >= untilMicros,
            () =>
            {
                // A response that nothing waits for would end every wait at once.
                _client.TryReceive(out _, out _);
                nextMicros = Math.Min(untilMicros, Meanwhile());
            },
            () => nextMicros);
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
        _client.Send(address, type, body);
        return AwaitResponse(address, timeoutMicros);
    }

    private byte[]? AwaitResponse(string address, long timeoutMicros)
    {
        long began = clock.MonotonicMicros;
        long nextMicros = began;
        bool isOver = false;
        byte[]? response = null;
        pump.WorkUntil(
            () => isOver,
            () =>
            {
                bool wasConnecting = _client.IsConnecting;
                isOver = _client.TryReceive(out ReadOnlySpan<byte> body, out bool isRefused);
                response = isOver && !isRefused ? body.ToArray() : null;
                // On a slow disk, the other work may have kept the request from leaving for seconds.
                if (wasConnecting && !_client.IsConnecting)
                    began = clock.MonotonicMicros;
                isOver = isOver || _client.HasTimedOut(clock.MonotonicMicros - began, timeoutMicros);
                nextMicros = Meanwhile();
            },
            () => Math.Min(nextMicros, clock.MonotonicMicros + (_client.IsConnecting ? ConnectMicros : PollMicros)));
        if (response is null)
            Avoid(address);
        else
            _failed.Remove(address);
        return response;
    }

    private void Avoid(string address)
    {
        _failed.TryAdd(address, new SourceHealth(PauseMicrosMin, PauseMicrosMax));
        _failed[address].Fail(clock.MonotonicMicros);
        _withTopics.Remove(address);
        _client.Close();
    }
}
