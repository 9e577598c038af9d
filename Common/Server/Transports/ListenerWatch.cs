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

    private const int CutCause = -1;
    private const int ReplacedCause = -2;
    private const int SenderCause = -3;

    private readonly ZmqSocket _socket;
    private readonly SocketMonitor _monitor;
    private readonly Endpoint _endpoint;
    private readonly ILogger _logger;
    private readonly SocketCounters _counters;
    private readonly ConnectionMeter _meter;
    private readonly LogThrottle _told = new();
    private readonly long _bytesBetweenLooks;
    private long _sentBytes;
    private long _lookAtMs;
    private int _messages;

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
            socket.Options.ReceiveHighWatermark = options.ReceiveQueueFrames;
            socket.Options.Backlog = Backlog;
            socket.Options.Liveness = TcpLiveness.Default;
            socket.Options.Door = options.Door;
            configure?.Invoke(socket.Options);
            Endpoint local = socket.Bind(endpoint, flag);
            // Behind the bind: a monitored bind that fails leaves another error number behind.
            watch = new ListenerWatch(socket, local, limits, logger);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Notes a message that was taken.</summary>
    /// <param name="frame">Any frame of it.</param>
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
    internal void Look() => Look(hadTurns: false);

    private void Look(bool hadTurns)
    {
        _messages = 0;
        long nowMs = Environment.TickCount64;
        if (nowMs < _lookAtMs)
            return;
        _lookAtMs = nowMs + LookIntervalMs;
        while (_monitor.TryReceive(out SocketEvent happened))
            Note(happened, nowMs);
        // A socket is taken for empty until its poller hears of news: here it is asked.
        _meter.Look(nowMs, isSettled: hadTurns || !_socket.HasMessage());
    }

    /// <summary>
    /// Looks whose key a message came with. The socket closes the connections of a revoked key, but their messages
    /// may still wait.
    /// </summary>
    /// <param name="frame">Any frame of it.</param>
    /// <param name="holder">The owner; null: there are no keys.</param>
    /// <returns>Whether the message counts.</returns>
    internal bool Admits(ZmqMessage frame, out TrustedKey? holder)
    {
        holder = frame.Caller;
        return _socket.Context.Gate is null || holder is { IsTrusted: true };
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
        // Health checks connect and go, every few seconds and for ever.
        if (happened.IsTrouble && happened.Kind != SocketEventKind.HandshakeFailed)
        {
            string caller = happened.Peer is { } peer ? $"refused {peer}: " : "";
            if (_told.Tell((int)happened.Kind, nowMs, caller + happened.Sentence(_endpoint)) is { } told)
                MessagingLog.ConnectionTrouble(_logger, told);
        }
        else if (_logger.IsEnabled(LogLevel.Debug))
        {
            MessagingLog.ConnectionNews(_logger, LogLevel.Debug, happened.Sentence(_endpoint));
        }
    }

    /// <summary>Counts and logs a connection that the server has ended.</summary>
    internal void NoteCut(string why)
    {
        _counters.CountCut();
        if (_told.Tell(CutCause, Environment.TickCount64, $"closed a connection on {_endpoint} that {why}") is { } told)
            MessagingLog.ConnectionTrouble(_logger, told);
    }
}
