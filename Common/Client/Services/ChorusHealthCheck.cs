using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Chorus.Common.Client;

/// <summary>
/// Whether the cluster of <see cref="ChorusClientServices"/> can accept writes: a server responds and has a leader.
/// Degraded: that server is not participating at the moment, or another group of a sharded store is down.
/// </summary>
/// <param name="client">The client that queries the servers.</param>
/// <param name="options">Lists the servers.</param>
public sealed class ChorusHealthCheck(ChorusClient client, ChorusClientOptions options) : IHealthCheck
{
    /// <inheritdoc/>
    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        using var enough = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        List<Task<Status?>> asked =
        [
            .. options.Servers.SelectMany(some => some.Split(',')).Select(server => AskAsync(server, enough.Token)),
        ];
        int servers = asked.Count;
        int answers = 0;
        HealthCheckResult? degraded = null;
        while (asked.Count > 0)
        {
            Task<Status?> first = await Task.WhenAny(asked).ConfigureAwait(false);
            asked.Remove(first);
            if (await first.ConfigureAwait(false) is not { } status)
                continue;
            answers++;
            if (status.Leader.Length == 0)
                continue;
            if (status.Repair.Length == 0)
            {
                await enough.CancelAsync().ConfigureAwait(false);
                return !status.Shards.IsEmpty
                    && await TroubleOfGroupsAsync(cancellationToken).ConfigureAwait(false) is { Length: > 0 } trouble
                    ? HealthCheckResult.Degraded($"{status.Leader} leads. {trouble}")
                    : HealthCheckResult.Healthy($"{status.Leader} leads");
            }
            degraded = HealthCheckResult.Degraded($"{status.Leader} leads. {status.Id}: {status.Repair}");
        }
        cancellationToken.ThrowIfCancellationRequested();
        return degraded ?? new HealthCheckResult(
            context.Registration.FailureStatus,
            answers > 0
                ? $"{answers} of {servers} servers answer, and none knows a leader: a majority must be running"
                : $"no server answers: {string.Join(", ", options.Servers)}");
    }

    private async Task<string> TroubleOfGroupsAsync(CancellationToken stop)
    {
        var calls = new ShardCalls(client.Routed.Groups, stop);
        try
        {
            ShardOverview overview = await ShardOverview
                .AskAsync(calls, await calls.CopyOfMapAsync().ConfigureAwait(false)).ConfigureAwait(false);
            return string.Join(
                "; ", overview.Groups.Where(group => group is { Slots: > 0, IsDown: true }).Select(one => one.Problem));
        }
        catch (ShardException error)
        {
            return error.Message;
        }
    }

    private async Task<Status?> AskAsync(string server, CancellationToken stop)
    {
        try
        {
            return await client.StatusAsync(server, stop).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            return null;
        }
    }
}
