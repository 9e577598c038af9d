using Chorus.Common.Hosting;
using Chorus.Common.Replica;
using Chorus.Common.Storage;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Messaging;

/// <summary>
/// The socket on which clients or joining nodes ask: a ROUTER that answers DEALER sockets (<c>[payload]</c>)
/// and REQ sockets (<c>[empty][payload]</c>), also through proxies (<see cref="Envelope"/>). Everything else that
/// arrives is dropped and counted. Owned by the loop's thread, which may be another one than the one that makes it.
/// </summary>
internal sealed class ZmqClientTransport : IClientTransport, IDisposable
{
    // So many bad messages in a row end a call, so that a flood of them cannot hold the loop.
    private const int GarbagePerCallMax = 64;

    private readonly RouterSocket _socket;
    private readonly ListenerWatch _watch;
    private readonly ZmqMessage _identity = new();
    private readonly ZmqMessage _frame = new();
    private readonly Envelope _envelope = new();
    private readonly RouterClients _clients;
    private readonly bool _takesJoins;
    private readonly AccessLog _access;
    private readonly ConnectionLimits _limits;
    private LocalClients? _local;
    private bool _isLocalTurn;

    /// <summary>Listens.</summary>
    /// <param name="context">Outlives the transport.</param>
    /// <param name="endpoint">Where; port 0 lets the system choose.</param>
    /// <param name="flag">
    /// The flag with which the user chose the endpoint, for the message when it is taken.
    /// </param>
    /// <param name="options">Limits; defaults when null.</param>
    /// <param name="logger">Hears of connections that fail; nobody when null.</param>
    /// <exception cref="ZmqException">The port is in use, or the address is not this machine's.</exception>
    public ZmqClientTransport(
        ZmqContext context,
        Endpoint endpoint,
        string flag = "-port",
        ZmqTransportOptions? options = null,
        ILogger? logger = null)
    {
        options ??= new ZmqTransportOptions();
        _takesJoins = options.Door == PortKind.Joins;
        logger ??= NullLogger.Instance;
        _limits = new ConnectionLimits
        {
            MessageBytesMax = options.FrameSizeBytesMax + ConnectionLimits.MessageOverheadBytes,
            WaitingBytesMax = MemoryBudget.Share(32, options.WaitingBytesMax),
            WaitingBytesInAllMax = MemoryBudget.Share(32, options.WaitingBytesInAllMax),
        };
        _socket = ListenerWatch.OpenRouter(context, endpoint, flag, options, _limits, logger, out _watch);
        _clients = new RouterClients(options.ConnectionsMax, _watch, logger);
        _access = new AccessLog(logger, new SystemClock());
    }

    /// <summary>Where it listens, with the port that the system chose when 0 was asked for.</summary>
    public Endpoint LocalEndpoint => _watch.Endpoint;

    /// <summary>The socket to wait for in a <see cref="Poller"/>.</summary>
    public ZmqSocket Socket => _socket;

    /// <summary>Tells who belongs to another port where to go; null: such messages are garbage.</summary>
    public Signpost? Signpost { get; init; }

    /// <inheritdoc/>
    public long DroppedTotal { get; private set; }

    /// <summary>Messages received that were not of a known shape, since the start.</summary>
    public long GarbageTotal { get; private set; }

    /// <summary>
    /// Messages received and dropped because too many clients waited for answers, since the start.
    /// </summary>
    public long RefusedTotal => _clients.RefusedTotal;

    /// <summary>
    /// Whether a request of the link waits. It wakes the loop only once, so the loop must not sleep while this is true.
    /// </summary>
    internal bool HasLocalRequests => _local is { HasRequests: true };

    /// <summary>Also serves the clients within this process, until the disposal.</summary>
    /// <param name="link">Their link.</param>
    /// <param name="wakeup">Is signalled for each of their frames.</param>
    internal void Serve(LocalLink link, Wakeup wakeup)
    {
        link.Listen(_socket.Context, wakeup.Signal);
        _local = new LocalClients(link, _limits, _watch.NoteCut);
    }

    /// <inheritdoc/>
    public bool TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame)
    {
        if (_local is null)
            return TryReceiveRemote(out connection, out frame);
        // The link and the socket take turns, so that neither can starve the other.
        _isLocalTurn = !_isLocalTurn;
        return _isLocalTurn
            ? _local.TryReceive(out connection!, out frame) || TryReceiveRemote(out connection, out frame)
            : TryReceiveRemote(out connection, out frame) || _local.TryReceive(out connection!, out frame);
    }

    private bool TryReceiveRemote(out ClientConnection connection, out ReadOnlySpan<byte> frame)
    {
        connection = null!;
        frame = default;
        for (int attempts = 0; attempts < GarbagePerCallMax; attempts++)
        {
            if (!_socket.TryReceiveFrame(_identity))
            {
                _watch.Look();
                return false;
            }

            bool isWhole = _identity.More && _envelope.TryReceive(_socket, _frame);
            ConnectionTraffic traffic = _watch.Taken(_frame, exactly: _clients.MayBeNew(_identity.Span));
            if (!isWhole)
            {
                GarbageTotal++;
                _watch.NoteGarbage();
                continue;
            }

            if (!_watch.Admits(_frame, out TrustedKey? holder))
                continue;
            if (Signpost?.Redirect(_frame.Span) is { } answer)
            {
                GarbageTotal++;
                _socket.TryAnswer(_identity.Span, answer, _envelope.ToArray());
                continue;
            }

            if (_takesJoins && holder?.RefuseJoin(_frame.Span) is { } refusal)
            {
                _access.Refused(holder.Principal().Description, traffic.Address, "a join", "not allowed for this key");
                _socket.TryAnswer(_identity.Span, [refusal.ToByteArray()], _envelope.ToArray());
                continue;
            }

            if (!_clients.TryAdmit(_identity.Span, traffic, out ClientConnection? known))
                continue;
            known.Caller = holder?.Principal();
            connection = _envelope.IsEmpty ? known : Question(known);
            frame = _frame.Span;
            return true;
        }

        return false;
    }

    /// <inheritdoc/>
    public void Send(ClientConnection connection, ReadOnlySpan<byte> frame)
    {
        if (LocalClients.Owns(connection))
        {
            if (!_local!.TrySend(connection, frame))
                DroppedTotal++;
            return;
        }

        bool sent = connection.Traffic is not { IsReplaced: true }
            && _socket.TrySendFrame(connection.Identity, more: true);
        if (sent)
        {
            foreach (byte[] part in connection.Envelope)
                sent &= _socket.TrySendFrame(part, more: true);
            sent &= _socket.TrySendFrame(frame);
        }

        if (!sent)
            DroppedTotal++;
        else if (connection.Traffic is { } traffic)
            _watch.Sent(traffic, frame.Length);
        _clients.Answered(connection);
    }

    /// <summary>Stops listening.</summary>
    public void Dispose()
    {
        _local?.Dispose();
        _watch.Dispose();
        _socket.Dispose();
        _identity.Dispose();
        _frame.Dispose();
    }

    // A question in an envelope is answered in the same one, in one frame: so it is a connection of its own.
    private ClientConnection Question(ClientConnection client) => new(client.Identity, _envelope.IsDelimited)
    {
        Envelope = _envelope.ToArray(),
        Traffic = client.Traffic,
        Caller = client.Caller,
    };
}
