using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// What a client knows of the shard map. It may be out of date at any time: the groups check every route. Thread-safe.
/// </summary>
internal sealed class ShardRoutes(IShardNetwork network)
{
    // A group that has left is switched off some time later, and can then no longer redirect its clients.
    private const long RefreshMs = 5_000;

    private readonly Lock _lock = new();
    private volatile ShardRoute?[]? _routes;
    private volatile ShardLayout? _layout;
    private volatile bool _isMapWithheld;
    private Task _refresh = Task.CompletedTask;
    private long _refreshedAtMs;

    /// <summary>Whether a group has shown that the store is sharded.</summary>
    public bool IsSharded => _routes is not null;

    /// <summary>The newest map that was read; null if there is none.</summary>
    public ShardLayout? Layout => _layout;

    /// <summary>
    /// Whether requests to a sharded store should wait for the map. They do not if the servers have responded without
    /// one, as those of a restored group do: the request then gets their reason.
    /// </summary>
    public bool AwaitsMap => _layout is null && !_isMapWithheld;

    /// <summary>The route of a slot; null if none is known.</summary>
    public ShardRoute? this[int slot] => _routes?[slot];

    /// <summary>Takes the route that a group has named.</summary>
    /// <param name="route">The route.</param>
    /// <param name="from">The group; null: the servers that the client was given.</param>
    public void Learn(ShardRoute route, ShardGroup? from)
    {
        lock (_lock)
        {
            ShardRoute?[] routes = _routes ??= new ShardRoute?[ShardSlots.Count];
            // Until a move has ended, only its target knows the version offset of the new epoch.
            if (routes[route.Slot] is not { } known || route.Epoch > known.Epoch
                || (route.Epoch == known.Epoch && route.Group.ClusterId == from?.ClusterId))
                routes[route.Slot] = route;
        }
    }

    /// <summary>Reads the map in the background if that was long ago.</summary>
    public void KeepFresh()
    {
        long now = network.NowMs;
        long last = Interlocked.Read(ref _refreshedAtMs);
        if (now - last > RefreshMs && Interlocked.CompareExchange(ref _refreshedAtMs, now, last) == last)
            _ = AskAsync(_layout?.Home);
    }

    /// <summary>Asks all groups for the map; ends when one has answered, or none can.</summary>
    public Task RefreshAsync()
    {
        var first = new TaskCompletionSource();
        lock (_lock)
        {
            if (!_refresh.IsCompleted)
                return _refresh;
            _refresh = first.Task;
        }
        Interlocked.Exchange(ref _refreshedAtMs, network.NowMs);
        ShardGroup?[] groups = [null, .. _layout?.Present ?? []];
        int left = groups.Length;
        foreach (ShardGroup? group in groups)
            _ = AskOneAsync(group);
        return first.Task;

        async Task AskOneAsync(ShardGroup? group)
        {
            bool hasAnswered = false;
            try
            {
                hasAnswered = await AskAsync(group).ConfigureAwait(false);
            }
            finally
            {
                if (Interlocked.Decrement(ref left) == 0 || hasAnswered)
                    first.TrySetResult();
            }
        }
    }

    private async Task<bool> AskAsync(ShardGroup? group)
    {
        var call = new ShardCall(ReadMode.Stale) { IsForMap = true };
        ClientResult result = await network.ReadAsync(group, ShardCommand.Report(), call).ConfigureAwait(false);
        if (!result.IsOk
            || ShardReport.Parser.ParseOrNull(result.Payload.Span)?.State is not { Unbound: false } state
            || (group is not null && state.ClusterId != group.ClusterId)
            || ShardLayout.Parse(state.Map) is not { } layout)
        {
            _isMapWithheld = result.Code is not (Code.NotLeader or Code.OutcomeUnknown or Code.Overloaded);
            return false;
        }
        if (Adopt(layout, isFromOwnServers: group is null))
            network.Learn(layout);
        return true;
    }

    private bool Adopt(ShardLayout layout, bool isFromOwnServers)
    {
        lock (_lock)
        {
            // The versions and epochs of a restored store may be lower than those of the original.
            bool isOtherStore = _layout is not null && _layout.Map.Store != layout.Map.Store;
            if (isOtherStore ? !isFromOwnServers : _layout is not null && !layout.IsNewerThan(_layout))
                return false;
            bool isRestored = isOtherStore || layout.Map.Generation != (_layout?.Map.Generation ?? 0);
            var routes = new ShardRoute?[ShardSlots.Count];
            for (int slot = 0; slot < routes.Length; slot++)
            {
                routes[slot] = !isRestored && this[slot] is { } known && known.Epoch > layout[slot].Epoch
                    ? known
                    : layout.RouteOf(slot);
            }
            (_routes, _layout) = (routes, layout);
            return true;
        }
    }
}
