using System.Text;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Storage;
using Chorus.Common.Transfer;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Messaging;

/// <summary>
/// The socket on which receivers ask for what a source has: a ROUTER. A message is one frame, or two with a body; what
/// has another shape is dropped and counted. Owned by the thread that serves, which may be another one than the one
/// that makes it.
/// </summary>
internal sealed class ZmqTransferServer : ITransferServerTransport, IDisposable
{
    // So many bad messages in a row end a call, so that a flood of them cannot hold the thread.
    private const int GarbagePerCallMax = 64;

    private readonly RouterSocket _socket;
    private readonly ListenerWatch _watch;
    private readonly ZmqMessage _identity = new();
    private readonly ZmqMessage _header = new();
    private readonly ZmqMessage _body = new();
    private readonly RouterClients _receivers;
    private readonly AccessLog _access;

    /// <summary>Listens.</summary>
    /// <param name="context">Outlives the transport.</param>
    /// <param name="endpoint">Where; port 0 lets the system choose.</param>
    /// <param name="flag">
    /// The flag with which the user chose the endpoint, for the message when it is taken.
    /// </param>
    /// <param name="options">Limits; <see cref="DefaultLimits"/> when null.</param>
    /// <param name="logger">Hears of connections that fail; nobody when null.</param>
    /// <exception cref="ZmqException">The port is in use, or the address is not this machine's.</exception>
    public ZmqTransferServer(
        ZmqContext context,
        Endpoint endpoint,
        string flag = "-hrecov",
        ZmqTransportOptions? options = null,
        ILogger? logger = null)
    {
        options ??= DefaultLimits;
        logger ??= NullLogger.Instance;
        var limits = new ConnectionLimits
        {
            // A header, and a body beside it.
            MessageBytesMax = (2 * options.FrameSizeBytesMax) + ConnectionLimits.MessageOverheadBytes,
            // Only responses to clients are counted; credit bounds the streams.
            WaitingBytesMax = MemoryBudget.Share(32, options.WaitingBytesMax),
            WaitingBytesInAllMax = MemoryBudget.Share(32, options.WaitingBytesInAllMax),
        };
        _socket = ListenerWatch.OpenRouter(
            context, endpoint, flag, options with { Door = PortKind.Transfer }, limits, logger, out _watch,
            // A receiver may pause for its disk; the server gives up its streams after the same time.
            configure: static socket => socket.Liveness = new TcpLiveness(60));
        _receivers = new RouterClients(options.ConnectionsMax, _watch, logger);
        _access = new AccessLog(logger, new SystemClock());
    }

    /// <summary>
    /// Requests are small, so nobody may send much; and twice as many chunks may wait for a receiver as the server
    /// sends ahead.
    /// </summary>
    public static ZmqTransportOptions DefaultLimits { get; } = new()
    {
        FrameSizeBytesMax = 64 << 10,
        SendQueueFrames = 128,
        ReceiveQueueFrames = 256,
        ConnectionsMax = 1024,
    };

    /// <summary>Where it listens, with the port that the system chose when 0 was asked for.</summary>
    public Endpoint LocalEndpoint => _watch.Endpoint;

    /// <summary>The socket to wait for in a <see cref="Poller"/>.</summary>
    public ZmqSocket Socket => _socket;

    /// <summary>Tells who belongs to another port where to go; null: such messages are garbage.</summary>
    public Signpost? Signpost { get; init; }

    /// <summary>Answers the frames of clients; null if this port has none.</summary>
    internal ClientFrameHandler? Clients { get; init; }

    /// <summary>The responses to them. <see cref="TryReceive"/> sends those that are ready.</summary>
    internal ClientReplies Replies { get; } = new();

    /// <summary>Messages received that were not of a known shape, since the start.</summary>
    public long GarbageTotal { get; private set; }

    /// <summary>Messages received and dropped because too many receivers have streams, since the start.</summary>
    public long RefusedTotal => _receivers.RefusedTotal;

    /// <inheritdoc/>
    public bool TryReceive(
        out ClientConnection connection, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
    {
        connection = null!;
        header = body = default;
        for (int attempts = 0; attempts < GarbagePerCallMax; attempts++)
        {
            Replies.Send(_socket, _watch);
            if (!_socket.TryReceiveFrame(_identity))
            {
                _watch.Look();
                return false;
            }

            bool isWhole = TryReceiveFrames(out bool two);
            ConnectionTraffic traffic = _watch.Taken(_header, exactly: _receivers.MayBeNew(_identity.Span));
            if (!isWhole)
            {
                GarbageTotal++;
                _watch.NoteGarbage();
                continue;
            }

            if (!_watch.Admits(_header, out TrustedKey? holder))
                continue;
            if (TryAnswerClient(holder, traffic))
                continue;

            if (Signpost?.Redirect(_header.Span) is { } answer)
            {
                GarbageTotal++;
                _socket.TryAnswer(_identity.Span, answer);
                continue;
            }

            if (holder is not null && !Allows(holder.Principal(), traffic))
                continue;
            if (!_receivers.TryAdmit(_identity.Span, traffic, out ClientConnection? known))
                continue;
            known.Caller = holder?.Principal();
            connection = known;
            header = _header.Span;
            body = two ? _body.Span : default;
            return true;
        }

        return false;
    }

    /// <inheritdoc/>
    public bool TrySend(ClientConnection connection, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body) =>
        connection.Traffic is not { IsReplaced: true }
        && _socket.TrySendFrame(connection.Identity, more: true)
        && _socket.TrySendFrame(header, more: body.Length > 0)
        && (body.Length == 0 || _socket.TrySendFrame(body));

    /// <summary>Stops listening.</summary>
    public void Dispose()
    {
        _watch.Dispose();
        _socket.Dispose();
        _identity.Dispose();
        _header.Dispose();
        _body.Dispose();
    }

    private bool TryAnswerClient(TrustedKey? holder, ConnectionTraffic traffic)
    {
        if (Clients is null)
            return false;
        Action<ReadOnlySpan<byte>> reply = Replies.To(_identity.Span.ToArray(), traffic);
        if (!Clients(_header.Span, holder?.Principal(), traffic.Address, reply))
            return false;
        // The table notices when another connection takes over the routing id before the response is ready.
        _receivers.TryAdmit(_identity.Span, traffic, out _);
        return true;
    }

    // The server does nothing but count and refuse for a header that it cannot read.
    private bool Allows(Principal caller, ConnectionTraffic traffic)
    {
        if (!TransferHeader.TryDecode(_header.Span, out TransferHeader request)
            || caller.Check(Permissions.OfTransfer(request.Type.ToString())) is not { } denial)
            return true;
        _access.Refused(caller.Description, traffic.Address, "state transfer", denial.Message);
        byte[] header = new byte[TransferHeader.SizeBytes];
        new TransferHeader
        {
            Type = TransferMessageType.Refused,
            Refusal = TransferRefusal.NotServed,
            ClusterId = request.ClusterId,
            Stream = request.Stream,
        }.Encode(header);
        _socket.TryAnswer(_identity.Span, [header, Encoding.UTF8.GetBytes($"{denial.Message}. {denial.Cure}.")]);
        return false;
    }

    // What follows the routing id: a header, and perhaps a body; nothing else.
    private bool TryReceiveFrames(out bool two)
    {
        two = false;
        if (!_identity.More || !_socket.TryReceiveFrame(_header))
            return false;
        two = _header.More && _socket.TryReceiveFrame(_body);
        if (_header.Length > 0 && !(two && _body.More))
            return true;
        _socket.SkipRest(two ? _body : _header);
        return false;
    }
}
