using Chorus.Common.Messaging;

namespace Chorus.Common.Client;

/// <summary>
/// Connections by address: to the servers that the user named, and to those heard of since.
/// </summary>
internal sealed class Connections : IDisposable
{
    private const int ConnectionsMax = 64;

    private readonly ZmqContext _context;
    private readonly Poller _poller;

    internal Connections(ZmqContext context, Poller poller, IEnumerable<Endpoint> configured)
    {
        _context = context;
        _poller = poller;
        foreach (Endpoint endpoint in configured.Distinct())
            Open(endpoint, configured: true);
    }

    internal List<Connection> All { get; } = [];

    /// <summary>The connection that is being read, which therefore cannot be given up.</summary>
    internal Connection? Current { get; set; }

    internal int ConnectedCount => All.Count(static connection => connection.IsConnected);

    /// <summary>
    /// The connection with a server, opened when it is new; null when there are too many, or no socket can be made now.
    /// </summary>
    /// <param name="endpoint">Its address.</param>
    /// <param name="keep">A connection that is not to be given up to make room.</param>
    internal Connection? GetOrOpen(Endpoint endpoint, Connection? keep)
    {
        foreach (Connection connection in All)
        {
            if (connection.Endpoint == endpoint)
                return connection;
        }

        if (All.Count >= ConnectionsMax && !MakeRoom(keep))
            return null;
        try
        {
            return Open(endpoint, configured: false);
        }
        catch (ZmqException)
        {
            // Out of file descriptors, perhaps: whoever needs the server names it again.
            return null;
        }
    }

    public void Dispose()
    {
        foreach (Connection connection in All)
            connection.Dispose();
        All.Clear();
    }

    private Connection Open(Endpoint endpoint, bool configured)
    {
        Connection connection = new(_context, endpoint, configured) { UsedAtMs = Environment.TickCount64 };
        All.Add(connection);
        _poller.Add(connection.Socket);
        _poller.Add(connection.Monitor.Socket);
        return connection;
    }

    // Servers come and go over the years, and anybody can be named in a hint.
    private bool MakeRoom(Connection? keep)
    {
        Connection? oldest = All
            .Where(connection => !connection.Configured && connection != keep && connection != Current)
            .Where(static connection => connection.Unanswered == 0 && connection.Own.Count == 0)
            .Where(static connection => connection.NodeRequests.Count == 0)
            .MinBy(static connection => connection.UsedAtMs);
        if (oldest is null)
            return false;
        All.Remove(oldest);
        _poller.Remove(oldest.Socket);
        _poller.Remove(oldest.Monitor.Socket);
        oldest.Dispose();
        return true;
    }
}

/// <summary>The connection with one server. Used by the client's thread only.</summary>
internal sealed class Connection : IDisposable
{
    private const int SendQueueFrames = 1_000;
    private const int HeartbeatIntervalMs = 1_000;
    private const int HeartbeatTimeoutMs = 3_000;
    private const long AnswerSizeBytesMax = 64 << 20;

    internal Connection(ZmqContext context, Endpoint endpoint, bool configured)
    {
        Endpoint = endpoint;
        Configured = configured;
        Socket = new DealerSocket(context);
        try
        {
            Socket.Options.Immediate = true;
            Socket.Options.SendHighWatermark = SendQueueFrames;
            Socket.Options.ReceiveHighWatermark = SendQueueFrames;
            Socket.Options.MaxMessageSizeBytes = AnswerSizeBytesMax;
            Socket.Options.HeartbeatIntervalMs = HeartbeatIntervalMs;
            Socket.Options.HeartbeatTimeoutMs = HeartbeatTimeoutMs;
            // ClusterChoice does not wait for a named server that refuses the connection.
            Monitor = new SocketMonitor(Socket, endpoint.IsName || configured);
            Socket.Connect(endpoint);
        }
        catch
        {
            Socket.Dispose();
            throw;
        }
    }

    internal Endpoint Endpoint { get; }

    /// <summary>Why what listens there does not serve clients, with the cure; null: nobody has said so.</summary>
    internal (string Message, string Cure)? Objection { get; set; }

    /// <summary>What happened last on the connection.</summary>
    internal SocketEventKind LastEvent { get; set; }

    /// <summary>Whether the user named it; the others are known by hearsay and can be forgotten.</summary>
    internal bool Configured { get; }

    internal DealerSocket Socket { get; }

    internal SocketMonitor Monitor { get; }

    /// <summary>
    /// Whether the connection stands. Nothing is sent while it does not: what goes out then would be lost
    /// without a word.
    /// </summary>
    internal bool IsConnected { get; set; }

    /// <summary>
    /// The cluster that the server has named on the present connection; empty if it has none, null before it answers.
    /// </summary>
    internal Guid? Cluster { get; set; }

    /// <summary>The client's cluster, if a server at this address has ever belonged to it.</summary>
    internal Guid EarlierCluster { get; set; }

    /// <summary>When a server that has not named its cluster is asked again.</summary>
    internal long AskAgainAtMs { get; set; }

    /// <summary>Operations sent and not answered.</summary>
    internal int Unanswered { get; set; }

    /// <summary>Since when an answer is waited for without hearing anything.</summary>
    internal long SilentSinceMs { get; set; }

    /// <summary>When it was used last.</summary>
    internal long UsedAtMs { get; set; }

    /// <summary>Reads for this very server.</summary>
    internal Queue<(Operation Operation, uint Stamp)> Own { get; } = new();

    /// <summary>
    /// Requests about the server itself, its status or its faults. They do not wait for <see cref="Cluster"/>, which a
    /// server that <c>Client chaos</c> has silenced never names.
    /// </summary>
    internal Queue<(Operation Operation, uint Stamp)> NodeRequests { get; } = new();

    public void Dispose()
    {
        Monitor.Dispose();
        Socket.Dispose();
    }
}
