using System.Buffers.Binary;
using Chorus.Common.Replica;
using Chorus.Common.Storage;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Messaging;

/// <summary>
/// Looks after the connections that come in at one socket: tells of them, counts them, and ends those on which too many
/// bytes wait. Made when the socket listens, owned by its thread, disposed before it.
/// </summary>
internal sealed class ListenerWatch : IDisposable
{
    /// <summary>
    /// Connections that the system may keep waiting until they are taken: those beyond it try again after a second.
    /// </summary>
    internal const int Backlog = 4_096;

    /// <summary>How often <see cref="Look()"/> is due while bytes arrive.</summary>
    internal const long LookMicros = LookIntervalMs * 1_000;

    private const int LookIntervalMs = 20;

    // A socket that never is empty is looked after, too, whenever each of its connections has had several turns.
    private const int MessagesBetweenLooks = 1_024;

    private const int CutRememberedMax = 4_096;

    private const int CallerLookups = 5;
    private const int CallerLookupPauseMs = 200;

    private const int CutCause = -1;
    private const int ReplacedCause = -2;
    private const int SenderCause = -3;
    private const int BacklogCause = -10;

    // A frame's header on the wire, and what CURVE adds to it.
    private const int FrameHeaderBytes = 2;
    private const int CurveBytes = 33;

    private readonly ZmqSocket _socket;
    private readonly SocketMonitor _monitor;
    private readonly Endpoint _endpoint;
    private readonly ILogger _logger;
    private readonly SocketCounters _counters;
    private readonly ConnectionMeter _meter;
    private readonly LogThrottle _told = new();
    private readonly HashSet<int> _cut = [];
    private readonly long _bytesBetweenLooks;
    private BacklogGuard? _backlog;
    private long _sentBytes;
    private long _lookAtMs;
    private int _messages;
    private int _removals;

    /// <summary>Begins to look.</summary>
    internal ListenerWatch(ZmqSocket socket, Endpoint endpoint, ConnectionLimits limits, ILogger logger)
    {
        _socket = socket;
        _monitor = new SocketMonitor(socket);
        _counters = socket.Context.Counters;
        _endpoint = endpoint;
        _logger = logger;
        _bytesBetweenLooks = limits.WaitingBytesInAllMax / 2;
        IConnectionGauge gauge = socket.Direct ?? (IConnectionGauge)new SystemGauge(endpoint.Port);
        _meter = new ConnectionMeter(gauge, limits, NoteCut);
        socket.Direct?.IsScarce = DescriptorReserve.Contains;
    }

    /// <summary>Where the socket listens.</summary>
    internal Endpoint Endpoint => _endpoint;

    /// <summary>The connections that stood at the last look.</summary>
    internal int Connections => _meter.Count;

