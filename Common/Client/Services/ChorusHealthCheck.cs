using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Chorus.Common.Client;

/// <summary>
/// Whether the cluster of <see cref="ChorusClientServices"/> can accept writes: a server responds and has a leader.
/// Degraded: that server is not participating at the moment, writes are refused or hang, or another group of a sharded
/// store is down or cannot store writes.
/// </summary>
/// <remarks>If there are only keyed clients, it reports the worst of their clusters.</remarks>
public sealed class ChorusHealthCheck : IHealthCheck
{
    private readonly IHealthCheck[] _clusters;

    /// <summary>Checks one cluster.</summary>
    /// <param name="client">The client that queries the servers.</param>
    /// <param name="options">Lists the servers. The members that the client has learned are asked, too.</param>
    public ChorusHealthCheck(ChorusClient client, ChorusClientOptions options)
        : this([new ServerHealthCheck(client, options)])
    {
    }

    internal ChorusHealthCheck(IHealthCheck[] clusters) => _clusters = clusters;

    /// <inheritdoc/>
    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        HealthCheckResult[] results = await Task
            .WhenAll(_clusters.Select(check => check.CheckHealthAsync(context, cancellationToken)))
            .ConfigureAwait(false);
        return results.MinBy(result => result.Status);
    }
}
