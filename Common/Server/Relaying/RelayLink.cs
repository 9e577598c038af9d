using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Relaying;

/// <summary>
/// The connection of a relay to one replica, shared by all callers. It sends each request at most once, and only after
/// the replica has named the expected cluster. It reports every request whose response can no longer arrive.
/// </summary>
/// <remarks>
/// A link ends with its TCP connection, so a request never reaches a process that was not asked for its cluster.
/// </remarks>
internal sealed class RelayLink : IDisposable
{
    private const int ConnectTimeoutMs = 2_000;
    private const int ResponseTimeoutMs = 60_000;
    private const int IdleTimeoutMs = 60_000;
    private const int FramesPerRound = 64;
    private const int ReceiveQueueFrames = 16;
    private const ulong StatusId = 1;

    private readonly Connection _connection;
    private readonly Guid _cluster;
    private readonly Poller _poller;
    private readonly RelayReplies _replies;
    private readonly ZmqMessage _message = new();
    private readonly Dictionary<ulong, Pending> _pending = [];
    private readonly Queue<Batch> _unsent = new();
    private Batch? _filling;
    private ulong _lastId = StatusId;
    private ulong _lastSentId;
    private long _usedAtMs;
    private long _expireAtMs;
    private bool _isConnected;
    private bool _isVerified;
    private string? _trouble;

    /// <exception cref="ZmqException">No socket can be opened.</exception>
    public RelayLink(ZmqContext context, Poller poller, Endpoint target, Guid cluster, RelayReplies replies, long nowMs)
    {
        (_poller, _cluster, _replies, _usedAtMs) = (poller, cluster, replies, nowMs);
        _connection = new Connection(context, target, configured: true, receiveQueueFrames: ReceiveQueueFrames);
        poller.Add(_connection.Socket);
        poller.Add(_connection.Monitor.Socket);
    }

    /// <summary>The cluster that the replica must belong to.</summary>
    public Guid Cluster => _cluster;

    /// <summary>Proves the sessions that callers open through it; null without a keyring.</summary>
    public SessionProofs? Proofs { get; init; }

    /// <summary>Requests that wait for a response.</summary>
    public int Count => _pending.Count;

    /// <summary>Their size.</summary>
    public long Bytes { get; private set; }

    /// <summary>Why the link has ended; null while it is in use.</summary>
    public string? EndReason { get; private set; }

    /// <summary>Queues a serialized <see cref="Request"/>.</summary>
    public void Add(RelayCaller caller, ReadOnlySpan<byte> request, long nowMs)
    {
        if (_filling is null || _lastId - _filling.FirstId + 1 >= RequestFrame.RequestsMax
            || _filling.Frame.WrittenCount + request.Length > RequestFrame.SizeBytesMax)
            _unsent.Enqueue(_filling = new Batch(_lastId + 1));
        RelayFormat.Append(_filling.Frame, request, _filling.LastId = ++_lastId);
        bool isProved = Proofs is not null && SessionProofs.ChangesSession(request);
        _pending.Add(_lastId, new Pending(caller, request.Length, nowMs + ResponseTimeoutMs, isProved));
        Bytes += request.Length;
        // While it connects, this is the time of the first request.
        if (_isVerified)
            _usedAtMs = nowMs;
    }

    /// <summary>Passes on the responses that have arrived, and sends what is queued.</summary>
    public void Work(long nowMs)
    {
        for (int i = 0; i < FramesPerRound && TryReceive(); i++)
        {
        }
        Watch();
        // A failed handshake is followed by the same event as a refused connection.
        bool isDown = _connection.Monitor.WasRefused && !_connection.Endpoint.IsName && _trouble is null;
        if (!_isVerified && (isDown || HasConnectTimedOut(nowMs)))
            EndReason ??= _trouble ?? "it does not answer";
        if (_pending.Count == 0 && nowMs - _usedAtMs > IdleTimeoutMs)
            EndReason ??= "it is not used";
        while (_isVerified && EndReason is null && _unsent.TryPeek(out Batch? batch)
            && _connection.TrySend(batch.Frame.WrittenSpan))
            _lastSentId = _unsent.Dequeue().LastId;
        if (_unsent.Count == 0)
            _filling = null;
        if (nowMs >= _expireAtMs)
            Expire(nowMs);
    }

