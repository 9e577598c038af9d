using Chorus.Common.Health;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Chorus.Common.Client;

/// <summary>Asks the servers of one cluster for a <see cref="ChorusHealthCheck"/>.</summary>
internal sealed class ServerHealthCheck(ChorusClient client, ChorusClientOptions options) : IHealthCheck
{
    // How long a follower's good report waits for that of the leader, which may be down.
    private static readonly TimeSpan LeaderGrace = TimeSpan.FromSeconds(1);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        using var enough = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        string[] listed =
            [.. options.Servers.SelectMany(some => some.Split(',')).Select(one => Endpoint.Parse(one).ToString())];
        List<Task<Status?>> asked =
        [
            .. listed.Select(server => AskAsync(server, enough.Token)),
            .. client.KnownServers.Except(listed).Select(member => AskMemberAsync(member, enough.Token)),
        ];
        int servers = asked.Count;
        int answers = 0;
        HealthCheckResult? degraded = null;
        Status? witness = null;
        HashSet<string> leaders = [];
        while (asked.Count > 0)
        {
            Task<Status?> first = await Task.WhenAny(asked).ConfigureAwait(false);
            asked.Remove(first);
            if (await first.ConfigureAwait(false) is not { } status)
                continue;
            answers++;
            if (status.Leader.Length == 0)
                continue;
            if (status.Id == status.Leader && StatusFindings.WriteObstacleOf(status) is { } writes)
            {
                await enough.CancelAsync().ConfigureAwait(false);
                return HealthCheckResult.Degraded($"{status.Leader} leads, but {writes.Message}");
            }
            if (status.Id == status.Leader)
                leaders.Add(status.Id);
            if (ObstacleOf(status) is { Length: > 0 } obstacle)
            {
                degraded = HealthCheckResult.Degraded($"{status.Leader} leads. {obstacle}");
            }
            else if (witness is null || status.Id == status.Leader)
            {
                witness = status;
                enough.CancelAfter(LeaderGrace);
            }
            // Only the leader knows whether writes are refused, so a follower's word is the fallback.
            if (witness is not null && leaders.Contains(witness.Leader))
                break;
        }
        await enough.CancelAsync().ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        if (witness is not null)
        {
            return !witness.Shards.IsEmpty
                && await TroubleOfGroupsAsync(cancellationToken).ConfigureAwait(false) is { Length: > 0 } trouble
                ? HealthCheckResult.Degraded($"{witness.Leader} leads. {trouble}")
                : HealthCheckResult.Healthy($"{witness.Leader} leads");
        }
        return degraded ?? new HealthCheckResult(
            context.Registration.FailureStatus,
            answers > 0
                ? $"{answers} of {servers} servers answer, and none knows a leader: a majority must be running"
                : $"no server answers: {string.Join(", ", options.Servers)}");
    }

    // Such a member cannot vouch for the cluster, but another one still may.
    private static string ObstacleOf(Status member) => StatusFindings.Of(member)
        .FirstOrDefault(finding => finding.Kind.ReadyCheck is not (null or ReadyChecks.Applied))?.Message ?? "";

    private async Task<string> TroubleOfGroupsAsync(CancellationToken stop)
    {
        var calls = new ShardCalls(client.Routed.Groups, stop);
        try
        {
            ShardOverview overview = await ShardOverview
                .AskAsync(calls, await calls.CopyOfMapAsync().ConfigureAwait(false)).ConfigureAwait(false);
            IEnumerable<GroupOverview> troubled = overview.Groups.Where(group => group.Slots > 0 && group.HasProblem);
            return string.Join("; ", troubled.Select(group => group.Problem));
        }
        catch (ShardException error)
        {
            return error.Message;
        }
    }

    // From this machine, the address that a member announces may lead to another cluster.
    private async Task<Status?> AskMemberAsync(string member, CancellationToken stop)
    {
        Status? status = await AskAsync(member, stop).ConfigureAwait(false);
        return status is { ClusterId.Length: 16 } && new Guid(status.ClusterId.Span) == client.ClusterId
            ? status
            : null;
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
