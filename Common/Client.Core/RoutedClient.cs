using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Commands of the key-value store, sent to a cluster or, if that is sharded, to the right group.</summary>
internal sealed class RoutedClient : ICommandClient
{
    /// <summary>Routes for a client, which owns it: see <see cref="ChorusClient.Routed"/>.</summary>
    public RoutedClient(ChorusClient client)
    {
        TimeSpan timeout = client.Options.Timeout;
        (First, Groups) = (client, new GroupClients(client));
        Router = new ShardRouter(Groups, timeout < TimeSpan.Zero ? long.MaxValue / 2 : (long)timeout.TotalMilliseconds);
    }

    /// <summary>The client of the servers that the caller named.</summary>
    public ChorusClient First { get; }

    /// <summary>The clients of all groups.</summary>
    public GroupClients Groups { get; }

    /// <summary>Chooses among them.</summary>
    public ShardRouter Router { get; }

    /// <inheritdoc/>
    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default) =>
        Router.WriteAsync(command, cancellation);

    /// <inheritdoc/>
    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
        Router.ReadAsync(query, null, cancellation);

    /// <summary>Queries with a read mode.</summary>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> query, ReadMode reads, CancellationToken cancellation = default) =>
        Router.ReadAsync(query, reads, cancellation);
}
