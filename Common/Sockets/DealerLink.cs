using Microsoft.Extensions.Logging;

namespace Chorus.Common.Messaging;

/// <summary>
/// A DEALER for one address. Where it cannot be made, because too many files are open for instance, it is made later.
/// Owned by one thread.
/// </summary>
internal sealed class DealerLink : IDisposable
{
    /// <summary>The receive queue of a link whose server never sends a message.</summary>
    internal const int SendOnly = 1;

    private readonly ZmqContext _context;
    private readonly ZmqTransportOptions _options;
    private readonly int _receiveQueueFrames;
    private readonly Poller? _poller;
    private readonly ILogger _logger;
    private readonly Retry _retry = new();
    private readonly bool _isAddress;
    private readonly Endpoint _endpoint;
    private SocketMonitor? _monitor;

    /// <summary>Connects in the background.</summary>
    /// <param name="context">Outlives the link.</param>
    /// <param name="address">From anybody; one that is none is complained of, and has no socket.</param>
    /// <param name="options">Limits.</param>
    /// <param name="receiveQueueFrames">Frames kept after receipt.</param>
    /// <param name="poller">Gets the socket and loses it; null: nobody waits.</param>
    /// <param name="logger">Hears of trouble.</param>
    internal DealerLink(
        ZmqContext context, string address, ZmqTransportOptions options, int receiveQueueFrames, Poller? poller,
        ILogger logger)
    {
        (_context, _options, _receiveQueueFrames, _poller, _logger) =
            (context, options, receiveQueueFrames, poller, logger);
        Address = address;
        _isAddress = Endpoint.TryParse(address, out _endpoint, out string? error);
        if (_isAddress)
            Open();
        else
            MessagingLog.BadPeerAddress(logger, error!);
    }

    /// <summary>The address as it was given.</summary>
    internal string Address { get; }

    /// <summary>The socket; null while there is none.</summary>
    internal DealerSocket? Socket { get; private set; }

    /// <summary>Measures the connection; null while there is no socket.</summary>
    internal LinkGauge? Gauge => _monitor?.Gauge;

    /// <summary>Goes after the connection, and logs what became of it. Cheap to call often.</summary>
    internal void LookAfter(LogLevel level = LogLevel.Debug)
    {
        if (Socket is null && _isAddress && _retry.IsDue)
            Open();
        _monitor?.LogNews(_logger, _endpoint, level);
    }

    public void Dispose()
    {
        if (Socket is not null)
            _poller?.Remove(Socket);
        _monitor?.Dispose();
        Socket?.Dispose();
        (_monitor, Socket) = (null, null);
    }

    private void Open()
    {
        try
        {
            Socket = new DealerSocket(_context);
            Socket.Options.Door = _options.Door;
            Socket.Options.Immediate = true;
            Socket.Options.SendHighWatermark = _options.SendQueueFrames;
            Socket.Options.ReceiveHighWatermark = _receiveQueueFrames;
            Socket.Options.MaxMessageSizeBytes = _options.FrameSizeBytesMax;
            Socket.Options.DetectDeadServer();
            // The gauge must hear of a refused connection, or it takes a dead server for a distant one.
            _monitor = new SocketMonitor(Socket, _endpoint.IsName || _receiveQueueFrames > SendOnly);
            Socket.Connect(_endpoint);
            _poller?.Add(Socket);
        }
        catch (ZmqException refused)
        {
            Dispose();
            _retry.Failed(_logger, _endpoint, refused);
        }
    }
}
