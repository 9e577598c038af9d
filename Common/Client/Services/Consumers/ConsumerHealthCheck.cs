using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Chorus.Common.Client;

/// <summary>
/// Whether the hosted consumers make progress. It fails while one waits for its cluster, or for a handler that is past
/// its timeout. Degraded: one repeats a message, has failed five times in a row, or waits for a handover, for its
/// topic to be created, or for a queue that is paused or at its limit.
/// </summary>
/// <param name="services">Has the consumers.</param>
public sealed class ConsumerHealthCheck(IServiceProvider services) : IHealthCheck
{
    /// <inheritdoc/>
    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        (bool IsStalled, string Text)[] problems =
            [.. services.GetServices<ConsumerHealth>().SelectMany(health => health.Problems)];
        HealthStatus status = problems.Any(problem => problem.IsStalled) ? context.Registration.FailureStatus
            : problems.Length > 0 ? HealthStatus.Degraded
            : HealthStatus.Healthy;
        return Task.FromResult(
            new HealthCheckResult(status, string.Join("; ", problems.Select(problem => problem.Text).Distinct())));
    }
}