    /// <summary>Opens a ROUTER that listens, and begins to look after its connections.</summary>
    /// <param name="context">Outlives the socket.</param>
    /// <param name="endpoint">Where; port 0 lets the system choose.</param>
    /// <param name="flag">The flag with which the user chose the endpoint, for the message when it is taken.</param>
    /// <param name="options">Limits of queues and frames.</param>
    /// <param name="limits">Limits of connections.</param>
    /// <param name="logger">Hears of connections that fail.</param>
    /// <param name="watch">Looks after the connections.</param>
    /// <param name="configure">Sets further options before the socket listens; null: none.</param>
    /// <exception cref="ZmqException">The port is in use, or the address is not this machine's.</exception>
    internal static RouterSocket OpenRouter(
        ZmqContext context, Endpoint endpoint, string flag, ZmqTransportOptions options, ConnectionLimits limits,
        ILogger logger, out ListenerWatch watch, Action<SocketOptions>? configure = null)
    {
        RouterSocket socket = new(context);
        try
        {
            socket.Options.RouterMandatory = true;
            socket.Options.RouterHandover = true;
            socket.Options.MaxMessageSizeBytes = options.FrameSizeBytesMax;
            socket.Options.SendHighWatermark = options.SendQueueFrames;
            // The guard needs Linux to count bytes.
            bool guardsBacklog = context.IsNative && OperatingSystem.IsLinux();
            socket.Options.ReceiveHighWatermark = guardsBacklog ? 0 : options.ReceiveQueueFrames;
            socket.Options.Backlog = Backlog;
            socket.Options.Liveness = TcpLiveness.Default;
            socket.Options.RefuseOldVersions = true;
            socket.Options.Door = options.Door;
            socket.Options.IsForPeers = options.Door == ZapDomain.Peers;
            configure?.Invoke(socket.Options);
            Endpoint local = socket.Bind(endpoint, flag);
            // Behind the bind: a monitored bind that fails leaves another error number behind.
            watch = new ListenerWatch(socket, local, limits, logger);
            if (guardsBacklog)
            {
                watch._backlog = new BacklogGuard(
                    new SystemGauge(local.Port), options.ReceiveQueueFrames,
                    FrameHeaderBytes + (context.Gate is null ? 0 : CurveBytes));
            }
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Notes a message that was taken.</summary>
    /// <param name="frame">
    /// Any frame of it but the routing id: libzmq 4.3.4 does not say of each of those by which connection it came.
    /// </param>
    /// <param name="exactly">Whether a connection that ended a moment ago must be told from this one.</param>
    /// <returns>By which connection it came.</returns>
    internal ConnectionTraffic Taken(ZmqMessage frame, bool exactly = false)
    {
        ConnectionTraffic traffic = _meter.Find(frame.Descriptor, exactly);
        traffic.MessagesTaken++;
        if (++_messages > MessagesBetweenLooks + (2 * _meter.Count))
            Look(hadTurns: true);
        return traffic;
    }

    /// <summary>Whether a message must be shed, because too many more of its connection wait.</summary>
    /// <param name="traffic">What <see cref="Taken"/> returned for it.</param>
    /// <param name="frame">Its first frame after the routing id and the envelope.</param>
    /// <param name="moreBytes">The length of its other frames.</param>
    /// <param name="canRefuse">Whether the caller sends a response unless it <see cref="MayDrop"/>.</param>
    internal bool Sheds(ConnectionTraffic traffic, ZmqMessage frame, int moreBytes = 0, bool canRefuse = false)
    {
        if (_backlog is null)
            return false;
        long nowMs = Environment.TickCount64;
        if (!_backlog.Sheds(traffic, frame.Descriptor, frame.Length + moreBytes, nowMs)
            || !(canRefuse || MayDrop(traffic)))
            return false;
        // Once for each measurement, so that dropping stays cheap.
        if (traffic is { IsKnown: true, Backlog.MessagesTaken: 0 } && _told.Tell(
            BacklogCause, nowMs,
            $"dropping messages of {traffic.Address} on {_endpoint}, because more than {_backlog.BytesMax >> 20} MiB "
                + "of messages wait there: their senders must wait for responses") is { } told)
        {
            MessagingLog.ConnectionTrouble(_logger, told);
        }
        return true;
    }

    /// <inheritdoc cref="BacklogGuard.MayDrop"/>
    internal bool MayDrop(ConnectionTraffic traffic) => _backlog?.MayDrop(traffic) ?? false;

    /// <summary>
    /// Whether a message is left over from a connection that was cut. libzmq frees the unread responses of that
    /// connection only when all its messages have been taken, so they are dropped quickly.
    /// </summary>
    /// <param name="traffic">What <see cref="Taken"/> returned; a new connection may have the same descriptor.</param>
    /// <param name="routingId">Of the message.</param>
    internal bool IsOfCutConnection(ConnectionTraffic traffic, ReadOnlySpan<byte> routingId)
    {
        if (_backlog is null || routingId is not [0, _, _, _, _])
            return false;
        int number = BinaryPrimitives.ReadInt32BigEndian(routingId[1..]);
        if (_cut.Contains(number))
            return true;
        traffic.RoutingNumber = number;
        return false;
    }

    /// <summary>Notes bytes that were handed to a connection. Large responses can fill the memory between looks.
    /// </summary>
    internal void Sent(ConnectionTraffic traffic, int bytes)
    {
        traffic.BytesSent += bytes;
        if ((_sentBytes += bytes) < _bytesBetweenLooks)
            return;
        _sentBytes = 0;
        _meter.Look(Environment.TickCount64, isSettled: false);
    }

    /// <summary>
    /// Looks what has happened since. To be called when the socket is found empty; cheap to call often.
    /// </summary>
    internal void Look()
    {
        _backlog?.NoteEmpty();
        Look(hadTurns: false);
    }

    private void Look(bool hadTurns)
    {
        _messages = 0;
        long nowMs = Environment.TickCount64;
        if (nowMs < _lookAtMs)
            return;
        _lookAtMs = nowMs + LookIntervalMs;
        while (_monitor.TryReceive(out SocketEvent happened))
            Note(happened, nowMs);
        if (_socket.Context.Gate is { } gate && gate.Removals is var removals && removals != _removals)
        {
            _removals = removals;
            _meter.EndRevoked();
        }
        // A socket is taken for empty until its poller hears of news: here it is asked.
        _meter.Look(nowMs, isSettled: hadTurns || !_socket.HasMessage());
    }

    /// <summary>
    /// Looks whose key a message came with. A connection whose key is not trusted any more ends, and its owner is told
    /// why when it connects again.
    /// </summary>
    /// <param name="frame">Any frame of it but the routing id.</param>
    /// <param name="holder">The owner; null: there are no keys.</param>
    /// <returns>Whether the message counts.</returns>
    internal bool Admits(ZmqMessage frame, out TrustedKey? holder)
    {
        holder = null;
        if (_socket.Context.Gate is not { } gate)
            return true;
        holder = gate.HolderOf(frame);
        if (holder is not null)
        {
            // Another key than before means a new connection that has the descriptor of an old one.
            if (_meter.Find(frame.Descriptor, exactly: false).Key != holder)
                _meter.Find(frame.Descriptor, exactly: true).Key = holder;
            return true;
        }
        if (TcpConnection.Identify(frame.Descriptor, _endpoint.Port) != 0)
            TcpConnection.End(frame.Descriptor);
        return false;
    }

    /// <summary>A node spoke under another name than that of its key.</summary>
    internal void NoteSender(TrustedKey holder)
    {
        _counters.CountGarbage();
        string sentence = $"a node with the CURVE key of {holder.Name} connected to {_endpoint} under another name, so "
            + "its messages are ignored: give each node its own CURVE key";
        if (_told.Tell(SenderCause, Environment.TickCount64, sentence) is { } told)
            MessagingLog.KeyTrouble(_logger, told);
    }

    /// <summary>A message had no shape that is known here, and was dropped.</summary>
    internal void NoteGarbage() => _counters.CountGarbage();

    /// <summary>Somebody came under the routing id of a client that is known.</summary>
    internal void NoteReplaced()
    {
        _counters.CountReplaced();
        string sentence = $"a client of {_endpoint} reconnected, or uses the routing id of another one, whose "
            + "connection was closed: clients that run at the same time need different ids";
        if (_told.Tell(ReplacedCause, Environment.TickCount64, sentence) is { } told)
            MessagingLog.ConnectionNews(_logger, LogLevel.Information, told);
    }

    /// <inheritdoc/>
    public void Dispose() => _monitor.Dispose();

    private void Note(SocketEvent happened, long nowMs)
    {
        _counters.Count(happened.Kind);
        if (happened.Kind == SocketEventKind.Accepted)
        {
            _meter.Add(happened.Value);
            return;
        }
        // The gate has told who it was.
        if (happened.Kind == SocketEventKind.HandshakeFailedAuthentication)
            return;
        if (happened.Kind == SocketEventKind.Disconnected)
            _meter.Remove(happened.Value);
        if (happened.Kind == SocketEventKind.HandshakeFailedProtocol)
        {
            if (_told.Tell((int)happened.Kind, nowMs, happened.Sentence(_endpoint)) is { } told)
                LogWithCaller(told, _socket.Direct?.RefusedPeer, CallerLookups);
        }
        // Health checks connect and go, every few seconds and for ever.
        else if (happened.IsTrouble && happened.Kind != SocketEventKind.HandshakeFailed)
        {
            if (_told.Tell((int)happened.Kind, nowMs, happened.Sentence(_endpoint)) is { } told)
                MessagingLog.ConnectionTrouble(_logger, told);
        }
        else if (_logger.IsEnabled(LogLevel.Debug))
        {
            MessagingLog.ConnectionNews(_logger, LogLevel.Debug, happened.Sentence(_endpoint));
        }
    }

    // Not on the socket's thread: the system's table may be long, and libzmq closes the connection after its event.
    private void LogWithCaller(string sentence, string? peer, int lookups)
    {
        if (peer is not null || lookups == 0)
        {
            MessagingLog.ConnectionTrouble(_logger, peer is null ? sentence : $"refused {peer}: {sentence}");
            return;
        }
        _ = Task.Delay(CallerLookupPauseMs).ContinueWith(
            _ =>
            {
                string[] hosts = PeerAddresses.RecentlyClosed(_endpoint.Port);
                LogWithCaller(sentence, hosts.Length > 0 ? string.Join(" or ", hosts) : null, lookups - 1);
            },
            TaskScheduler.Default);
    }

    /// <summary>Counts and logs a connection that the server has ended.</summary>
    internal void NoteCut(ConnectionTraffic traffic, string why)
    {
        if (_cut.Count == CutRememberedMax)
            _cut.Clear();
        if (traffic.RoutingNumber is { } number)
            _cut.Add(number);
        _counters.CountCut();
        if (_told.Tell(CutCause, Environment.TickCount64, $"closed a connection on {_endpoint} that {why}") is { } told)
            MessagingLog.ConnectionTrouble(_logger, told);
    }
}
