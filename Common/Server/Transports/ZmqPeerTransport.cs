using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Messaging;

/// <summary>
/// Messages between replicas: one ROUTER receives from whomever, one DEALER per address sends. A message is
/// one frame, or two when records travel beside it. Nothing waits for a connection: what cannot go now is
/// dropped and counted, and what a broken connection still held is lost with it, so nothing stale arrives
/// after it is back. Owned by the loop's thread, which may be another one than the one that makes it.
/// </summary>
internal sealed class ZmqPeerTransport : IPeerTransport, IDisposable
{
    // So many bad messages in a row end a call, so that a flood of them cannot hold the loop.
    private const int GarbagePerCallMax = 64;

    private readonly ZmqContext _context;
    private readonly ZmqTransportOptions _options;
    private readonly ILogger _logger;
    private readonly RouterSocket _socket;
    private readonly ListenerWatch _watch;
    private readonly ZmqMessage _identity = new();
    private readonly ZmqMessage _header = new();
    private readonly ZmqMessage _records = new();
    private readonly Dictionary<string, DealerLink> _links = [];
    private readonly List<string> _leaving = [];
    private bool _fullTold;

    /// <summary>Listens.</summary>
    /// <param name="context">Outlives the transport.</param>
    /// <param name="endpoint">Where; port 0 lets the system choose.</param>
    /// <param name="flag">
    /// The flag with which the user chose the endpoint, for the message when it is taken.
    /// </param>
    /// <param name="options">Limits; defaults when null.</param>
    /// <param name="logger">Hears of connections made and lost; nobody when null.</param>
    /// <exception cref="ZmqException">The port is in use, or the address is not this machine's.</exception>
    public ZmqPeerTransport(
        ZmqContext context,
        Endpoint endpoint,
        string flag = "-raft",
        ZmqTransportOptions? options = null,
        ILogger? logger = null)
    {
        _context = context;
        _options = (options ?? new ZmqTransportOptions()) with { Door = PortKind.Peers };
        _logger = logger ?? NullLogger.Instance;
        var limits = new ConnectionLimits
        {
            // A header, and records beside it.
            MessageBytesMax = (2 * _options.FrameSizeBytesMax) + ConnectionLimits.MessageOverheadBytes,
        };
        _socket = ListenerWatch.OpenRouter(context, endpoint, flag, _options, limits, _logger, out _watch);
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

    /// <summary>The connections that others have made to it.</summary>
    internal int IncomingConnections => _watch.Connections;

    /// <inheritdoc/>
    public bool TryReceive(out PeerFrame frame)
    {
        frame = default;
        for (int attempts = 0; attempts < GarbagePerCallMax; attempts++)
        {
            if (!_socket.TryReceiveFrame(_identity))
            {
                LogNews();
                return false;
            }

            bool hasHeader = _identity.More && _socket.TryReceiveFrame(_header);
            ConnectionTraffic traffic = _watch.Taken(_header);
            if (!hasHeader)
            {
                GarbageTotal++;
                _watch.NoteGarbage();
                continue;
            }

            bool two = _header.More && _socket.TryReceiveFrame(_records);
            if (_header.Length > 0 && !(two && _records.More))
            {
                if (!_watch.Admits(_header, out TrustedKey? holder))
                    continue;
                if (holder is not null && PeerCodec.HasMagic(_header.Span) && !holder.SpeaksFor(_header.Span))
                {
                    _watch.NoteSender(holder);
                    continue;
                }

                if (Signpost?.Redirect(_header.Span) is { } answer)
                {
                    GarbageTotal++;
                    _socket.TryAnswer(_identity.Span, answer);
                    continue;
                }

                frame = new PeerFrame(_header.Span, two ? _records.Span : default) { Traffic = traffic };
                return true;
            }

            _socket.SkipRest(two ? _records : _header);
            GarbageTotal++;
            _watch.NoteGarbage();
        }

        return false;
    }

    /// <inheritdoc/>
    public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
    {
        if (!_links.TryGetValue(address, out DealerLink? link))
            link = Open(address);
        bool two = records.Length > 0;
        bool sent = link?.Socket is { } socket
                    && socket.TrySendFrame(header, more: two)
                    && (!two || socket.TrySendFrame(records));
        if (!sent)
            DroppedTotal++;
    }

    /// <inheritdoc/>
    public void Retain(IReadOnlyCollection<string> addresses)
    {
        foreach (string address in _links.Keys)
        {
            if (!addresses.Contains(address))
                _leaving.Add(address);
        }

        foreach (string address in _leaving)
        {
            _links[address].Dispose();
            _links.Remove(address);
        }

        _leaving.Clear();
        _fullTold = false;
        foreach (string address in addresses)
        {
            if (!_links.ContainsKey(address))
                Open(address);
        }
    }

    /// <summary>Closes all connections and stops listening.</summary>
    public void Dispose()
    {
        foreach (DealerLink link in _links.Values)
            link.Dispose();
        _links.Clear();
        _watch.Dispose();
        _socket.Dispose();
        _identity.Dispose();
        _header.Dispose();
        _records.Dispose();
    }

    private DealerLink? Open(string address)
    {
        if (_links.Count >= _options.PeersMax)
        {
            if (!_fullTold)
                MessagingLog.TooManyPeers(_logger, address, _options.PeersMax);
            _fullTold = true;
            return null;
        }

        DealerLink link = new(_context, address, _options, DealerLink.SendOnly, poller: null, _logger);
        _links.Add(address, link);
        return link;
    }

    private void LogNews()
    {
        _watch.Look();
        foreach (DealerLink link in _links.Values)
            link.LookAfter(LogLevel.Information);
    }
}
