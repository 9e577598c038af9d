using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Reaches replicas to which the client has no connection through one to which it has. Such a route is a
/// <see cref="Connection"/> of its own: it is up once a status request has come back over it, and breaks with either
/// of its two hops. Used by the client's thread only.
/// </summary>
internal sealed class Relays(Connections connections, ClusterChoice cluster)
{
    // A direct connection gets this head start.
    private const int DirectFirstMs = 100;
    private const int ProbeIntervalMs = 100;

    private readonly RequestFrame _probe = new();
    private ulong _lastNumber;
    private int _turn;

    /// <summary>Whether any connected server relays.</summary>
    internal bool AreAvailable => connections.All.Exists(CanRelay);

    /// <summary>The relayed route to the address of a direct connection; it may be down.</summary>
    internal Connection RouteTo(Connection direct) =>
        direct.Relayed ??= new Connection(direct, (++_lastNumber << PendingRequests.SlotBits) | direct.StatusId);

    /// <summary>Whether the server that answers on a connection is not the member that announces its address.</summary>
    /// <remarks>A tunnel to 127.0.0.1 may lead to another replica, and that port to another cluster.</remarks>
    internal bool LeadsElsewhere(Connection direct) =>
        direct is { IsConnected: true, Cluster: not null } && (direct.HasOtherAddress || cluster.IsForeign(direct));

    /// <summary>The route whose status request has this id; null if there is none.</summary>
    internal Connection? Find(ulong statusId) =>
        connections.All.Find(direct => direct.Relayed?.StatusId == statusId)?.Relayed;

    /// <summary>Tries to bring up the relayed route to a server that a request waits for.</summary>
    /// <returns>When to call again.</returns>
    internal long Probe(Connection direct, long nowMs)
    {
        if (direct.IsLogger || direct.Relayed is { IsConnected: true })
            return long.MaxValue;
        if (!AreAvailable)
        {
            connections.NeedsGateways |= nowMs >= direct.DownSinceMs + DirectFirstMs;
            return connections.HasUnopenedGateways ? direct.DownSinceMs + DirectFirstMs : long.MaxValue;
        }
        Connection route = RouteTo(direct);
        long dueMs = Math.Max(route.AskAgainAtMs, direct.DownSinceMs + DirectFirstMs);
        if (nowMs < dueMs)
            return dueMs;
        List<Connection> relays = connections.All.FindAll(CanRelay);
        _turn = (_turn + 1) % relays.Count;
        route.Via = relays[_turn];
        _probe.Clear();
        _probe.Add(route.StatusId, (int)OperationKind.Status, RelayFormat.StatusRequest);
        route.TrySend(_probe.Bytes);
        return route.AskAgainAtMs = nowMs + ProbeIntervalMs;
    }

    /// <summary>The routes that are up and pass through a connection.</summary>
    internal List<Connection> Through(Connection relay) =>
    [
        .. connections.All.Select(direct => direct.Relayed).OfType<Connection>()
            .Where(route => route.IsConnected && route.Via == relay),
    ];

    private bool CanRelay(Connection connection) =>
        connection is { IsConnected: true, Cluster: not null, IsRelay: true }
        && (connection.IsGateway || !cluster.IsForeign(connection));
}