    /// <summary>Answers all requests that still wait, and closes the socket.</summary>
    public void Dispose()
    {
        foreach (ulong id in _pending.Keys)
            GiveUp(id, EndReason ?? "the relay is stopping");
        _poller.Remove(_connection.Socket);
        _poller.Remove(_connection.Monitor.Socket);
        _connection.Dispose();
        _message.Dispose();
    }

    private bool HasConnectTimedOut(long nowMs)
    {
        LinkGauge gauge = _connection.Monitor.Gauge;
        gauge.Sample();
        return gauge.HasTimedOut((nowMs - _usedAtMs) * 1_000, ConnectTimeoutMs * 1_000L);
    }

    private void Watch()
    {
        while (_connection.Monitor.TryReceive(out SocketEvent happened))
        {
            if (happened.Kind == SocketEventKind.HandshakeSucceeded)
            {
                _isConnected = true;
                // Receiving first makes the socket see the new connection.
                TryReceive();
                var question = new RequestFrame();
                question.Add(StatusId, Request.StatusFieldNumber, RelayFormat.StatusRequest);
                _connection.TrySend(question.Bytes);
            }
            else if (!_isConnected && _connection.Socket.Context.Keys is not null)
            {
                // The socket tries the next key of the cluster by itself; a new link would begin with the first again.
                _trouble = happened.IsTrouble ? happened.Sentence(_connection.Endpoint) : _trouble;
            }
            else if (happened.Kind == SocketEventKind.Disconnected)
            {
                while (TryReceive())
                {
                }
                EndReason ??= "the connection broke";
            }
            else if (happened.IsTrouble)
            {
                EndReason ??= happened.Sentence(_connection.Endpoint);
            }
        }
    }

    private bool TryReceive()
    {
        if (!_connection.Socket.TryReceiveFrame(_message))
            return false;
        var reader = new WireReader(_message.More ? default : _message.Span);
        while (reader.Read())
        {
            ulong id = RelayFormat.IdOf(reader.Bytes);
            if (id == StatusId)
                Verify(reader.Bytes);
            else if (TryRemove(id, out Pending asked))
                _replies.Reply(asked.Caller, asked.IsProved ? Proofs!.Replace(reader.Bytes, _cluster) : reader.Bytes);
        }
        _connection.Socket.SkipRest(_message);
        return true;
    }

    private void Verify(ReadOnlySpan<byte> response)
    {
        Response? answer = Response.Parser.ParseOrNull(response);
        if (answer is { Code: not Code.Ok })
            EndReason ??= answer.Message;
        else if (answer is null || Status.Parser.ParseOrNull(answer.Payload.Span) is not { } status)
            EndReason ??= "it is not a replica";
        else if (!status.ClusterId.Span.SequenceEqual(_cluster.ToByteArray()))
            EndReason ??= "it belongs to another cluster";
        _isVerified = EndReason is null;
    }

    private void Expire(long nowMs)
    {
        _expireAtMs = nowMs + 1_000;
        foreach ((ulong id, Pending pending) in _pending)
        {
            if (pending.DeadlineMs > nowMs)
                continue;
            // A queued request must not be sent after its caller was told that it was not.
            if (id > _lastSentId)
                EndReason ??= "it accepts no requests";
            else
                GiveUp(id, $"no response within {ResponseTimeoutMs / 1_000} s");
        }
    }

    private void GiveUp(ulong id, string why)
    {
        TryRemove(id, out Pending pending);
        RelayCaller caller = pending.Caller;
        if (id > _lastSentId)
        {
            _replies.Fail(caller, Code.NotLeader, $"the request was not relayed to {_connection.Endpoint}: {why}",
                "Try again later", RelayFormat.NotSent);
        }
        else
        {
            _replies.Fail(caller, Code.OutcomeUnknown, $"the request was relayed to {_connection.Endpoint}: {why}",
                "Send a write again only in its session", RelayFormat.Lost);
        }
    }

    private bool TryRemove(ulong id, out Pending pending)
    {
        bool isFound = _pending.Remove(id, out pending);
        Bytes -= pending.Bytes;
        return isFound;
    }

    private readonly record struct Pending(RelayCaller Caller, int Bytes, long DeadlineMs, bool IsProved);

    private sealed class Batch(ulong firstId)
    {
        public ArrayBufferWriter<byte> Frame { get; } = new();

        public ulong FirstId => firstId;

        public ulong LastId { get; set; }
    }
}
