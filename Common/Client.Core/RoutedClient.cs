using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Commands of the key-value store, sent to a cluster or, if that is sharded, to the right group.</summary>
/// <remarks>
/// The router allocates for every request. So until the store is known to be sharded, a request reaches the router
/// only when it needs another route.
/// </remarks>
internal sealed class RoutedClient : ICommandClient, IHasClientContext
{
    private readonly IShardNetwork _gate;

    /// <summary>Routes for a client, which owns it: see <see cref="ChorusClient.Routed"/>.</summary>
    public RoutedClient(ChorusClient client)
    {
        TimeSpan timeout = client.Options.Timeout;
        Context = new ClientContext(TimeProvider.System, LeaseThread.Shared)
        {
            Timeout = timeout,
            Logger = client.Logger,
        };
        (First, Groups) = (client, new GroupClients(client, Context.Time));
        _gate = client.Options.Gate?.Invoke(Groups) ?? Groups;
        Router = new ShardRouter(_gate, timeout < TimeSpan.Zero ? long.MaxValue / 2 : (long)timeout.TotalMilliseconds);
    }

    /// <inheritdoc/>
    public ClientContext Context { get; }

    /// <summary>The client of the servers that the caller named.</summary>
    public ChorusClient First { get; }

    /// <summary>The clients of all groups.</summary>
    public GroupClients Groups { get; }

    /// <summary>Chooses among them.</summary>
    public ShardRouter Router { get; }

    /// <summary>Whether the store is known to be sharded. A client that was connected before that may not know.
    /// </summary>
    public bool IsSharded => Router.Routes.IsSharded || First.IsSharded;

    // The map is fetched before the first redirection, so that the other groups stay in reach if this one fails.
    private ShardRouter Prepared
    {
        get
        {
            if (First.IsSharded && !Router.Routes.IsSharded)
                Router.Routes.KeepFresh();
            return Router;
        }
    }

    /// <inheritdoc/>
    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default) =>
        IsSharded
            ? Prepared.WriteAsync(PortCaller.AddName(command), cancellation)
            : _gate.WriteAsync(null, PortCaller.AddName(command), Unrouted(null, cancellation));

    /// <inheritdoc/>
    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
        QueryAsync(query, null, cancellation);

    /// <summary>Queries with a read mode.</summary>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> query, ReadMode reads, CancellationToken cancellation = default) =>
        QueryAsync(query, reads, cancellation);

    private ValueTask<ClientResult> QueryAsync(
        ReadOnlyMemory<byte> query, ReadMode? reads, CancellationToken cancellation) =>
        IsSharded
            ? Prepared.ReadAsync(query, reads, cancellation)
            : _gate.ReadAsync(null, query, Unrouted(reads, cancellation));

    private ShardCall Unrouted(ReadMode? reads, CancellationToken cancellation) =>
        new(reads, null, cancellation) { IsUnrouted = true, NeedsMap = true, Router = Router };
}
