using Chorus.Common.Protocol;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Chorus.Common.Client;

/// <summary>A test cluster has no servers to ask, but it answers a read only while it has a leader.</summary>
internal sealed class TestClusterHealthCheck(ICommandClient client) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        byte[] query = KvClient.Encode(KvCommand.Types.Operation.Get, ValueCodec.Key("0"), default);
        ClientResult result = await client.ReadAsync(query, cancellationToken).ConfigureAwait(false);
        // A custom state machine refuses this query.
        return result.IsAnswer || result.Code == Code.BadRequest
            ? HealthCheckResult.Healthy("the test cluster has a leader")
            : new HealthCheckResult(context.Registration.FailureStatus, "the test cluster has no leader");
    }
}
