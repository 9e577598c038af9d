using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>Asks for the map of a sharded store, and where its groups accept joins. One request at a time.</summary>
/// <param name="keys">The CURVE keys; null: none.</param>
internal sealed class GroupSurvey(Keyring? keys) : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    private ChorusClient? _client;
    private string[] _servers = [];

    /// <summary>Asks. It does not throw.</summary>
    /// <param name="servers">Client addresses of one group.</param>
    /// <param name="clusterId">Its cluster.</param>
    /// <param name="recorded">The clusters that need no join address.</param>
    public async Task<Findings> AskAsync(string[] servers, Guid clusterId, IReadOnlySet<Guid> recorded)
    {
        try
        {
            if (_client is null || !servers.SequenceEqual(_servers))
            {
                Dispose();
                (_client, _servers) = (Connect(servers, clusterId), servers);
            }
            // A copy that is behind is only late, so any replica may answer.
            ClientResult result = await _client.ReadAsync(ShardCommand.Report(), ReadMode.Stale).ConfigureAwait(false);
            if (!result.IsOk)
                return new Findings(null, [], $"the shard map cannot be read: {result.Message}");
            if (ShardReport.Parser.ParseOrNull(result.Payload.Span)?.State is not { Unbound: false } state
                || ShardLayout.Parse(state.Map) is not { } layout)
                return new Findings(null, [], "");
            ShardGroup[] missing = [.. layout.Present.Where(group => !recorded.Contains(IdOf(group)))];
            HostEndpoint?[] joins = await Task.WhenAll(missing.Select(JoinOfAsync)).ConfigureAwait(false);
            string trouble = Array.IndexOf(joins, null) is >= 0 and var at
                ? $"no member of group {missing[at].Name} answers and has -hjoin"
                : "";
            return new Findings(
                layout, [.. missing.Zip(joins).Where(pair => pair.Second is not null)
                    .Select(pair => (pair.First, pair.Second!.Value))], trouble);
        }
        catch (Exception error) when (error is FormatException or ArgumentException or ChorusClientException)
        {
            return new Findings(null, [], error.Message);
        }
    }

    /// <summary>The cluster of a group.</summary>
    public static Guid IdOf(ShardGroup group) => new(group.ClusterId.Span);

    /// <inheritdoc/>
    public void Dispose()
    {
        _client?.DisposeAsync().AsTask().Wait();
        _client = null;
    }

    private ChorusClient Connect(string[] servers, Guid clusterId) => new(new ChorusClientOptions
    {
        Servers = servers,
        Cluster = clusterId,
        FollowsRestoredCluster = false,
        Keys = keys,
        Timeout = Timeout,
        WaitsForSlowLinks = true,
    });

    private async Task<HostEndpoint?> JoinOfAsync(ShardGroup group)
    {
        string[] servers = ShardLayout.AddressesOf(group);
        await using ChorusClient client = Connect(servers, IdOf(group));
        foreach (ClientResult answer in
            await Task.WhenAll(servers.Select(server => client.AskStatusAsync(server).AsTask())).ConfigureAwait(false))
        {
            if (answer.IsOk && Status.Parser.ParseOrNull(answer.Payload.Span) is { } status
                && status.ClusterId == group.ClusterId
                && HostEndpoint.TryParse(status.JoinAddress, out HostEndpoint join, out _))
                return join;
        }
        return null;
    }

    /// <summary>What was found.</summary>
    /// <param name="Layout">The map; null if there is none, or it could not be read.</param>
    /// <param name="Joins">Groups that are not recorded, and where to join them.</param>
    /// <param name="Trouble">Why a group may be missing; empty if none is.</param>
    internal sealed record Findings(ShardLayout? Layout, (ShardGroup Group, HostEndpoint Join)[] Joins, string Trouble);
}
